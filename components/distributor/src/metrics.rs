//! The distributor's metrics without a tenant of their own (observability.md §2.2), there with zeros from the first scrape.

use crate::source::ReceiverLabels;
use prometheus::{Histogram, IntCounter, IntCounterVec};
use std::cell::OnceCell;
use vivace_shards::metrics::{
    BoundedLabel, Busy, DURATION_BUCKETS, LocalHistogram, Unit, counter, counter_vec, gauge_vec,
    histogram_vec, local_histogram,
};

const COUNT_BUCKETS: &[f64] = &[
    1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 4096.0,
];

/// Reasons of `tempo_distributor_produce_failures_total`.
const PRODUCE_FAILURES: [&str; 6] = [
    "timeout",
    "buffer-full",
    "record-too-large",
    "canceled",
    "other",
    "cancelled-before-producing",
];

/// Accepted and refused spans.
fn spans(source: ReceiverLabels) -> [IntCounter; 2] {
    [
        ("tempo_receiver_accepted_spans", "Spans accepted."),
        ("tempo_receiver_refused_spans", "Spans refused."),
    ]
    .map(|(name, help)| {
        counter_vec(name, help, &["receiver", "transport"]).with_label_values(&source.labels())
    })
}

pub(crate) fn malformed(source: ReceiverLabels) -> IntCounter {
    let family = counter_vec(
        "vivace_receiver_malformed_requests_total",
        "Requests and packets of Jaeger and Zipkin clients that could not be decoded. Their spans are in no other counter.",
        &["receiver", "transport"],
    );
    family.with_label_values(&source.labels())
}

/// The series of a receiver that has started.
pub(crate) fn announce_sources(sources: &[ReceiverLabels]) {
    for source in sources {
        spans(*source);
        malformed(*source);
    }
}

/// Series that exist before anything happened, also those that other parts of the distributor will count.
pub(crate) fn announce(first_tenant: &str) {
    let queue = gauge_vec(
        "tempo_distributor_queue_length",
        "Requests waiting in the queue of a forwarder.",
        &["name", "tenant"],
    );
    queue.with_label_values(&["generator", first_tenant]);
    let pushes = counter_vec(
        "tempo_distributor_queue_pushes_total",
        "Requests offered to the queue of a forwarder.",
        &["name", "tenant"],
    );
    pushes.with_label_values(&["generator", first_tenant]);
    for (name, help) in [
        (
            "tempo_distributor_metrics_generator_pushes_total",
            "Pushes to metrics generators. Always 0: they consume the ingest log.",
        ),
        (
            "tempo_distributor_metrics_generator_pushes_failures_total",
            "Failed pushes to metrics generators. Always 0: they consume the ingest log.",
        ),
    ] {
        counter_vec(name, help, &["metrics_generator"]).with_label_values(&["local"]);
    }
    for (name, help) in [
        (
            "tempo_distributor_forwarder_pushes_total",
            "Requests sent to endpoints of forwarders.",
        ),
        (
            "tempo_distributor_forwarder_pushes_failures_total",
            "Requests to endpoints of forwarders that failed or were rejected in part.",
        ),
    ] {
        counter_vec(name, help, &["tenant"]).with_label_values(&[first_tenant]);
    }
    counter_vec(
        "tempo_distributor_usage_tracker_errors_total",
        "Requests whose usage could not be attributed as configured.",
        &["tenant", "reason"],
    )
    .with_label_values(&[first_tenant, "unknown"]);
    let warnings = counter_vec(
        "tempo_warnings_total",
        "Data quality warnings, by reason. Always 0.",
        &["tenant", "reason"],
    );
    warnings.with_label_values(&[first_tenant, "outside_ingestion_time_slack"]);
    Metrics::register();
}

/// What every shard counts into.
pub(crate) struct Metrics {
    /// From a request's bytes to batches.
    pub scan: Busy,
    pub push_duration: LocalHistogram,
    pub traces_per_batch: LocalHistogram,
    pub records_per_request: LocalHistogram,
    pub write_latency: LocalHistogram,
    write_bytes: IntCounterVec,
    pub produce_batches: IntCounter,
    pub produce_records: IntCounter,
    produce_failures: IntCounterVec,
    /// By source.
    spans: [OnceCell<[IntCounter; 2]>; ReceiverLabels::ALL.len()],
    pub repaired_utf8: IntCounter,
    pub unreadable_values: IntCounter,
}

impl Metrics {
    pub fn register() -> Self {
        let local =
            |name: &str, help: &str, unit, bounds| local_histogram(name, help, &[], unit, bounds);
        spans(ReceiverLabels::OtlpGrpc);
        spans(ReceiverLabels::OtlpHttp);
        let produce_failures = counter_vec(
            "tempo_distributor_produce_failures_total",
            "Failed writes to the ingest log.",
            &["reason"],
        );
        for reason in PRODUCE_FAILURES {
            produce_failures.with_label_values(&[reason]);
        }
        let write_bytes = counter_vec(
            "tempo_distributor_kafka_write_bytes_total",
            "Bytes written to the ingest log.",
            &["partition"],
        );
        write_bytes.with_label_values(&["partition_0"]);
        Self {
            scan: Busy::new("scan"),
            push_duration: local(
                "tempo_distributor_push_duration_seconds",
                "Time to handle a push request.",
                Unit::Seconds,
                DURATION_BUCKETS,
            ),
            traces_per_batch: local(
                "tempo_distributor_traces_per_batch",
                "Traces per push request.",
                Unit::Plain,
                COUNT_BUCKETS,
            ),
            records_per_request: local(
                "tempo_distributor_kafka_records_per_request",
                "Ingest log records per push request.",
                Unit::Plain,
                COUNT_BUCKETS,
            ),
            write_latency: local(
                "tempo_distributor_kafka_write_latency_seconds",
                "Time to write a record durably to the ingest log.",
                Unit::Seconds,
                DURATION_BUCKETS,
            ),
            write_bytes,
            produce_batches: counter(
                "tempo_distributor_produce_batches_total",
                "Batches produced to the ingest log.",
            ),
            produce_records: counter(
                "tempo_distributor_produce_records_total",
                "Records produced to the ingest log.",
            ),
            produce_failures,
            spans: Default::default(),
            repaired_utf8: counter(
                "vivace_distributor_repaired_utf8_total",
                "Strings that were not UTF-8 and had to be repaired.",
            ),
            unreadable_values: counter(
                "vivace_distributor_unreadable_values_total",
                "Attribute values of an unknown kind, or nested too deeply, that were stored empty.",
            ),
        }
    }

    pub fn accepted(&self, source: ReceiverLabels, count: u64) {
        self.spans[source as usize].get_or_init(|| spans(source))[0].inc_by(count);
    }

    pub fn refused(&self, source: ReceiverLabels, count: u64) {
        self.spans[source as usize].get_or_init(|| spans(source))[1].inc_by(count);
    }

    /// A record of `bytes` bytes is durable.
    pub fn written(&self, partition: u32, bytes: u64) {
        self.write_bytes
            .with_label_values(&[format!("partition_{partition}")])
            .inc_by(bytes);
    }

    pub fn produce_failed(&self, reason: &str) {
        self.produce_failures.with_label_values(&[reason]).inc();
    }
}

/// Registered at the first change of the partition ring, also in samplers.
pub(crate) fn rerouted_spans() -> IntCounter {
    counter(
        "vivace_distributor_rerouted_spans_total",
        "Spans written to the partition that their trace had before a change of the partition ring.",
    )
}

/// Registered when the first delay happens: most installations have none.
pub(crate) fn added_latency(tenant: &str) -> Histogram {
    static TENANTS: BoundedLabel = BoundedLabel::new();
    let family = histogram_vec(
        "tempo_distributor_added_latency_seconds",
        "Artificial delay added to requests.",
        &["tenant"],
        DURATION_BUCKETS,
    );
    let tenant = TENANTS.admit(tenant, |idle| drop(family.remove_label_values(&[idle])));
    family.with_label_values(&[tenant])
}
