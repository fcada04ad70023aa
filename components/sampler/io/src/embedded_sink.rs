//! Writes to the adaptive log of a single process, for the sampler gateway.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_distributor::{PartitionSink, Push, PushError, Pushed};
use vivace_model::Partitions;
use vivace_protocol::record::Header;
use vivace_shards::peer::{AskError, Peers};

use crate::message::Message;
use crate::shared::SamplingState;

/// Sends each push to the shard that samples its partition.
pub struct EmbeddedSink {
    shared: Arc<SamplingState>,
    shards: Peers<Message>,
    partitions: u32,
}

impl EmbeddedSink {
    /// For the current shard. `partitions`: as many as the adaptive log gets if it does not exist yet.
    pub fn new(shared: Arc<SamplingState>, partitions: u32) -> Self {
        Self {
            shards: shared.shards(),
            shared,
            partitions,
        }
    }
}

impl PartitionSink for EmbeddedSink {
    fn partitions(&self, _: &str) -> Result<Partitions, PushError> {
        Ok(Partitions::new(
            self.shared.embedded_partitions().unwrap_or(self.partitions),
        ))
    }

    fn push(&self, push: Push) -> LocalBoxFuture<'_, Result<Pushed, PushError>> {
        let owner = self.shared.shard_of(push.partition);
        let stored = self
            .shards
            .ask_patiently(owner, push.patience, |reply| Message::Push {
                partition: push.partition,
                header: Header {
                    tenant: push.tenant.to_string(),
                    received_unix_nano: push.received_unix_nano,
                    skip_metrics_generation: push.skip_metrics_generation,
                    is_sampled: false,
                },
                batch: push.batch,
                patience: push.patience,
                reply,
            });
        async move {
            stored.await.map_err(|error| match error {
                AskError::Busy(_) => PushError::Busy(error.to_string()),
                AskError::Stopping => PushError::Unavailable(error.to_string()),
            })?
        }
        .boxed_local()
    }
}
