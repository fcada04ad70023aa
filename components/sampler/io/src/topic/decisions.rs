//! One partition of the decision topic. Its order is the fence between two samplers: of two steps with one number the first counts.

use std::ops::Range;

use vivace_follower::{HealthReporter, Retrier, TopicPartition, needs_operator};
use vivace_kafka::KafkaRecord;
use vivace_sampler::Step;
use vivace_shards::time::timeout;
use vivace_shards::{BoxError, breathe};

use crate::index::Restored;
use crate::limits::FETCH_PATIENCE;

pub struct Decisions {
    partition: TopicPartition,
    /// Every record below this offset is known.
    next: u64,
    health: HealthReporter,
}

impl Decisions {
    /// Reads the steps that the decision index needs.
    pub async fn restore(
        partition: TopicPartition,
        restored: &mut Restored,
        health: HealthReporter,
    ) -> Result<Self, BoxError> {
        let (kept, number) = (partition.range().await?, partition.number);
        if !kept.is_empty() {
            let from = index_start(&partition, &kept).await?;
            let each =
                |record: KafkaRecord| Ok(restored.read(number, record.offset, &record.value)?);
            read(&partition, from..kept.end, each).await?;
        }
        Ok(Self {
            partition,
            next: kept.end,
            health,
        })
    }

    /// Returns the offset of the step. Fails if another sampler's step counts instead, or if that can't be told.
    pub async fn append(&mut self, step: &Step) -> Result<u64, BoxError> {
        let (record, partition) = (step.encode(), self.partition.number);
        let written = self.produce(&record).await;
        let expected = std::mem::replace(&mut self.next, written + 1);
        if written < expected {
            tracing::error!(
                partition,
                expected_offset = expected,
                offset = written,
                "the decision topic has lost records, or was recreated; after a restart, late spans of the affected traces are decided again"
            );
        }
        if written <= expected {
            return Ok(written);
        }
        // Others have come between: earlier tries of this write, or steps of another sampler.
        let mut first = None;
        let find = |other: KafkaRecord| {
            if first.is_none()
                && Step::decode(&other.value).is_ok_and(|other| other.number >= step.number)
            {
                first = Some(other);
            }
            Ok(())
        };
        read(&self.partition, expected..written, find).await?;
        match first {
            None => Ok(written),
            Some(first) if first.value == record => Ok(first.offset),
            Some(_) => Err(format!(
                "another sampler has written step {} first; if this repeats, two samplers have the same ordinal or different adaptive_traces.replicas",
                step.number
            )
            .into()),
        }
    }

    async fn produce(&self, record: &bytes::Bytes) -> u64 {
        let TopicPartition { kafka, number, .. } = &self.partition;
        let mut retrier = Retrier::new(*number);
        loop {
            match kafka.produce(*number, "", vec![record.clone()]).await {
                Ok(offset) => {
                    (self.health)(None);
                    return offset;
                }
                Err(error) => {
                    if !error.is_retryable() {
                        (self.health)(Some(&format!(
                            "{error}; raise max.message.bytes of the decision topic"
                        )));
                    }
                    retrier.failed("write to the decision topic", &error).await;
                }
            }
            // Creates a topic that was deleted.
            if let Err(error) = kafka.open().await
                && needs_operator(&error)
            {
                (self.health)(Some(&error.to_string()));
            }
        }
    }
}

/// The offset from which a log has all keeps that have not expired. `kept`: the offsets that Kafka has.
pub async fn index_start(partition: &TopicPartition, kept: &Range<u64>) -> Result<u64, BoxError> {
    if kept.is_empty() {
        return Ok(kept.end);
    }
    let last = partition.kafka.record_at(partition.number, kept.end - 1);
    let last = last.await?;
    let last = last.and_then(|record| Step::decode(&record.value).ok());
    let from = last.map(|step| step.position.index_from);
    Ok(from
        .filter(|from| kept.contains(from))
        .unwrap_or(kept.start))
}

pub async fn read(
    partition: &TopicPartition,
    offsets: Range<u64>,
    mut each: impl FnMut(KafkaRecord) -> Result<(), BoxError>,
) -> Result<(), BoxError> {
    let mut reader = partition.kafka.read(partition.number, offsets.start)?;
    loop {
        let fetched = timeout(FETCH_PATIENCE, reader.fetch()).await;
        let fetched = fetched.map_err(|_| {
            format!("Kafka has not delivered the decision log within {FETCH_PATIENCE:?}")
        })??;
        for record in fetched
            .records
            .into_iter()
            .filter(|record| record.offset < offsets.end)
        {
            each(record)?;
            breathe().await;
        }
        if fetched.next_offset >= offsets.end {
            return Ok(());
        }
    }
}
