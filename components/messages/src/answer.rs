//! The result of a job, and the memory that it takes.

use vivace_protocol::internal::Partial;
use vivace_protocol::internal::limits::MESSAGE_BYTES;
use vivace_shards::memory::{Charge, Kind, charge};

use crate::{QuerierError, TraceSourceError, block_error};

/// What a job has found, and the memory that it takes on the shard which has found it.
pub struct JobAnswer {
    pub partial: Partial,
    pub memory: FoundMemory,
}

/// Charges the two copies that encoding makes, as far as they exceed the size of other messages.
pub fn reserve_for_encoding(partial: &Partial) -> Result<FoundMemory, TraceSourceError> {
    let excess = partial.memory_bytes().saturating_sub(MESSAGE_BYTES);
    let mut memory = FoundMemory::default();
    memory
        .is_now(2 * excess)
        .map_err(|error| block_error(&error))?;
    Ok(memory)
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
    const BYTES_ON_THE_SHARD: usize = 1 << 20;
    if bytes <= BYTES_ON_THE_SHARD {
        return Ok(work());
    }
    let result = vivace_shards::side::blocking(work).await;
    result.map_err(|error| {
        TraceSourceError::Unavailable(format!("failed to process the query results: {error}"))
    })
}
