//! What the generator needs from outside.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use vivace_config::TenantLimits;
use vivace_config::blocks::tenant_limits::GeneratorLimits;
use vivace_shards::BoxError;

use crate::totals::Sample;

/// How far a partition is counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CountedOffset {
    /// What was counted of the records below is durable.
    pub offset: u64,
    /// Records from here on can matter to those that come: whoever goes on reads them again, and they are to be kept.
    pub needed: u64,
}

/// The ingest log, as one shard sees it.
#[async_trait(?Send)]
pub trait InputLog: 'static {
    /// Offsets mean something together with it only. It may change while the process runs.
    fn id(&self) -> u64;

    /// A partition's name in the lag metrics. None: the lag is reported for another consumer group.
    fn lag_label(&self, partition: u32) -> Option<String> {
        Some(partition.to_string())
    }

    /// Its number in the adaptive log, if a partition is of that one.
    fn sampled(&self, _partition: u32) -> Option<u32> {
        None
    }

    /// Called before reading begins and before each collection. Acquires the partitions that other processes have released. False: another
    /// one has taken over a partition of this shard, which no longer has it, and what was counted since the last collection is void.
    async fn claim(&self) -> Result<bool, BoxError> {
        Ok(true)
    }

    /// Nothing more is counted: other processes may continue at the last commits.
    async fn release(&self) -> Result<(), BoxError> {
        Ok(())
    }

    /// Those of this shard.
    fn partitions(&self) -> Vec<u32>;

    /// Those that were added to this shard without a new start of the collector: [`InputLog::partitions`] has them too. Only a
    /// claim that returns false removes one.
    fn added_partitions(&self) -> Vec<u32> {
        Vec::new()
    }

    /// The offset of the next record of each. Polled once a second; a reader has to reach it, also across a gap.
    async fn ends(&self, partitions: &[u32]) -> Result<BTreeMap<u32, u64>, BoxError>;

    /// Reads from an offset on, or from the oldest record if that is later.
    fn read(&self, partition: u32, from: u64) -> Result<Box<dyn InputReader>, BoxError>;

    /// The last commit of each. Those without one are missing.
    async fn committed(&self, partitions: &[u32])
    -> Result<BTreeMap<u32, CountedOffset>, BoxError>;

    /// Remembers how far partitions are counted. After a truncation a commit is lower than the one before.
    async fn commit(&self, commits: &BTreeMap<u32, CountedOffset>) -> Result<(), BoxError>;

    /// Nobody counts any more: no record is needed.
    fn let_go(&self, partitions: &[u32]);
}

/// Reads a partition in order. Offsets may have gaps, and go back when the log is truncated or recreated: whatever is
/// delivered after that is counted.
#[async_trait(?Send)]
pub trait InputReader: 'static {
    /// The next record and its offset; None if there is none at the moment. It is asked again later, also after an error.
    async fn next(&mut self) -> Result<Option<(u64, Bytes)>, BoxError>;

    /// Offset of the record that comes next, if it is there. It may move without a record, in either direction.
    fn next_offset(&self) -> u64;
}

/// The limits of tenants at this moment.
pub trait OverridesSource: 'static {
    fn of(&self, tenant: &str) -> Arc<TenantLimits>;

    /// Whether any tenant may have a processor.
    fn any(&self) -> bool;
}

/// Where samples go: a durable queue for each tenant. Called on threads that may block.
pub trait SampleSinks: Send + Sync + 'static {
    type Sink: SampleSink;

    /// Tenants that have a queue already.
    fn tenants(&self) -> Result<Vec<String>, BoxError>;

    /// Opens the queue of a tenant, and tells its newest checkpoint.
    fn open(&self, tenant: &str, limits: &GeneratorLimits) -> Result<Opened<Self::Sink>, BoxError>;
}

/// A queue with its newest checkpoint.
pub type Opened<S> = (S, Option<Vec<u8>>);

/// The queue of a tenant.
pub trait SampleSink: Send + 'static {
    /// Takes new limits of the tenant.
    fn configure(&mut self, limits: &GeneratorLimits);

    /// Adds a sample to those that `finish` makes durable.
    fn push(&mut self, sample: &Sample, trace_id_label: &str);

    /// Makes the samples durable, and the checkpoint with them: both or neither. After an error they are forgotten.
    fn finish(&mut self, checkpoint: &[u8]) -> Result<(), BoxError>;

    /// Everything was sent.
    fn is_sent(&self) -> bool;

    /// Keeps nothing but the checkpoint. Called when everything was sent, and the tenant has no series.
    fn delete_sent(&mut self) {}

    /// The folder may be lost with the process, and no endpoint has taken anything since the last `finish`.
    fn is_at_risk(&self) -> bool;

    /// Sends what is left, as long as there is time. The rest goes after the next start.
    fn close(self, patience: std::time::Duration);
}
