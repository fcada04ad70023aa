//! The sink of a single process: the shards that own the partitions.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_messages::Message;
use vivace_model::Partitions;
use vivace_ring::Placement;
use vivace_shards::peer::{AskError, Peers};

use super::{PartitionSink, Push, PushError, Pushed};

/// Sends each push to the owner of its partition.
pub struct ShardPartitions {
    pub placement: Placement,
    pub shards: Peers<Message>,
}

impl PartitionSink for ShardPartitions {
    fn partitions(&self, _: &str) -> Result<Partitions, PushError> {
        Ok(self.placement.partitions())
    }

    fn push(&self, push: Push) -> LocalBoxFuture<'_, Result<Pushed, PushError>> {
        let owner = self.placement.owner(push.partition);
        let stored = self
            .shards
            .ask_patiently(owner, push.patience, |reply| Message::Push {
                partition: push.partition,
                tenant: Arc::from(&*push.tenant),
                batch: push.batch,
                received_unix_nano: push.received_unix_nano,
                skip_metrics_generation: push.skip_metrics_generation,
                is_sampled: push.is_sampled,
                patience: push.patience,
                reply,
            });
        async move {
            stored.await.unwrap_or_else(|error| {
                let text = error.to_string();
                Err(match error {
                    AskError::Busy(_) => PushError::Busy(text),
                    AskError::Stopping => PushError::Unavailable(text),
                })
            })
        }
        .boxed_local()
    }
}
