//! Live data on its way to a query.

use vivace_model::SpanBatch;
use vivace_shards::memory::Charge;

/// A batch of the tenant.
#[derive(Clone, Debug)]
pub struct LiveBatch {
    pub partition: u32,
    pub offset: u64,
    pub batch: SpanBatch,
}

/// The tenant's spans on one shard.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// By partition and offset.
    pub batches: Vec<LiveBatch>,
    /// For what was read back from the log.
    pub charges: Vec<Charge>,
}
