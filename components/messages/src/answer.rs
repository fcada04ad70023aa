//! The result of a job, and the memory that it takes.

use vivace_protocol::internal::Partial;
use vivace_shards::memory::{Charge, Kind, charge};

use crate::QuerierError;

/// What a job has found, and the memory that it takes on the shard which has found it.
pub struct JobAnswer {
    pub partial: Partial,
    pub memory: FoundMemory,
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
