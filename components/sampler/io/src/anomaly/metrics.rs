//! The metrics of anomaly detection. They change once a minute, and when an episode is closed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use prometheus::{GaugeVec, IntCounterVec};
use vivace_anomaly::{Episode, Incident, Kind, Status};
use vivace_shards::metrics::{counter_vec, float_gauge_vec};

struct Metrics {
    open: GaugeVec,
    opened: IntCounterVec,
    operations: GaugeVec,
    selected: IntCounterVec,
    overflowed: IntCounterVec,
    failures: IntCounterVec,
    memory: GaugeVec,
    incidents: GaugeVec,
    failed_samples: IntCounterVec,
}

static METRICS: LazyLock<Metrics> = LazyLock::new(|| Metrics {
    open: float_gauge_vec(
        "at_anomaly_open_episodes",
        "Open anomaly episodes. All samplers report the same ones.",
        &["tenant", "service", "type"],
    ),
    opened: counter_vec(
        "at_anomaly_episodes_total",
        "Anomaly episodes that were opened. All samplers count the same ones.",
        &["tenant", "type"],
    ),
    operations: float_gauge_vec(
        "at_anomaly_operations",
        "Operations that anomaly detection tracks.",
        &["tenant", "state"],
    ),
    selected: counter_vec(
        "at_anomaly_selected_traces_total",
        "Traces that anomaly detection has voted for.",
        &["tenant", "reason"],
    ),
    overflowed: counter_vec(
        "at_anomaly_overflow_spans_total",
        "Spans whose operation is not tracked by itself, because there are too many.",
        &["tenant"],
    ),
    failures: counter_vec(
        "at_anomaly_store_failures_total",
        "Failed reads and writes of baselines, incidents and the reports of samplers.",
        &["operation"],
    ),
    memory: float_gauge_vec(
        "at_anomaly_memory_bytes",
        "Memory of the counters, baselines and episodes of all tenants.",
        &[],
    ),
    incidents: float_gauge_vec(
        "at_anomaly_open_incidents",
        "1 for each open incident. All samplers report the same ones.",
        &["tenant", "service", "incident"],
    ),
    failed_samples: counter_vec(
        "at_anomaly_sample_failures_total",
        "Samples of recent traces for the causes of incidents that could not be read or kept.",
        &[],
    ),
});

const STATES: [&str; 3] = ["warming_up", "tested", "chronic"];
const REASONS: [&str; 2] = ["episode", "outlier"];

pub fn failed(operation: &str, error: &dyn std::fmt::Display) {
    METRICS.failures.with_label_values(&[operation]).inc();
    tracing::warn!(
        operation,
        %error,
        "anomaly detection failed to use the object store; continuing with its state in memory"
    );
}

pub fn sample_failed(tenant: &str, error: &dyn std::fmt::Display) {
    METRICS.failed_samples.with_label_values::<&str>(&[]).inc();
    tracing::warn!(tenant, %error, "failed to sample recent traces; incidents may lack a cause");
}

pub fn set_memory(bytes: u64) {
    METRICS
        .memory
        .with_label_values::<&str>(&[])
        .set(bytes as f64);
}

/// The series of one tenant, which go with it.
pub struct Series {
    tenant: String,
    /// By service and kind.
    open: BTreeMap<(String, Kind), usize>,
    last: Status,
}

impl Series {
    pub fn new(tenant: &str) -> Self {
        Self {
            tenant: tenant.to_owned(),
            open: BTreeMap::new(),
            last: Status::default(),
        }
    }

    pub fn update(&mut self, status: Status, episodes: &[Episode], opened: &[Episode]) {
        let (tenant, metrics) = (self.tenant.as_str(), &*METRICS);
        let (last, tested) = (
            std::mem::replace(&mut self.last, status),
            status.warm_operations,
        );
        let operations = [
            status.operations - tested,
            tested.saturating_sub(status.chronic_operations),
            status.chronic_operations,
        ];
        for (state, count) in STATES.into_iter().zip(operations) {
            metrics
                .operations
                .with_label_values(&[tenant, state])
                .set(count as f64);
        }
        let selected = [
            status.episode_traces - last.episode_traces,
            status.outlier_traces - last.outlier_traces,
        ];
        for (reason, count) in REASONS.into_iter().zip(selected) {
            metrics
                .selected
                .with_label_values(&[tenant, reason])
                .inc_by(count);
        }
        metrics
            .overflowed
            .with_label_values(&[tenant])
            .inc_by(status.overflowed_spans - last.overflowed_spans);
        for kind in Kind::ALL {
            let count = opened.iter().filter(|episode| episode.kind == kind).count();
            metrics
                .opened
                .with_label_values(&[tenant, kind.name()])
                .inc_by(count as u64);
        }
        self.set_open(episodes);
    }

    pub fn set_open(&mut self, episodes: &[Episode]) {
        let mut open = BTreeMap::new();
        for episode in episodes.iter().filter(|episode| episode.ended.is_none()) {
            *open
                .entry((episode.operation.service.clone(), episode.kind))
                .or_default() += 1;
        }
        for (service, kind) in self.open.keys().filter(|key| !open.contains_key(key)) {
            let _ = METRICS
                .open
                .remove_label_values(&[self.tenant.as_str(), service, kind.name()]);
        }
        for ((service, kind), count) in &open {
            METRICS
                .open
                .with_label_values(&[self.tenant.as_str(), service, kind.name()])
                .set(*count as f64);
        }
        self.open = open;
    }
}

impl Drop for Series {
    fn drop(&mut self) {
        self.set_open(&[]);
        let (tenant, metrics) = (self.tenant.as_str(), &*METRICS);
        // A series that was never set is not there.
        STATES
            .iter()
            .for_each(|state| drop(metrics.operations.remove_label_values(&[tenant, state])));
        REASONS
            .iter()
            .for_each(|reason| drop(metrics.selected.remove_label_values(&[tenant, reason])));
        Kind::ALL
            .iter()
            .for_each(|kind| drop(metrics.opened.remove_label_values(&[tenant, kind.name()])));
        drop(metrics.overflowed.remove_label_values(&[tenant]));
    }
}

/// The series of a tenant's open incidents, which go with it.
pub struct IncidentSeries {
    tenant: String,
    /// Services and IDs.
    open: BTreeSet<(String, String)>,
}

impl IncidentSeries {
    pub fn new(tenant: &str) -> Self {
        Self {
            tenant: tenant.to_owned(),
            open: BTreeSet::new(),
        }
    }

    pub fn set_open(&mut self, incidents: &[Incident]) {
        let open = incidents.iter().filter(|one| one.ended.is_none());
        let open: BTreeSet<(String, String)> = open
            .map(|one| (one.service.clone(), format!("{:016x}", one.id)))
            .collect();
        let (tenant, gauge) = (&self.tenant, &METRICS.incidents);
        for (service, id) in self.open.difference(&open) {
            let _ = gauge.remove_label_values(&[tenant, service, id]);
        }
        for (service, id) in &open {
            gauge.with_label_values(&[tenant, service, id]).set(1.0);
        }
        self.open = open;
    }
}

impl Drop for IncidentSeries {
    fn drop(&mut self) {
        self.set_open(&[]);
    }
}
