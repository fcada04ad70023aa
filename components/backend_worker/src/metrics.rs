//! The metrics of jobs, under Tempo's names (observability.md §2.5), there with zeros from the start.

use prometheus::{Histogram, IntCounter, IntCounterVec};
use vivace_block::BlockMeta;
use vivace_shards::metrics::{Busy, DURATION_BUCKETS, counter, counter_vec, histogram};

/// 1 MiB to 64 GiB.
const SIZE_BUCKETS: &[f64] = &[
    1048576.0,
    16777216.0,
    67108864.0,
    268435456.0,
    1073741824.0,
    4294967296.0,
    17179869184.0,
    68719476736.0,
];

/// Up to the timeouts for a merge slot and for memory together.
const QUEUE_BUCKETS: &[f64] = &[0.1, 1.0, 10.0, 30.0, 60.0, 120.0];

pub(crate) struct Metrics {
    /// The shard's part of jobs.
    pub busy: Busy,
    pub jobs: IntCounter,
    pub call_retries: IntCounter,
    pub block_missing: IntCounter,
    blocks: IntCounterVec,
    objects: IntCounterVec,
    bytes: IntCounterVec,
    combined: IntCounterVec,
    deduped: IntCounterVec,
    output_bytes: Histogram,
    pub queue_seconds: Histogram,
    pub compaction_errors: IntCounter,
    pub retention_seconds: Histogram,
    pub retention_errors: IntCounter,
    pub marked: IntCounter,
    pub deleted: IntCounter,
    /// Traces that policies have removed from a block.
    pub expired: IntCounter,
    pub sidecars: IntCounter,
    pub sidecar_bytes: IntCounter,
    pub sidecar_failures: IntCounter,
}

impl Metrics {
    pub fn register() -> Self {
        let of_level = |name, help| {
            let counter = counter_vec(name, help, &["level"]);
            counter.with_label_values(&["0"]);
            counter
        };
        let deduped = counter_vec(
            "tempodb_compaction_spans_deduped_total",
            "Duplicate spans removed by compaction.",
            &["replication_factor"],
        );
        deduped.with_label_values(&["1"]);
        Self {
            busy: Busy::new("compact"),
            jobs: counter("tempo_backend_worker_jobs_total", "Jobs received."),
            call_retries: counter(
                "tempo_backend_worker_call_retries_total",
                "Retried calls to the scheduler.",
            ),
            block_missing: counter(
                "tempo_backend_worker_redaction_block_missing_total",
                "Blocks to redact that no longer existed.",
            ),
            blocks: of_level("tempodb_compaction_blocks_total", "Blocks compacted."),
            objects: of_level(
                "tempodb_compaction_objects_written_total",
                "Traces written by compaction.",
            ),
            bytes: of_level(
                "tempodb_compaction_bytes_written_total",
                "Bytes written by compaction.",
            ),
            combined: of_level(
                "tempodb_compaction_objects_combined_total",
                "Traces combined from several blocks.",
            ),
            deduped,
            output_bytes: histogram(
                "tempodb_compaction_output_block_size_bytes",
                "Size of compacted blocks.",
                SIZE_BUCKETS,
            ),
            queue_seconds: histogram(
                "vivace_compaction_queue_duration_seconds",
                "Time that a merge waited for the concurrency limit and for memory.",
                QUEUE_BUCKETS,
            ),
            compaction_errors: counter("tempodb_compaction_errors_total", "Failed compactions."),
            retention_seconds: histogram(
                "tempodb_retention_duration_seconds",
                "Duration of a retention cycle.",
                DURATION_BUCKETS,
            ),
            retention_errors: counter("tempodb_retention_errors_total", "Retention errors."),
            marked: counter(
                "tempodb_retention_marked_for_deletion_total",
                "Blocks marked for deletion by retention.",
            ),
            deleted: counter("tempodb_retention_deleted_total", "Blocks deleted."),
            sidecars: counter(
                "vivace_compaction_sidecars_total",
                "Sidecars built for compacted blocks.",
            ),
            sidecar_bytes: counter(
                "vivace_compaction_sidecar_bytes_total",
                "Bytes of sidecars built for compacted blocks.",
            ),
            sidecar_failures: counter(
                "vivace_compaction_sidecar_failures_total",
                "Compacted blocks stored without a sidecar because building it failed.",
            ),
            expired: counter(
                "vivace_retention_expired_traces_total",
                "Traces removed from single blocks by retention policies.",
            ),
        }
    }

    /// Blocks became one.
    pub fn merged(&self, inputs: &[BlockMeta], output: &BlockMeta, duplicates: u64) {
        let level = output.compaction_level.saturating_sub(1).to_string();
        let level = &[level.as_str()];
        let traces: u64 = inputs.iter().map(|meta| meta.total_objects).sum();
        let combined = traces.saturating_sub(output.total_objects);
        (self.blocks.with_label_values(level)).inc_by(inputs.len() as u64);
        (self.objects.with_label_values(level)).inc_by(output.total_objects);
        self.bytes.with_label_values(level).inc_by(output.size);
        self.combined.with_label_values(level).inc_by(combined);
        let factor = output.replication_factor.to_string();
        (self.deduped.with_label_values(&[&factor])).inc_by(duplicates);
        self.output_bytes.observe(output.size as f64);
    }
}
