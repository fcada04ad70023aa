//! The metrics of a receiver; docs/operate/kafka-receiver.md lists them.

use prometheus::{GaugeVec, IntCounter, IntGauge, IntGaugeVec};
use vivace_shards::metrics::{counter_vec, float_gauge_vec, gauge_vec};

const TOPIC: [&str; 2] = ["receiver", "topic"];
const PARTITION: [&str; 3] = ["receiver", "topic", "partition"];

pub fn assigned(receiver: &str) -> IntGauge {
    let gauge = gauge_vec(
        "vivace_kafka_receiver_assigned_partitions",
        "Partitions that the consumer group has assigned to this process.",
        &["receiver"],
    );
    gauge.with_label_values(&[receiver])
}

pub fn commit_failures(receiver: &str) -> IntCounter {
    let counter = counter_vec(
        "vivace_kafka_receiver_commit_failures_total",
        "Offset commits that failed.",
        &["receiver"],
    );
    counter.with_label_values(&[receiver])
}

/// Of one assigned partition. Its gauges go with it.
pub struct PartitionMetrics {
    labels: [String; 3],
    lag: IntGaugeVec,
    pending: GaugeVec,
    pub accepted: IntCounter,
    pub retries: IntCounter,
    pub undecodable: IntCounter,
    pub refused: IntCounter,
    pub expired: IntCounter,
}

impl PartitionMetrics {
    pub fn new(receiver: &str, topic: &str, partition: i32) -> Self {
        let of_topic = |name, help| counter_vec(name, help, &TOPIC);
        let skipped = counter_vec(
            "vivace_kafka_receiver_skipped_records_total",
            "Records whose spans were not stored, by reason: undecodable, refused, or expired in Kafka before they were read.",
            &["receiver", "topic", "reason"],
        );
        let skipped = |reason| skipped.with_label_values(&[receiver, topic, reason]);
        let accepted = of_topic(
            "vivace_kafka_receiver_records_total",
            "Records whose spans are durable.",
        );
        let retries = of_topic(
            "vivace_kafka_receiver_retries_total",
            "Attempts to write a record that were refused and are retried.",
        );
        Self {
            labels: [receiver.to_owned(), topic.to_owned(), partition.to_string()],
            lag: gauge_vec(
                "vivace_kafka_receiver_lag_records",
                "Consumer lag: records of a partition from the first one that is not durable on.",
                &PARTITION,
            ),
            pending: float_gauge_vec(
                "vivace_kafka_receiver_oldest_pending_seconds",
                "How long ago the oldest record of a partition that is not durable was read.",
                &PARTITION,
            ),
            accepted: accepted.with_label_values(&[receiver, topic]),
            retries: retries.with_label_values(&[receiver, topic]),
            undecodable: skipped("undecodable"),
            refused: skipped("refused"),
            expired: skipped("expired"),
        }
    }

    pub fn show(&self, lag: Option<i64>, pending_seconds: f64) {
        if let Some(lag) = lag {
            self.lag.with_label_values(&self.labels).set(lag);
        }
        let pending = self.pending.with_label_values(&self.labels);
        pending.set(pending_seconds);
    }
}

impl Drop for PartitionMetrics {
    fn drop(&mut self) {
        // They fail for a gauge that was never set.
        let _ = self.lag.remove_label_values(&self.labels);
        let _ = self.pending.remove_label_values(&self.labels);
    }
}
