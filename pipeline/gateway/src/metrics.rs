//! Metrics of the gateway. No client chooses a label's value.

use prometheus::{Gauge, IntCounter, IntCounterVec};
use vivace_shards::metrics::{counter, counter_vec, float_gauge};

#[derive(Clone)]
pub struct Metrics {
    pub requests: IntCounterVec,
    pub denied: IntCounterVec,
    pub age: Gauge,
    pub store_failures: IntCounterVec,
    pub key_fetches: IntCounterVec,
    pub audit_dropped: IntCounter,
}

impl Metrics {
    pub fn register() -> Self {
        Self {
            requests: counter_vec(
                "gw_auth_total",
                "Requests that were checked, by authentication mode and result: allow, deny or error.",
                &["mode", "result"],
            ),
            denied: counter_vec(
                "gw_authz_denied_total",
                "Requests that were refused, by reason.",
                &["reason"],
            ),
            age: float_gauge(
                "gw_snapshot_age_seconds",
                "Time since tokens and access policies were last read from their store, or since the start.",
            ),
            store_failures: counter_vec(
                "gw_store_failures_total",
                "Failures to read or write tokens and access policies.",
                &["operation"],
            ),
            key_fetches: counter_vec(
                "gw_oidc_key_fetches_total",
                "Fetches of the OIDC provider's keys, by result.",
                &["result"],
            ),
            audit_dropped: counter(
                "gw_audit_dropped_total",
                "Events that are missing from the audit log.",
            ),
        }
    }
}
