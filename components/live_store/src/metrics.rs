//! The metrics of the process that have no tenant (observability.md §2.3), there with zeros from the start: scrapers take a missing name
//! for a fault. Those of cutting blocks and uploading them are counted by the block builder.

use prometheus::{Gauge, IntCounterVec, IntGauge, IntGaugeVec};
use vivace_messages::{METRICS_ROUTE, SEARCH_ROUTE, lagged_requests};
use vivace_shards::metrics::{
    self, DURATION_BUCKETS, counter, float_counter_vec, float_gauge, gauge, gauge_vec, histogram,
};

pub(crate) struct Metrics {
    pub ready: IntGauge,
    pub catch_up: Gauge,
    pub partition_owned: IntGaugeVec,
    pub index_entries: IntGauge,
    pub index_traces: IntGauge,
    pub index_bytes: IntGauge,
    pub resident_bytes: IntGauge,
    pub batches: IntGauge,
    pub summary_bytes: IntGauge,
    pub inspected: IntCounterVec,
    pub read_back: prometheus::IntCounter,
    pub held_back_seconds: prometheus::Counter,
    pub held_back: prometheus::Histogram,
}

impl Metrics {
    pub fn register() -> Self {
        for route in [SEARCH_ROUTE, METRICS_ROUTE] {
            lagged_requests().with_label_values(&[route]);
        }
        let waited = float_counter_vec(
            "tempo_live_store_back_pressure_seconds_total",
            "Total time that ingestion was paused by backpressure.",
            &["reason"],
        );
        waited.with_label_values(&["waiting_for_wal"]);
        Self {
            held_back_seconds: waited.with_label_values(&["waiting_for_live_traces"]),
            held_back: histogram(
                "tempo_live_store_back_pressure_duration_seconds",
                "Duration of backpressure pauses.",
                DURATION_BUCKETS,
            ),
            ready: gauge(
                "tempo_live_store_ready",
                "1 when the live store is ready to serve queries.",
            ),
            catch_up: float_gauge(
                "tempo_live_store_catch_up_duration_seconds",
                "Time from start until the log was replayed.",
            ),
            partition_owned: gauge_vec(
                "tempo_live_store_partition_owned",
                "1 for each partition this process owns.",
                &["partition", "zone"],
            ),
            index_entries: gauge(
                "vivace_live_store_index_entries",
                "Entries in the trace index: one per trace and batch.",
            ),
            index_traces: gauge(
                "vivace_live_store_index_traces",
                "Distinct traces in the trace index.",
            ),
            index_bytes: gauge(
                "vivace_live_store_index_bytes",
                "Size of the trace index in bytes.",
            ),
            resident_bytes: gauge(
                "vivace_live_store_resident_bytes",
                "Bytes of batches held in memory.",
            ),
            batches: gauge(
                "vivace_live_store_batches",
                "Queryable batches, in memory or in the ingest log.",
            ),
            summary_bytes: gauge(
                "vivace_live_store_summary_bytes",
                "Size of the summaries that let queries skip batches, in bytes.",
            ),
            inspected: metrics::counter_vec(
                "tempo_live_store_query_inspected_bytes_total",
                "Bytes inspected by queries.",
                &["tenant", "op"],
            ),
            read_back: counter(
                "vivace_live_store_read_back_total",
                "Records read back from the log for lookups and queries.",
            ),
        }
    }
}
