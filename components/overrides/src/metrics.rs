//! Metrics of user-configurable overrides.

use prometheus::{Gauge, IntCounter, IntCounterVec, IntGauge};
use vivace_shards::metrics::{counter, counter_vec, float_gauge, gauge};

pub struct Metrics {
    pub lists: IntCounter,
    /// A tenant's series go when its object does.
    pub fetches: IntCounterVec,
    pub failed_fetches: IntCounterVec,
    pub failed_reloads: IntCounter,
    pub tenants: IntGauge,
    pub last_success: Gauge,
}

impl Metrics {
    pub fn register() -> Self {
        Self {
            lists: counter(
                "tempo_overrides_user_configurable_overrides_list_total",
                "Listings of the user-configurable overrides in object storage.",
            ),
            fetches: counter_vec(
                "tempo_overrides_user_configurable_overrides_fetch_total",
                "Reads of a tenant's user-configurable overrides by polls.",
                &["tenant"],
            ),
            failed_fetches: counter_vec(
                "tempo_overrides_user_configurable_overrides_fetch_failed_total",
                "Reads of a tenant's user-configurable overrides that failed or found an unusable object.",
                &["tenant"],
            ),
            failed_reloads: counter(
                "tempo_overrides_user_configurable_overrides_reload_failed_total",
                "Polls of the user-configurable overrides that failed for some or all tenants.",
            ),
            tenants: gauge(
                "vivace_user_overrides_tenants",
                "Tenants with user-configurable overrides in force.",
            ),
            last_success: float_gauge(
                "vivace_user_overrides_last_reload_success_timestamp_seconds",
                "When the last poll of the user-configurable overrides that succeeded for all tenants ended.",
            ),
        }
    }
}
