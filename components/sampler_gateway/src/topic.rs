//! Writes to the adaptive log of a cluster, which is a Kafka topic.

use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt as _, TryFutureExt as _};
use prometheus::IntCounter;
use vivace_config::Config;
use vivace_config::blocks::ingest_log::RecordFormat;
use vivace_distributor::{KafkaPartitions, PartitionSink, Push, PushError, Pushed, Spread};
use vivace_kafka::Kafka;
use vivace_model::Partitions;
use vivace_shards::metrics::counter_vec;

use crate::limits::TOPIC_RECORD_BYTES;

/// Counts the records of each partition, which tells when one has no sampler.
pub struct TopicSink {
    topic: KafkaPartitions,
    records: Vec<IntCounter>,
}

impl TopicSink {
    pub fn new(config: &Config, kafka: Kafka) -> Self {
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
        let records =
            (0..partitions).map(|partition| records.with_label_values(&[partition.to_string()]));
        Self {
            topic,
            records: records.collect(),
        }
    }
}

impl PartitionSink for TopicSink {
    fn partitions(&self, tenant: &str) -> Result<Partitions, PushError> {
        self.topic.partitions(tenant)
    }

    fn max_batch_bytes(&self) -> Option<usize> {
        self.topic.max_batch_bytes()
    }

    fn push(&self, push: Push) -> LocalBoxFuture<'_, Result<Pushed, PushError>> {
        let records = self.records.get(push.partition as usize);
        let count = move |_: &Pushed| records.into_iter().for_each(IntCounter::inc);
        self.topic.push(push).inspect_ok(count).boxed_local()
    }
}
