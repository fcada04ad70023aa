//! The metrics that Tempo's block builders have (observability.md §2.3).

use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge, IntGaugeVec};
use vivace_shards::metrics::{
    DURATION_BUCKETS, PartitionBusy, counter_vec, gauge_vec, histogram, histogram_vec,
};

/// 64 KiB to 4 GiB.
const SIZE_BUCKETS: &[f64] = &[
    6.5536e4,
    1.048576e6,
    1.6777216e7,
    6.7108864e7,
    2.68435456e8,
    1.073741824e9,
    4.294967296e9,
];

/// Those of one partition.
pub struct Metrics {
    pub fetch_seconds: Histogram,
    pub fetch_bytes: IntCounter,
    pub fetch_records: IntCounter,
    pub fetch_errors: IntCounter,
    pub section_seconds: Histogram,
    pub cycle_seconds: Histogram,
    pub flush_bytes: Histogram,
    pub flushed: IntCounterVec,
    pub deduped: IntCounterVec,
    pub conflicts: IntCounter,
    pub busy: PartitionBusy,
    /// Under the names that a single process has for its own log, unless a live store of the process sets those.
    pub consumed: IntGauge,
    pub committed: IntGauge,
    owned: IntGaugeVec,
    partition: String,
}

impl Drop for Metrics {
    fn drop(&mut self) {
        // It is missing only where builders of a simulation share the registry.
        let _ = self.owned.remove_label_values(&[&self.partition, "Active"]);
    }
}

impl Metrics {
    pub fn new(partition: u32, is_beside_live_store: bool) -> Self {
        let (busy, partition) = (
            PartitionBusy::new("build", partition),
            partition.to_string(),
        );
        let counter =
            |name, help| counter_vec(name, help, &["partition"]).with_label_values(&[&partition]);
        let seconds = |name, help| {
            histogram_vec(name, help, &["partition"], DURATION_BUCKETS)
                .with_label_values(&[&partition])
        };
        let owned = gauge_vec(
            "tempo_block_builder_owned_partitions",
            "1 for each partition that this block builder consumes.",
            &["partition", "state"],
        );
        owned.with_label_values(&[&partition, "Active"]).set(1);
        let (name, help, group) = match is_beside_live_store {
            true => (
                "vivace_block_builder_consumed_offset",
                "Offset of the next record that the block builder consumes.",
                "block-builder",
            ),
            false => (
                "vivace_ingest_log_end_offset",
                "Offset of the next record, by partition.",
                "live-store",
            ),
        };
        let consumed = gauge_vec(name, help, &["partition"]);
        let committed = gauge_vec(
            "vivace_ingest_log_committed_offset",
            "Committed offset, by partition and consumer group.",
            &["partition", "group"],
        );
        Self {
            consumed: consumed.with_label_values(&[&partition]),
            committed: committed.with_label_values(&[&partition, group]),
            fetch_seconds: seconds(
                "tempo_block_builder_fetch_duration_seconds",
                "Time waited for a batch of records.",
            ),
            fetch_bytes: counter(
                "tempo_block_builder_fetch_bytes_total",
                "Bytes of records fetched from Kafka.",
            ),
            fetch_records: counter(
                "tempo_block_builder_fetch_records_total",
                "Records fetched from Kafka.",
            ),
            fetch_errors: counter(
                "tempo_block_builder_fetch_errors_total",
                "Failed fetches from Kafka.",
            ),
            section_seconds: seconds(
                "tempo_block_builder_process_partition_section_duration_seconds",
                "Time to build, upload and commit the blocks of a section.",
            ),
            cycle_seconds: histogram(
                "tempo_block_builder_consume_cycle_duration_seconds",
                "Time from consuming a section's first record to its commit.",
                DURATION_BUCKETS,
            ),
            flush_bytes: histogram(
                "tempo_block_builder_flush_size_bytes",
                "Size of committed blocks.",
                SIZE_BUCKETS,
            ),
            flushed: counter_vec(
                "tempo_block_builder_flushed_blocks",
                "Blocks committed.",
                &["tenant"],
            ),
            deduped: counter_vec(
                "tempo_block_builder_spans_deduped_total",
                "Duplicate spans left out of blocks.",
                &["tenant"],
            ),
            conflicts: counter(
                "vivace_block_builder_conflicts_total",
                "Times that another block builder was found consuming the same partition.",
            ),
            busy,
            owned,
            partition: partition.clone(),
        }
    }
}
