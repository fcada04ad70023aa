//! What Kafka has lost, by consumer and partition. A follower exports both at zero, so that alerts see the first increase.

use prometheus::IntCounter;
use vivace_shards::metrics::counter_vec;

pub fn records_lost(consumer: &str, partition: u32) -> IntCounter {
    let help = "Records that were never consumed: deleted by Kafka's retention, or skipped by an offset that was set forward.";
    of("vivace_kafka_records_lost_total", help, consumer, partition)
}

pub fn log_resets(consumer: &str, partition: u32) -> IntCounter {
    let help = "Times that a partition was found truncated, or its topic recreated.";
    of("vivace_kafka_log_resets_total", help, consumer, partition)
}

fn of(name: &str, help: &str, consumer: &str, partition: u32) -> IntCounter {
    let all = counter_vec(name, help, &["consumer", "partition"]);
    all.with_label_values(&[consumer, &partition.to_string()])
}
