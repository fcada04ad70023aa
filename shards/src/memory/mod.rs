//! The memory budget. Whatever can grow with what comes from outside (bodies, queues, caches, live data) is charged here before it is allocated.
//!
//! A process has one limit. Its shards borrow from it in grants, so most charges write only counters of their own shard.
//! A [`Charge`] gives back what it took when it is dropped, on whatever thread that happens. A charge that does not fit is refused, and
//! the caller answers with a retryable error. Only [`reserve`] waits.

mod budget;
mod collector;
#[cfg(test)]
mod tests;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use vivace_boxed::boxed;

use self::budget::Budget;
pub use self::budget::Charge;
pub(crate) use self::budget::Pool;
pub(crate) use self::collector::BudgetCollector;
use crate::context::{self, Shard};
use crate::time::{Instant, sleep};

/// How often [`reserve`] tries again.
const RESERVE_RETRY: Duration = Duration::from_millis(100);

/// What memory is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// Requests on their way in.
    Ingest,
    /// Answers on their way out, and what is read for them: refused from 75 % of the limit on.
    Query,
    /// Work that can wait: refused from 80 % of the limit on.
    Background,
    /// Acknowledged data that is kept in memory to be queried.
    LiveData,
    /// The block cache, which is charged once and never given back. `/metrics` counts it with the queries.
    Cache,
}

impl Kind {
    const ALL: [Self; 5] = [
        Self::Ingest,
        Self::Query,
        Self::Background,
        Self::LiveData,
        Self::Cache,
    ];

    fn label(self) -> &'static str {
        match self {
            Self::Ingest => "ingest",
            Self::Query | Self::Cache => "query",
            Self::Background => "background",
            Self::LiveData => "live_data",
        }
    }
}

/// How full the budget is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    /// At most 80 % used.
    Normal,
    /// Over 80 % used: background work is refused, and new work should be turned away with a retry hint.
    Shedding,
    /// Nothing is left.
    Full,
}

/// A charge that did not fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("memory budget exceeded: {used} of {limit} bytes are in use")]
pub struct OverBudget {
    /// Bytes in use when the charge was refused.
    pub used: u64,
    /// What may be in use.
    pub limit: u64,
    /// A query's charge would not fit even into an idle process.
    pub is_permanent: bool,
}

impl OverBudget {
    /// Whether it may fit once other requests have ended.
    pub fn is_retryable(&self) -> bool {
        !self.is_permanent
    }
}

/// How a shard keeps its budget among its local state.
struct OfShard(Arc<Budget>);

/// Connects a new shard to the pool of its process. Done once, before anything is charged on it.
pub(crate) fn install(shard: &Shard, pool: &Arc<Pool>) {
    shard.local(|| OfShard(pool.budget()));
}

/// The budget of the current shard; outside shards one without a limit.
fn current() -> Arc<Budget> {
    static OUTSIDE: OnceLock<Arc<Budget>> = OnceLock::new();
    let unlimited = || Pool::new(0, 1).budget();
    match context::try_current() {
        Some(shard) => Arc::clone(&shard.local(|| OfShard(unlimited())).0),
        None => Arc::clone(OUTSIDE.get_or_init(unlimited)),
    }
}

/// Takes `bytes` if they fit.
pub fn try_charge(bytes: u64, kind: Kind) -> Result<Charge, OverBudget> {
    current().try_charge(bytes, kind)
}

/// Takes `bytes` even if they do not fit: only for what is there already and cannot be refused any more (acknowledged data). It makes
/// room scarcer for everybody who asks.
pub fn charge(bytes: u64, kind: Kind) -> Charge {
    current().charge(bytes, kind)
}

/// The memory of background work that has to be done at some time.
#[must_use = "the bytes are given back as soon as the reservation is dropped"]
pub struct Reservation {
    _charge: Charge,
    /// The pool whose limit it may exceed.
    forced: Option<Arc<Pool>>,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(pool) = &self.forced {
            pool.has_forced.store(false, Relaxed);
        }
    }
}

/// Waits until `bytes` fit. After `patience` it takes them all the same, as soon as no other reservation of the process has done so.
#[boxed]
pub async fn reserve(bytes: u64, patience: Duration) -> Reservation {
    let (budget, began) = (current(), Instant::now());
    loop {
        if let Ok(charge) = budget.try_charge(bytes, Kind::Background) {
            return Reservation {
                _charge: charge,
                forced: None,
            };
        }
        if began.elapsed() >= patience && !budget.pool.has_forced.swap(true, Relaxed) {
            return Reservation {
                _charge: budget.charge(bytes, Kind::Background),
                forced: Some(Arc::clone(&budget.pool)),
            };
        }
        sleep(RESERVE_RETRY).await;
    }
}

/// How full the budget is.
pub fn pressure() -> Pressure {
    current().pressure()
}

/// Whether the current shard may read another request with spans. Queries never take its floor from it.
pub fn admits_ingest() -> bool {
    current().admits_ingest()
}

/// Bytes in use in the process. It reads a counter of each shard.
pub fn used() -> u64 {
    current().pool.used_for(&Kind::ALL)
}

/// The same for one purpose.
pub fn used_for(kind: Kind) -> u64 {
    current().pool.used_for(&[kind])
}

/// Bytes that may be in use in the process; `u64::MAX` when there is no limit.
pub fn limit() -> u64 {
    current().pool.limit
}

/// Counts the charges of queries that were refused for now. Caches give way when it grows.
pub fn query_refusals() -> u64 {
    current().pool.query_refusals.load(Relaxed)
}

/// Takes memory that is in use without being charged (what the allocator has not given back, what nobody counts) out of the limit;
/// replaces what was said before.
pub fn set_uncounted(bytes: u64) {
    current().pool.uncounted.store(bytes, Relaxed);
}
