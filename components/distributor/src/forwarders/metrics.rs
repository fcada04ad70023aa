//! Metrics of forwarders and their queues.

use std::cell::RefCell;
use std::collections::HashSet;

use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};
use vivace_shards::metrics::{counter_vec, gauge_vec};

use crate::forwarders::limits::TENANTS;

/// Of one shard.
pub struct Metrics {
    length: IntGaugeVec,
    queued: IntCounterVec,
    dropped: IntCounterVec,
    pushes: IntCounterVec,
    failures: IntCounterVec,
    /// Those with series of their own.
    tenants: RefCell<HashSet<String>>,
}

/// Of one tenant and forwarder.
pub struct QueueMetrics {
    pub length: IntGauge,
    pub queued: IntCounter,
    pub dropped: IntCounter,
    pub pushes: IntCounter,
    pub failures: IntCounter,
}

impl Metrics {
    pub fn register() -> Self {
        Self {
            length: gauge_vec(
                "tempo_distributor_queue_length",
                "Requests waiting in the queue of a forwarder.",
                &["name", "tenant"],
            ),
            queued: counter_vec(
                "tempo_distributor_queue_pushes_total",
                "Requests offered to the queue of a forwarder.",
                &["name", "tenant"],
            ),
            dropped: counter_vec(
                "tempo_distributor_queue_pushes_failures_total",
                "Requests that were not forwarded because the queue was full or the forwarder is disabled.",
                &["name", "tenant"],
            ),
            pushes: counter_vec(
                "tempo_distributor_forwarder_pushes_total",
                "Requests sent to endpoints of forwarders.",
                &["tenant"],
            ),
            failures: counter_vec(
                "tempo_distributor_forwarder_pushes_failures_total",
                "Requests to endpoints of forwarders that failed or were rejected in part.",
                &["tenant"],
            ),
            tenants: RefCell::default(),
        }
    }

    pub fn of(&self, name: &str, tenant: &str) -> QueueMetrics {
        let mut tenants = self.tenants.borrow_mut();
        let has_series = tenants.contains(tenant)
            || (tenants.len() < TENANTS && tenants.insert(tenant.to_owned()));
        let tenant = if has_series { tenant } else { "__overflow__" };
        QueueMetrics {
            length: self.length.with_label_values(&[name, tenant]),
            queued: self.queued.with_label_values(&[name, tenant]),
            dropped: self.dropped.with_label_values(&[name, tenant]),
            pushes: self.pushes.with_label_values(&[tenant]),
            failures: self.failures.with_label_values(&[tenant]),
        }
    }
}
