//! Metrics of senders, under the names that Prometheus and Tempo give them.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use prometheus::{Gauge, GaugeVec, Histogram, HistogramVec, IntCounter, IntCounterVec};
use vivace_shards::metrics::{DURATION_BUCKETS, counter_vec, float_gauge_vec, histogram_vec};

use crate::endpoint::Endpoint;
use crate::send::Counts;

const LABELS: [&str; 3] = ["remote_name", "url", "tenant"];

/// Why samples were not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dropped {
    TooOld,
    /// By relabelling.
    Series,
    /// The queue was full, or they waited too long in it.
    Queue,
    Damaged,
    /// The series has a label twice.
    DuplicateLabel,
}

impl Dropped {
    const ALL: [Self; 5] = [
        Self::TooOld,
        Self::Series,
        Self::Queue,
        Self::Damaged,
        Self::DuplicateLabel,
    ];

    pub fn reason(self) -> &'static str {
        match self {
            Self::TooOld => "too_old",
            Self::Series => "dropped_series",
            Self::Queue => "queue_full",
            Self::Damaged => "damaged",
            Self::DuplicateLabel => "duplicate_label",
        }
    }
}

/// The families that a sender has series of.
struct Families {
    /// In the order of [`Metrics`]'s fields.
    counters: [IntCounterVec; 6],
    dropped: IntCounterVec,
    pending: GaugeVec,
    sent_until: GaugeVec,
    duration: HistogramVec,
}

fn families() -> Families {
    let counter = |name: &str, help: &str| {
        counter_vec(
            &format!("prometheus_remote_storage_{name}_total"),
            help,
            &LABELS,
        )
    };
    let [name, url, tenant] = LABELS;
    Families {
        counters: [
            counter("samples", "Samples that an endpoint has accepted."),
            counter("histograms", "Native histograms that were accepted."),
            counter("exemplars", "Exemplars that an endpoint has accepted."),
            counter(
                "samples_failed",
                "Samples that an endpoint rejected or did not write.",
            ),
            counter("samples_retried", "Samples that were retried."),
            counter("bytes", "Bytes of accepted requests, compressed."),
        ],
        dropped: counter_vec(
            "prometheus_remote_storage_samples_dropped_total",
            "Samples dropped before sending, by reason.",
            &[name, url, tenant, "reason"],
        ),
        pending: float_gauge_vec(
            "prometheus_remote_storage_samples_pending",
            "Samples in the queue that are pending for an endpoint.",
            &LABELS,
        ),
        sent_until: float_gauge_vec(
            "prometheus_remote_storage_queue_highest_sent_timestamp_seconds",
            "Timestamp of the newest sample that an endpoint has accepted.",
            &LABELS,
        ),
        duration: histogram_vec(
            "prometheus_remote_storage_sent_batch_duration_seconds",
            "Duration of requests to an endpoint.",
            &LABELS,
            DURATION_BUCKETS,
        ),
    }
}

/// Those of one tenant and endpoint. They vanish with the sender.
#[derive(Debug)]
pub struct Metrics {
    labels: [String; 3],
    samples: IntCounter,
    histograms: IntCounter,
    exemplars: IntCounter,
    failed: IntCounter,
    retried: IntCounter,
    bytes: IntCounter,
    pending: Gauge,
    /// Samples of the queue that are done with.
    done: AtomicU64,
    sent_until: Gauge,
    duration: Histogram,
}

impl Metrics {
    pub fn new(endpoint: &Endpoint, tenant: &str) -> Self {
        let labels = [&endpoint.name, &endpoint.shown, tenant].map(str::to_owned);
        let values = labels.each_ref().map(String::as_str);
        let families = families();
        let counters = families.counters.map(|one| one.with_label_values(&values));
        let [samples, histograms, exemplars, failed, retried, bytes] = counters;
        Self {
            samples,
            histograms,
            exemplars,
            failed,
            retried,
            bytes,
            pending: families.pending.with_label_values(&values),
            done: AtomicU64::new(0),
            sent_until: families.sent_until.with_label_values(&values),
            duration: families.duration.with_label_values(&values),
            labels,
        }
    }

    pub fn took(&self, time: Duration) {
        self.duration.observe(time.as_secs_f64());
    }

    pub fn accepted(&self, counts: Counts, bytes: usize) {
        self.samples.inc_by(counts.samples as u64);
        self.histograms.inc_by(counts.histograms as u64);
        self.exemplars.inc_by(counts.exemplars as u64);
        self.bytes.inc_by(bytes as u64);
        let newest = counts.newest_ms as f64 / 1000.0;
        self.sent_until.set(newest.max(self.sent_until.get()));
    }

    pub fn refused(&self, samples: usize) {
        self.failed.inc_by(samples as u64);
    }

    pub fn repeated(&self, samples: usize) {
        self.retried.inc_by(samples as u64);
    }

    pub fn dropped(&self, why: Dropped, samples: u64) {
        if samples > 0 {
            let [name, url, tenant] = self.labels.each_ref().map(String::as_str);
            let values = [name, url, tenant, why.reason()];
            let family = families().dropped;
            family.with_label_values(&values).inc_by(samples);
        }
    }

    /// Of all samples that the queue ever had, so many are done with.
    pub fn done(&self, samples: u64, all: u64) {
        self.done.store(samples, Relaxed);
        self.came(all);
    }

    /// So many samples came in since the queue was made.
    pub fn came(&self, all: u64) {
        let pending = all.saturating_sub(self.done.load(Relaxed));
        self.pending.set(pending as f64);
    }
}

impl Drop for Metrics {
    fn drop(&mut self) {
        let [name, url, tenant] = self.labels.each_ref().map(String::as_str);
        let values = [name, url, tenant];
        let families = families();
        // These fail for series that are not there, as that of a reason is if nothing was dropped.
        for counter in &families.counters {
            let _ = counter.remove_label_values(&values);
        }
        for why in Dropped::ALL {
            let labels = [name, url, tenant, why.reason()];
            let _ = families.dropped.remove_label_values(&labels);
        }
        let _ = families.pending.remove_label_values(&values);
        let _ = families.sent_until.remove_label_values(&values);
        let _ = families.duration.remove_label_values(&values);
    }
}

/// The time of the newest sample that came in, for each tenant.
pub fn newest() -> GaugeVec {
    float_gauge_vec(
        "prometheus_remote_storage_highest_timestamp_in_seconds",
        "Timestamp of the newest sample in the queue.",
        &["tenant"],
    )
}
