//! Whether a partition still has the records that were consumed from it.

use vivace_boxed::boxed;
use vivace_kafka::{Error, Kafka, TopicMetadata};

use crate::checkpoint::{Checkpoint, Checkpoints};
use crate::metrics;

/// A partition of one incarnation of a Kafka topic.
#[derive(Clone)]
pub struct TopicPartition {
    pub kafka: Kafka,
    pub topic: TopicMetadata,
    pub number: u32,
}

/// How a log has come to differ from what was consumed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Divergence {
    /// Offsets that were consumed are gone or hold other records: the log lost its tail, or the topic was recreated on a broker without topic
    /// ids.
    Truncated {
        /// The log is the same below this offset. It may be the same for a little longer.
        resume: u64,
        /// Where it ends now.
        end: u64,
    },
    /// The topic was deleted and created again.
    Recreated(TopicMetadata),
}

impl TopicPartition {
    /// The offsets that Kafka has.
    #[boxed]
    pub async fn range(&self) -> Result<std::ops::Range<u64>, Error> {
        let one = [self.number];
        let start = self.kafka.starts(&one).await?.get(&self.number).copied();
        let end = self.kafka.ends(&one).await?.get(&self.number).copied();
        Ok(start.unwrap_or(0)..end.unwrap_or(0))
    }

    /// The checkpoint of the record before an offset. None: Kafka has no record there.
    #[boxed]
    pub async fn checkpoint_before(&self, offset: u64) -> Result<Option<Checkpoint>, Error> {
        let Some(before) = offset.checked_sub(1) else {
            return Ok(None);
        };
        let record = self.kafka.record_at(self.number, before).await?;
        let record = record.filter(|record| record.offset == before);
        Ok(record.as_ref().map(Checkpoint::of))
    }

    /// Whether Kafka has the newest of these records at its offset. Then they are of this log, whatever its key was at the time.
    #[boxed]
    pub async fn continues(&self, consumed: &Checkpoints) -> Result<bool, Error> {
        let Some(newest) = consumed.newest() else {
            return Ok(false);
        };
        Ok(self.checkpoint_before(newest.offset + 1).await? == Some(newest))
    }

    /// Holds the log against what was consumed from it, up to the offset `next`. None: it is the same.
    #[boxed]
    pub async fn divergence(
        &self,
        next: u64,
        consumed: &Checkpoints,
    ) -> Result<Option<Divergence>, Error> {
        match self.compare(next, consumed).await? {
            // A deposed leader ends before the records that a consumer has got from its successor.
            Some(Divergence::Truncated { .. }) => {
                self.kafka.refresh_leaders().await;
                self.compare(next, consumed).await
            }
            divergence => Ok(divergence),
        }
    }

    async fn compare(
        &self,
        next: u64,
        consumed: &Checkpoints,
    ) -> Result<Option<Divergence>, Error> {
        let now = self.kafka.topic().await?;
        if now.key != self.topic.key {
            return Ok(Some(Divergence::Recreated(now)));
        }
        let kept = self.range().await?;
        let truncated = |resume| {
            let end = kept.end;
            Ok(Some(Divergence::Truncated { resume, end }))
        };
        let all = consumed.as_slice();
        let checkable = &all[all.partition_point(|one| one.offset < kept.start)..];
        // Without topic ids, a consumer may have gone on in a recreated topic, and have its newest checkpoints from there.
        if let [oldest, _, ..] = checkable
            && !self.topic.has_id()
            && self.differs(*oldest, kept.end).await?
        {
            return truncated(kept.start);
        }
        let mut is_truncated = next > kept.end;
        for checkpoint in checkable.iter().rev() {
            if self.differs(*checkpoint, kept.end).await? {
                is_truncated = true;
            } else if is_truncated {
                return truncated(checkpoint.offset + 1);
            } else {
                break;
            }
        }
        match is_truncated {
            true => truncated(kept.start),
            false => Ok(None),
        }
    }

    async fn differs(&self, checkpoint: Checkpoint, end: u64) -> Result<bool, Error> {
        if checkpoint.offset >= end {
            return Ok(true);
        }
        match self.kafka.record_at(self.number, checkpoint.offset).await? {
            Some(record) if Checkpoint::of(&record) == checkpoint => Ok(false),
            // Retention may have deleted it this very moment.
            _ => Ok(self.range().await?.start <= checkpoint.offset),
        }
    }
}

impl Divergence {
    /// Logs and counts it. `consumer` had consumed the partition up to `next`.
    pub fn report(&self, consumer: &'static str, partition: u32, next: u64) {
        metrics::log_resets(consumer, partition).inc();
        match *self {
            Self::Truncated { resume, end } => tracing::error!(
                consumer,
                partition,
                consumed_offset = next,
                resume_offset = resume,
                end_offset = end,
                "Kafka log truncation detected: the partition has lost records that were acknowledged, or its topic was recreated; spans that were not in blocks may be lost; consuming again from the last known offset"
            ),
            Self::Recreated(_) => tracing::error!(
                consumer,
                partition,
                consumed_offset = next,
                "the Kafka topic was deleted and recreated; spans that were not in blocks may be lost; consuming the new topic from its start"
            ),
        }
    }
}
