//! Metrics of the clients and of consumer groups.

use prometheus::{GaugeVec, IntGauge, IntGaugeVec};
use rdkafka::error::RDKafkaErrorCode;
use vivace_shards::metrics::{counter_vec, float_gauge_vec, gauge_vec};

const GROUP: [&str; 2] = ["group", "partition"];

/// A client has met a trouble that it waits out.
pub fn trouble(client: &str, code: Option<RDKafkaErrorCode>) {
    let code = code.map_or_else(String::new, |code| format!("{code:?}"));
    let counter = counter_vec(
        "vivace_kafka_errors_total",
        "Transient Kafka errors that were retried, by client.",
        &["client", "error"],
    );
    counter.with_label_values(&[client, &code]).inc();
}

pub fn leader_check_active(topic: &str) -> IntGauge {
    let gauges = gauge_vec(
        "vivace_kafka_leader_check_active",
        "0 if no follower of a replicated partition has ever responded, so that a replaced leader would go unnoticed.",
        &["topic"],
    );
    gauges.with_label_values(&[topic])
}

pub fn unconfirmed_leaders(topic: &str) -> IntGauge {
    let gauges = gauge_vec(
        "vivace_kafka_unconfirmed_leaders",
        "Partitions whose leader no follower has confirmed for 15 s. Query results are partial meanwhile.",
        &["topic"],
    );
    gauges.with_label_values(&[topic])
}

pub fn stalled_consumer(action: &str) {
    let counter = counter_vec(
        "vivace_kafka_stalled_consumers_total",
        "Consumers that did not get a partition's new records, by what was done: refresh_metadata or replace.",
        &["action"],
    );
    counter.with_label_values(&[action]).inc();
}

/// Records behind the end.
pub fn lag() -> IntGaugeVec {
    gauge_vec(
        "tempo_ingest_group_partition_lag",
        "Consumer lag: records of a partition that a consumer group has not committed.",
        &GROUP,
    )
}

/// The same in time.
pub fn lag_seconds() -> GaugeVec {
    float_gauge_vec(
        "tempo_ingest_group_partition_lag_seconds",
        "Age of the last record that a consumer group has committed, while there are newer ones.",
        &GROUP,
    )
}
