//! What a live store has left out, for the shards that mark its answers as partial.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard, PoisonError};

use prometheus::IntCounterVec;
use vivace_boxed::boxed;
use vivace_model::TraceId;
use vivace_shards::breathe;
use vivace_shards::metrics::counter_vec;

/// Skipped traces that are remembered, of all tenants. Beyond that, any trace of the tenant may have been skipped.
const MAX_TRACES: usize = 100_000;
/// Traces that are examined each time the lock is held.
const TRACES_PER_LOCK: usize = 1024;

/// What Tempo calls searches in `tempo_live_store_lagged_requests_total`.
pub const SEARCH_ROUTE: &str = "/tempopb.Querier/SearchRecent";
/// And queries of metrics.
pub const METRICS_ROUTE: &str = "/tempopb.Metrics/QueryRange";

/// Requests that were refused because their spans are not here yet, by route.
pub fn lagged_requests() -> IntCounterVec {
    counter_vec(
        "tempo_live_store_lagged_requests_total",
        "Requests rejected because of consumer lag.",
        &["route"],
    )
}

#[derive(Debug, Default)]
pub struct Shortfalls {
    lags: AtomicU64,
    is_healthy: AtomicBool,
    skipped: Mutex<Skipped>,
}

/// Spans that were beyond a limit. Each offset is the one after the newest record that had some.
#[derive(Debug, Default)]
struct Skipped {
    tenants: HashMap<Box<str>, OfTenant>,
    traces: usize,
}

#[derive(Debug, Default)]
struct OfTenant {
    any: u64,
    traces: HashMap<TraceId, u64>,
    /// Each of `traces` once, with the offset that it had when it was queued.
    queue: VecDeque<(u64, TraceId)>,
    /// Of traces for which there was no room.
    unlisted: u64,
}

impl Shortfalls {
    /// Whether the live store is part of a replica that is ready, and has been reaching both Kafka and the bucket for a while.
    pub fn is_healthy(&self) -> bool {
        self.is_healthy.load(SeqCst)
    }

    pub fn set_healthy(&self, is_healthy: bool) {
        self.is_healthy.store(is_healthy, SeqCst);
    }

    /// With `fail_on_high_lag: false`, a query has gone on without records that it asked for.
    pub fn lagged(&self) {
        self.lags.fetch_add(1, SeqCst);
    }

    /// How often that has happened.
    pub fn lags(&self) -> u64 {
        self.lags.load(SeqCst)
    }

    /// Spans of these traces in a record were beyond a limit of their tenant.
    pub fn limited(&self, tenant: &str, offset: u64, traces: impl Iterator<Item = TraceId>) {
        let skipped = &mut *self.lock();
        let own = skipped.tenants.entry(tenant.into()).or_default();
        own.any = offset + 1;
        for trace in traces {
            if skipped.traces >= MAX_TRACES {
                own.unlisted = offset + 1;
                break;
            }
            if own.traces.insert(trace, offset + 1).is_none() {
                own.queue.push_back((offset + 1, trace));
                skipped.traces += 1;
            }
        }
    }

    /// Whether spans of a tenant, or of one of its traces, may be missing from an offset on.
    pub fn is_limited(&self, tenant: &str, trace: Option<TraceId>, from: u64) -> bool {
        let skipped = self.lock();
        let until = skipped.tenants.get(tenant).map_or(0, |own| match trace {
            None => own.any,
            Some(trace) => own
                .unlisted
                .max(own.traces.get(&trace).copied().unwrap_or(0)),
        });
        until > from
    }

    /// No query asks for records below an offset any more.
    #[boxed]
    pub async fn forget_before(&self, offset: u64) {
        while self.forget_some(offset) == TRACES_PER_LOCK {
            breathe().await;
        }
    }

    /// Returns how many traces it has examined: only those that were queued below the offset.
    fn forget_some(&self, offset: u64) -> usize {
        let skipped = &mut *self.lock();
        skipped.tenants.retain(|_, own| own.any > offset);
        let mut examined = 0;
        for own in skipped.tenants.values_mut() {
            while examined < TRACES_PER_LOCK
                && let Some((_, trace)) = own.queue.pop_front_if(|(until, _)| *until <= offset)
            {
                examined += 1;
                match own.traces.get(&trace) {
                    // It was skipped again since.
                    Some(&until) if until > offset => own.queue.push_back((until, trace)),
                    _ => drop(own.traces.remove(&trace)),
                }
            }
        }
        skipped.traces = skipped.tenants.values().map(|own| own.traces.len()).sum();
        examined
    }

    fn lock(&self) -> MutexGuard<'_, Skipped> {
        // Valid between any two statements.
        self.skipped.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: usize) -> TraceId {
        TraceId((number as u128).to_be_bytes())
    }

    #[test]
    fn only_skipped_traces_are_partial_until_they_are_in_blocks() {
        let shortfalls = Shortfalls::default();
        shortfalls.limited("a", 5, [id(1)].into_iter());
        assert!(shortfalls.is_limited("a", None, 5));
        assert!(shortfalls.is_limited("a", Some(id(1)), 5));
        assert!(!shortfalls.is_limited("a", Some(id(2)), 5));
        assert!(!shortfalls.is_limited("b", None, 0));
        assert!(!shortfalls.is_limited("a", Some(id(1)), 6));
    }

    #[test]
    fn what_is_not_remembered_counts_as_skipped() {
        let shortfalls = Shortfalls::default();
        shortfalls.limited("a", 5, (0..=MAX_TRACES).map(id));
        assert!(shortfalls.is_limited("a", Some(id(MAX_TRACES)), 5));
        shortfalls.forget_some(6);
        shortfalls.limited("a", 7, [id(1)].into_iter());
        assert!(!shortfalls.is_limited("a", Some(id(2)), 7));
    }

    #[test]
    fn a_release_examines_only_its_own_traces_and_few_at_a_time() {
        let shortfalls = Shortfalls::default();
        let released = TRACES_PER_LOCK + 10;
        shortfalls.limited("a", 5, (0..released).map(id));
        shortfalls.limited("a", 8, [id(0)].into_iter());
        shortfalls.limited("a", 9, (released..MAX_TRACES).map(id));
        assert_eq!(shortfalls.forget_some(5), 0);
        assert_eq!(shortfalls.forget_some(6), TRACES_PER_LOCK);
        assert_eq!(shortfalls.forget_some(6), 10);
        assert_eq!(shortfalls.forget_some(6), 0);
        assert_eq!(shortfalls.lock().traces, MAX_TRACES - released + 1);
        assert!(shortfalls.is_limited("a", Some(id(0)), 6));
        assert!(!shortfalls.is_limited("a", Some(id(1)), 0));
    }
}
