//! The result of a job, and the memory that it takes.

use vivace_protocol::internal::Partial;
use vivace_protocol::internal::limits::MESSAGE_BYTES;
use vivace_shards::memory::{self, Charge, Kind, charge, try_charge};

use crate::{QuerierError, TraceSourceError, no_memory};

const BYTES_ON_THE_SHARD: usize = 1 << 20;

/// What a job has found, and the memory that it takes on the shard which has found it.
pub struct JobAnswer {
    pub partial: Partial,
    pub memory: FoundMemory,
}

/// Charges the two copies that encoding makes. A result that fits into any message is sent even if they do not fit on an idle server.
pub fn reserve_for_encoding(partial: &Partial) -> Result<Option<Charge>, TraceSourceError> {
    let bytes = partial.memory_bytes();
    match try_charge(2 * bytes as u64, Kind::Query) {
        Err(_) if bytes <= BYTES_ON_THE_SHARD => Ok(None),
        Err(_) if bytes <= MESSAGE_BYTES && bytes as u64 > memory::limit() / 6 => Ok(None),
        copies => copies
            .map(Some)
            .map_err(|over| no_memory("the query results", over)),
    }
}

/// Charges what was found on this shard. Dropping it gives the memory back.
#[derive(Debug)]
pub struct FoundMemory(Charge);

impl Default for FoundMemory {
    fn default() -> Self {
        Self(charge(0, Kind::Query))
    }
}

impl FoundMemory {
    /// So many bytes are there now.
    #[inline]
    pub fn is_now(&mut self, bytes: usize) -> Result<(), QuerierError> {
        self.0
            .try_resize(bytes as u64)
            .map_err(QuerierError::of_results)
    }

    /// So many more than before.
    #[inline]
    pub fn grows(&mut self, bytes: usize) -> Result<(), QuerierError> {
        self.0
            .try_grow(bytes as u64)
            .map_err(QuerierError::of_results)
    }
}

/// Encodes, decodes or sorts a result of so many bytes: beside the shard, if that would take more than a few time slices.
pub async fn offload_if_large<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, TraceSourceError> {
    if bytes <= BYTES_ON_THE_SHARD {
        return Ok(work());
    }
    let result = vivace_shards::side::blocking(work).await;
    result.map_err(|error| {
        TraceSourceError::Unavailable(format!("failed to process the query results: {error}"))
    })
}
