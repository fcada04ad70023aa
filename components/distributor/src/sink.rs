//! Where batches go: the owner of their partition, which stores them durably.

mod kafka;
mod reroute;
mod shards;

use futures_util::future::LocalBoxFuture;
use std::rc::Rc;
use std::time::Duration;
use vivace_model::{Partitions, SpanBatch};

pub use self::kafka::{KafkaPartitions, Spread};
pub use self::reroute::{Part, reroute};
pub use self::shards::ShardPartitions;
pub use vivace_messages::{PushError, Pushed};

/// One partition's part of a request.
#[derive(Clone, Debug)]
pub struct Push {
    pub partition: u32,
    pub tenant: Rc<str>,
    pub batch: SpanBatch,
    /// When the request was received.
    pub received_unix_nano: u64,
    /// The client asked that no metrics be generated from these spans.
    pub skip_metrics_generation: bool,
    /// A sampler has kept these spans: the limits of traces do not apply.
    pub is_sampled: bool,
    /// How long it may wait to share a sync with others, without slowing its client down.
    pub patience: Duration,
}

/// The way to the partitions. In one process it is a mailbox to the shard that owns the partition.
pub trait PartitionSink {
    /// Which partition takes a trace of a tenant.
    fn partitions(&self, tenant: &str) -> Result<Partitions, PushError>;

    /// Larger batches are split into several pushes, as far as their spans allow. None: any size will do.
    fn max_batch_bytes(&self) -> Option<usize> {
        None
    }

    /// Resolves once the batch is durable and can be found.
    fn push(&self, push: Push) -> LocalBoxFuture<'_, Result<Pushed, PushError>>;
}
