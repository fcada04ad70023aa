//! Writes to the adaptive log of a cluster, which is a Kafka topic.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use prometheus::{IntCounter, IntCounterVec};
use vivace_config::blocks::ingest_log::RecordFormat;
use vivace_distributor::{
    KafkaPartitions, PartitionSink, Push, PushError, Pushed, Spread, reroute,
};
use vivace_kafka::Kafka;
use vivace_model::Partitions;
use vivace_sampler_io::SamplingState;
use vivace_shards::metrics::counter_vec;

use crate::limits::{STAMP_BYTES, TOPIC_RECORD_BYTES};

/// Counts the records of each partition, which tells when one has no sampler.
pub struct TopicSink {
    shared: Arc<SamplingState>,
    topic: KafkaPartitions,
    /// Where samplers write the spans that they keep, unless they forward them.
    ingest_log: Option<Rc<dyn PartitionSink>>,
    records: IntCounterVec,
    /// Those of the configured partitions.
    configured: Vec<IntCounter>,
}

impl TopicSink {
    pub fn new(
        shared: Arc<SamplingState>,
        kafka: Kafka,
        ingest_log: Option<Rc<dyn PartitionSink>>,
    ) -> Self {
        let config = shared.config();
        let partitions = config.adaptive_traces.partitions;
        let configured_bytes = config.ingest.kafka.producer_max_record_size_bytes;
        let topic = KafkaPartitions {
            kafka,
            // Only samplers read this topic.
            format: RecordFormat::Vivace,
            record_bytes: configured_bytes.min(TOPIC_RECORD_BYTES),
            spread: Spread::Fixed(partitions),
        };
        let records = counter_vec(
            "at_gateway_records_total",
            "Records written to the adaptive topic.",
            &["partition"],
        );
        let configured =
            (0..partitions).map(|partition| records.with_label_values(&[partition.to_string()]));
        Self {
            shared,
            topic,
            ingest_log,
            configured: configured.collect(),
            records,
        }
    }

    /// The largest span that a sampler could keep.
    fn max_span_bytes(&self) -> Option<usize> {
        let of_record = self.ingest_log.as_ref()?.max_batch_bytes()?;
        Some(of_record.saturating_sub(STAMP_BYTES))
    }

    async fn write(&self, push: Push) -> Result<Pushed, PushError> {
        // Now its client can be told. A sampler could only drop it.
        let bytes = push.batch.as_bytes().len();
        if let Some(most) = self.max_span_bytes()
            && bytes > most
            && push.batch.view().span_count() == 1
        {
            return Err(PushError::TooLarge(format!(
                "a span of {bytes} bytes exceeds the {most} bytes that a record of the ingest topic has room for: \
                 see its max.message.bytes and ingest.kafka.producer_max_record_size_bytes"
            )));
        }
        let partition = push.partition;
        let pushed = self.topic.push(push).await?;
        match self.configured.get(partition as usize) {
            Some(records) => records.inc(),
            None => (self.records.with_label_values(&[partition.to_string()])).inc(),
        }
        Ok(pushed)
    }
}

impl PartitionSink for TopicSink {
    fn partitions(&self, tenant: &str) -> Result<Partitions, PushError> {
        self.topic.partitions(tenant)
    }

    fn max_batch_bytes(&self) -> Option<usize> {
        let limits = [self.topic.max_batch_bytes(), self.max_span_bytes()];
        limits.into_iter().flatten().min()
    }

    fn push(&self, push: Push) -> LocalBoxFuture<'_, Result<Pushed, PushError>> {
        async move {
            let schedule = self.shared.routing().await;
            if schedule.is_only(self.shared.config().adaptive_traces.partitions) {
                return self.write(push).await;
            }
            let by_end = |hash, end| schedule.partitions_at(end).of_hash(hash);
            let parts = reroute(&push.tenant, &push.batch, &by_end).await?;
            let written = parts.iter().map(|part| {
                self.write(Push {
                    partition: part.partition,
                    batch: part.batch.clone(),
                    ..push.clone()
                })
            });
            let written = try_join_all(written).await?;
            Ok(Pushed {
                record_bytes: written.iter().map(|one| one.record_bytes).sum(),
                ..Pushed::default()
            })
        }
        .boxed_local()
    }
}
