//! The usage series of a process, and `/usage_metrics`.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::{Method, StatusCode};
use prometheus::IntCounterVec;
use vivace_boxed::boxed;
use vivace_config::Config;
use vivace_shards::http::{Methods, Route, TemplateError, response};
use vivace_shards::metrics::counter_vec;
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{breathe, side};
use vivace_sort::ColdSort;

use super::plan::{OVERFLOW, Plan};
use crate::usage::limits::{PURGE_INTERVALS, SERIES_OVERHEAD, TENANTS, USAGE_BYTES};

const METRIC: &str = "tempo_usage_tracker_bytes_received_total";

/// One for the process; clones share everything.
#[derive(Clone)]
pub struct Usage(Arc<Shared>);

struct Shared {
    max_cardinality: u64,
    stale: Duration,
    tenants: Mutex<HashMap<String, Arc<Mutex<Table>>>>,
    /// Of all series.
    bytes: AtomicUsize,
    errors: IntCounterVec,
}

/// A tenant's series, by their printed labels.
type Table = HashMap<Arc<str>, Series>;

struct Series {
    bytes: u64,
    updated: Instant,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Usage {
    /// None unless cost attribution is enabled.
    pub fn new(config: &Config) -> Option<Self> {
        let own = &config.distributor.usage.cost_attribution;
        own.enabled.then(|| {
            Self(Arc::new(Shared {
                max_cardinality: own.max_cardinality,
                stale: own.stale_duration.as_std(),
                tenants: Mutex::default(),
                bytes: AtomicUsize::new(0),
                errors: counter_vec(
                    "tempo_distributor_usage_tracker_errors_total",
                    "Requests whose usage could not be attributed as configured.",
                    &["tenant", "reason"],
                ),
            }))
        })
    }

    pub(super) fn count_error(&self, tenant: &str, reason: &str) {
        self.0.errors.with_label_values(&[tenant, reason]).inc();
    }

    fn table(&self, tenant: &str) -> Option<Arc<Mutex<Table>>> {
        let mut tenants = lock(&self.0.tenants);
        if let Some(table) = tenants.get(tenant) {
            return Some(Arc::clone(table));
        }
        (tenants.len() < TENANTS).then(|| Arc::clone(tenants.entry(tenant.to_owned()).or_default()))
    }

    /// Adds to series under one lock. `next` prints the labels of one and returns its bytes; `labels` is a buffer.
    pub(super) fn add(
        &self,
        tenant: &str,
        plan: &Plan,
        labels: &mut String,
        mut next: impl FnMut(&mut String) -> Option<u64>,
    ) {
        let Some(table) = self.table(tenant) else {
            return self.count_error(OVERFLOW, "too_many_tenants");
        };
        if plan.problem.is_some() {
            self.count_error(tenant, "invalid_dimension");
        }
        let most = match plan.limits.limits.cost_attribution.max_cardinality {
            0 => self.0.max_cardinality,
            own => own,
        };
        let (mut table, updated, mut lacks_memory) = (lock(&table), Instant::now(), false);
        while let Some(bytes) = next(labels) {
            let grow = |table: &mut Table, labels: &str| {
                let series = table.get_mut(labels)?;
                (series.bytes, series.updated) = (series.bytes.saturating_add(bytes), updated);
                Some(())
            };
            if grow(&mut table, labels).is_some() {
                continue;
            }
            let is_full = self.0.bytes.load(Relaxed) >= USAGE_BYTES;
            lacks_memory |= is_full;
            if is_full || table.len() as u64 >= most {
                plan.print(|| OVERFLOW.as_bytes(), labels);
                if grow(&mut table, labels).is_some() {
                    continue;
                }
            }
            (self.0.bytes).fetch_add(labels.len() + SERIES_OVERHEAD, Relaxed);
            table.insert(labels.as_str().into(), Series { bytes, updated });
        }
        if lacks_memory {
            self.count_error(tenant, "memory_limit");
        }
    }

    fn tables(&self) -> Vec<Arc<Mutex<Table>>> {
        lock(&self.0.tenants).values().cloned().collect()
    }

    /// Purges stale series until it is dropped. Runs on one shard.
    #[boxed]
    pub async fn run(self) {
        let (longest, shortest) = PURGE_INTERVALS;
        loop {
            sleep(self.0.stale.clamp(shortest, longest)).await;
            for table in self.tables() {
                self.purge(&mut lock(&table));
                breathe().await;
            }
            // A table that a shard holds may be about to get a series.
            lock(&self.0.tenants)
                .retain(|_, table| Arc::strong_count(table) > 1 || !lock(table).is_empty());
        }
    }

    fn purge(&self, table: &mut Table) {
        let now = Instant::now();
        table.retain(|labels, series| {
            let is_stale = now - series.updated > self.0.stale;
            if is_stale {
                (self.0.bytes).fetch_sub(labels.len() + SERIES_OVERHEAD, Relaxed);
            }
            !is_stale
        });
        table.shrink_to(2 * table.len());
    }

    /// All series in Prometheus's text format, sorted.
    pub fn render(&self) -> String {
        let mut all = Vec::new();
        for table in self.tables() {
            let table = lock(&table);
            all.extend((table.iter()).map(|(labels, series)| (Arc::clone(labels), series.bytes)));
        }
        all.cold_sort();
        let mut text = String::new();
        if !all.is_empty() {
            text = format!(
                "# HELP {METRIC} Bytes of accepted spans, by cost attribution dimensions.\n# TYPE {METRIC} counter\n"
            );
        }
        for (labels, bytes) in all {
            let _ = writeln!(text, "{METRIC}{{{labels}}} {bytes}");
        }
        text
    }

    /// `/usage_metrics`, for one shard.
    pub fn route(&self) -> Result<Route, TemplateError> {
        let usage = self.clone();
        Route::new(
            Methods::only(&[Method::GET]),
            "/usage_metrics",
            async move |_| {
                let (usage, kind) = (usage.clone(), "text/plain; version=0.0.4; charset=utf-8");
                match side::blocking(move || usage.render()).await {
                    Ok(text) => response::with_type(StatusCode::OK, kind, text),
                    Err(error) => {
                        response::error(StatusCode::SERVICE_UNAVAILABLE, &error.to_string())
                    }
                }
            },
        )
    }
}
