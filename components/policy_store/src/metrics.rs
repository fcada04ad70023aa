//! Metrics of the policy store.

use prometheus::{Gauge, IntCounter, IntGauge, IntGaugeVec};
use vivace_shards::metrics::{counter_vec, float_gauge, gauge, gauge_vec};

pub struct Metrics {
    /// Tenants are bounded by `limits::TENANTS` and by the overrides file.
    pub versions: IntGaugeVec,
    pub invalid: IntGauge,
    pub age: Gauge,
    pub failed_reads: IntCounter,
    pub failed_parses: IntCounter,
    pub failed_writes: IntCounter,
}

impl Metrics {
    pub fn register() -> Self {
        let failures = counter_vec(
            "at_policy_store_failures_total",
            "Failures to read, parse or write the sampling policies in object storage.",
            &["operation"],
        );
        Self {
            versions: gauge_vec(
                "at_policyset_version",
                "Version of the policy set in force; 0 if the tenant has never used the API. Tenant * is the default set.",
                &["tenant"],
            ),
            invalid: gauge(
                "at_policysets_invalid",
                "Stored policy sets that this process cannot use. Their tenants are not sampled.",
            ),
            age: float_gauge(
                "at_policy_store_age_seconds",
                "Time since the sampling policies were last read from object storage, or since the start.",
            ),
            failed_reads: failures.with_label_values(&["read"]),
            failed_parses: failures.with_label_values(&["parse"]),
            failed_writes: failures.with_label_values(&["write"]),
        }
    }
}
