//! Writes to the adaptive log of a cluster, which is a Kafka topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use prometheus::{IntCounter, IntCounterVec};
use vivace_config::blocks::ingest_log::RecordFormat;
use vivace_distributor::{KafkaPartitions, PartitionSink, Push, PushError, Pushed, Spread};
use vivace_kafka::Kafka;
use vivace_model::{Partitions, SpanBatchBuilder};
use vivace_sampler_io::{RoutingSchedule, SamplingState};
use vivace_shards::breathe;
use vivace_shards::metrics::counter_vec;

use crate::limits::TOPIC_RECORD_BYTES;

/// Counts the records of each partition, which tells when one has no sampler.
pub struct TopicSink {
    shared: Arc<SamplingState>,
    topic: KafkaPartitions,
    records: IntCounterVec,
    /// Those of the configured partitions.
    configured: Vec<IntCounter>,
}

impl TopicSink {
    pub fn new(shared: Arc<SamplingState>, kafka: Kafka) -> Self {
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
            configured: configured.collect(),
            records,
        }
    }

    async fn write(&self, push: Push) -> Result<Pushed, PushError> {
        let partition = push.partition;
        let pushed = self.topic.push(push).await?;
        match self.configured.get(partition as usize) {
            Some(records) => records.inc(),
            None => (self.records.with_label_values(&[partition.to_string()])).inc(),
        }
        Ok(pushed)
    }
}

/// Divides the spans of a push among the partitions that the schedule has for them.
async fn reroute(push: Push, schedule: &RoutingSchedule) -> Result<Vec<Push>, PushError> {
    let view = push.batch.view();
    let mut rows_of: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    for (trace, rows) in view.trace_runs() {
        for row in rows {
            let partitions = schedule.partitions_at(view.span(row).end_unix_nano());
            let partition = partitions.of_trace(&push.tenant, trace);
            rows_of.entry(partition).or_default().push(row);
        }
        breathe().await;
    }
    let (mut parts, mut builder) = (Vec::new(), SpanBatchBuilder::new());
    for (partition, rows) in rows_of {
        let batch = if rows.len() == view.span_count() {
            Some(push.batch.clone())
        } else {
            let appended = builder.append_row_ranges(&view, rows.iter().map(|row| *row..row + 1));
            appended.map_err(|full| PushError::TooLarge(full.to_string()))?;
            builder.finish()
        };
        parts.extend(batch.map(|batch| Push {
            partition,
            batch,
            ..push.clone()
        }));
        breathe().await;
    }
    Ok(parts)
}

impl PartitionSink for TopicSink {
    fn partitions(&self, tenant: &str) -> Result<Partitions, PushError> {
        self.topic.partitions(tenant)
    }

    fn max_batch_bytes(&self) -> Option<usize> {
        self.topic.max_batch_bytes()
    }

    fn push(&self, push: Push) -> LocalBoxFuture<'_, Result<Pushed, PushError>> {
        async move {
            let schedule = self.shared.routing().await;
            if schedule.is_only(self.shared.config().adaptive_traces.partitions) {
                return self.write(push).await;
            }
            let parts = reroute(push, &schedule).await?;
            let written = try_join_all(parts.into_iter().map(|part| self.write(part))).await?;
            Ok(Pushed {
                record_bytes: written.iter().map(|one| one.record_bytes).sum(),
                ..Pushed::default()
            })
        }
        .boxed_local()
    }
}
