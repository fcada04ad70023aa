//! Anomaly detection between the samplers: the minute's evaluation, the objects in the bucket, metrics and the HTTP API.

mod answer;
mod api;
mod exchange;
mod incidents;
mod metrics;
mod service;
mod store;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use vivace_anomaly::Incident;
use vivace_shards::time::unix_nanos;

pub(crate) use answer::{Ask, answer};
pub use api::anomaly_routes;
pub use service::AnomalyService;

use crate::shared::SamplingState;

/// What the service and the shards that answer requests tell each other.
#[derive(Default)]
pub(crate) struct Flags(Mutex<Tenants>);

#[derive(Default)]
struct Tenants {
    /// Their baselines have been read from the bucket, or are not there.
    restored: BTreeSet<String>,
    /// Their episodes have changed since their baselines were written.
    changed: BTreeSet<String>,
    /// As the API lists them.
    incidents: BTreeMap<String, Arc<[Incident]>>,
}

impl Flags {
    fn lock(&self) -> MutexGuard<'_, Tenants> {
        // Nothing in here can panic half-way.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn unix_seconds() -> u64 {
    unix_nanos() / 1_000_000_000
}

fn is_enabled(shared: &SamplingState, tenant: &str) -> bool {
    let active = shared.policies.of(tenant);
    active.is_some_and(|active| vivace_policy_store::detects_anomalies(&active.set, unix_seconds()))
}
