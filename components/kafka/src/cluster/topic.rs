//! Finding, creating and checking the topic, and starting afresh when it was recreated.

use std::sync::{MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use vivace_shards::side;

use super::asker::Asker;
use super::failure::Failure;
use super::{Cluster, Desk};
use crate::error::Error;
use crate::inspection::Inspection;
use crate::limits::{
    BATCH_BYTES, CONFIG_CHECK, DEFAULT_MAX_MESSAGE_BYTES, FRAMING_BYTES, LEAST_MAX_MESSAGE_BYTES,
};
use crate::record::TopicMetadata;

/// What callers have been told about the topic.
#[derive(Default)]
pub struct TopicInfo {
    topic: Option<TopicMetadata>,
    /// When its configuration was last found good.
    checked: Option<Instant>,
    max_message_bytes: Option<u64>,
}

impl Cluster {
    fn lock_known(&self) -> MutexGuard<'_, TopicInfo> {
        // Each field is valid on its own.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub async fn open(&self) -> Result<TopicMetadata, Error> {
        let found = match (
            self.ask("open", Asker::wait_for_broker).await?,
            self.settings.create,
        ) {
            (None, Some(partitions)) => Some(self.create(partitions).await?),
            (found, _) => found,
        };
        let topic = self.remember(found)?;
        let checked = self.lock_known().checked;
        if checked.is_none_or(|at| at.elapsed() >= CONFIG_CHECK) {
            self.check_config().await?;
        }
        self.named(topic).await
    }

    async fn create(&self, partitions: u32) -> Result<TopicMetadata, Error> {
        // Kafka's own limit is a sixteenth of Tempo's.
        let bytes = self.settings.request_bytes();
        let created = self.ask("create", move |asker| asker.create(partitions, bytes));
        created.await.map_err(|error| match error {
            Error::Unavailable { topic, cause, .. } => Error::NotCreated { topic, cause },
            other => other,
        })
    }

    async fn check_config(&self) -> Result<(), Error> {
        let config = self.ask("read the configuration of", Asker::config).await?;
        if let Some(policy) = config
            .get("cleanup.policy")
            .filter(|policy| policy.contains("compact"))
        {
            return Err(Error::Compacted {
                topic: self.settings.topic.clone(),
                policy: policy.clone(),
            });
        }
        let mut known = self.lock_known();
        known.checked = Some(Instant::now());
        known.max_message_bytes = config
            .get("max.message.bytes")
            .and_then(|bytes| bytes.parse().ok())
            .or(known.max_message_bytes);
        drop(known);
        self.fit_producer();
        Ok(())
    }

    /// A broker has refused a batch of at most this size. ACLs may hide the topic's limit, or it was lowered since it was read.
    pub(super) fn lower_max_message_bytes(&self, refused: u64) {
        let least = match refused > DEFAULT_MAX_MESSAGE_BYTES {
            true => DEFAULT_MAX_MESSAGE_BYTES,
            false => LEAST_MAX_MESSAGE_BYTES,
        };
        let lower = (refused / 2).max(least);
        let mut known = self.lock_known();
        // What is above the known limit tells nothing new.
        if known
            .max_message_bytes
            .is_none_or(|limit| refused <= limit && lower < limit)
        {
            known.max_message_bytes = Some(lower);
            tracing::warn!(
                topic = self.settings.topic,
                refused_bytes = refused,
                max_bytes = lower,
                "Kafka refused a record as too large; sending smaller ones. To read the topic's max.message.bytes, the DescribeConfigs ACL is needed"
            );
        }
    }

    /// The `batch.size` of a producer that fits the topic.
    pub(super) fn batch_bytes(&self) -> u64 {
        let of_topic = self.lock_known().max_message_bytes.unwrap_or(u64::MAX);
        BATCH_BYTES.min(self.settings.request_bytes()).min(of_topic)
    }

    pub fn max_record_bytes(&self) -> u64 {
        let configured = self.settings.record_bytes as u64;
        let of_topic = self.lock_known().max_message_bytes.unwrap_or(configured);
        configured.min(of_topic).saturating_sub(FRAMING_BYTES)
    }

    pub async fn topic(&self) -> Result<TopicMetadata, Error> {
        let topic = self.remember(self.ask("describe", Asker::topic).await?)?;
        self.named(topic).await
    }

    pub async fn inspect(&self) -> Result<Option<Inspection>, Error> {
        self.ask("describe", Asker::inspect).await
    }

    fn remember(&self, found: Option<TopicMetadata>) -> Result<TopicMetadata, Error> {
        let topic = found.ok_or_else(|| match self.settings.create {
            Some(_) => self.error("find", Failure::no_topic()),
            None => Error::NoTopic {
                topic: self.settings.topic.clone(),
            },
        })?;
        let was_missing = self.asker.get().is_some_and(|asker| asker.take_missing());
        let mut known = self.lock_known();
        let before = known.topic.replace(topic);
        if before.is_some_and(|before| was_missing || before.key != topic.key) {
            known.checked = None;
            // Under the lock, so that no reader of the new topic starts on an old consumer.
            self.renew_clients();
        }
        Ok(topic)
    }

    /// Clients remember the old topic's leader epochs, and the producer an id that a cluster which came back empty gives to another one.
    fn renew_clients(&self) {
        tracing::warn!(
            topic = self.settings.topic,
            "the Kafka topic was recreated, or its ID has changed; reconnecting"
        );
        if let Ok(side) = side::handle() {
            side.spawn_blocking(self.retire_producer());
        }
        // If there is no room for the order, readers notice at their next check.
        let _ = self.service.order(|desk: &mut Desk| desk.consumers.clear());
    }

    /// The topic that the caller knows, if it has asked.
    pub(super) fn known(&self) -> Option<TopicMetadata> {
        self.lock_known().topic
    }

    /// The topic as it was so long ago at most. Readers that ask at the same time share a request.
    pub(super) async fn seen(&self, age: Duration) -> Result<Option<TopicMetadata>, Error> {
        let mut seen = self.seen.lock().await;
        if let Some((at, topic)) = *seen
            && at.elapsed() < age
        {
            return Ok(topic);
        }
        let topic = self.ask("describe", Asker::topic).await?;
        *seen = Some((Instant::now(), topic));
        Ok(topic)
    }
}

#[cfg(test)]
mod tests {
    use vivace_shards::BoxError;

    use super::*;
    use crate::testing;

    #[test]
    fn a_topic_whose_size_limit_is_rejected_gets_the_default() -> Result<(), BoxError> {
        let Some(kafka) = testing::Cluster::start()? else {
            return Ok(());
        };
        let cluster = Cluster::new(&kafka.config("limited"))?;
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        runtime.block_on(async {
            // The setting has 32 bits.
            let create = |asker: &Asker| asker.create(1, u64::MAX);
            let created = cluster.ask("create", create).await?;
            assert_eq!(cluster.open().await?, created);
            let fitting = DEFAULT_MAX_MESSAGE_BYTES - FRAMING_BYTES;
            assert_eq!(cluster.max_record_bytes(), fitting);
            Ok(())
        })
    }

    #[test]
    fn records_and_batches_fit_a_size_below_one_mebibyte() -> Result<(), BoxError> {
        let cluster = Cluster::new(&vivace_config::blocks::ingest::Kafka {
            topic: "traces".into(),
            producer_max_record_size_bytes: 900_000,
            ..Default::default()
        })?;
        assert_eq!(cluster.max_record_bytes(), 900_000 - FRAMING_BYTES);
        assert_eq!(cluster.batch_bytes(), 916_384);
        Ok(())
    }
}
