//! Metrics of the gateway. No client chooses a label's value.

use prometheus::{Gauge, IntCounter, IntCounterVec};
use vivace_shards::metrics::{counter, counter_vec, float_gauge};

#[derive(Clone)]
pub struct Metrics {
    pub requests: IntCounterVec,
    pub denied: IntCounterVec,
    pub age: Gauge,
    pub rolled_back: Gauge,
    pub earliest_expiry: Gauge,
    pub store_failures: IntCounterVec,
    pub key_fetches: IntCounterVec,
    pub audit_dropped: IntCounter,
}

impl Metrics {
    pub fn register() -> Self {
        let metrics = Self {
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
            rolled_back: float_gauge(
                "gw_store_rolled_back",
                "1 while the store has an object that is older than, or unrelated to, the tokens and access policies in use.",
            ),
            earliest_expiry: float_gauge(
                "gw_token_earliest_expiry_timestamp_seconds",
                "When the next token expires, of those issued for more than 14 days; infinite if there is none.",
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
        };
        metrics.earliest_expiry.set(f64::INFINITY);
        for operation in ["read", "write"] {
            metrics.store_failures.with_label_values(&[operation]);
        }
        metrics
    }
}
