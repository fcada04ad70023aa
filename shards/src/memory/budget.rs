//! The pool of a process, and what each shard has borrowed from it.
//!
//! A shard has borrowed what it uses, rounded up to whole grants. So the pool's counter changes only when a shard crosses the border of a
//! grant, and a shard sees the others' use too high by less than a grant each. The counters guard no other memory: relaxed order will do.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use super::{Kind, OverBudget, Pressure};

/// From here on, in percent of the limit, background work is refused and the pressure is [`Pressure::Shedding`].
const SHEDDING_PERCENT: u64 = 80;

/// Queries get memory up to here, in percent of the limit. The rest up to [`SHEDDING_PERCENT`] is the shards' floor for ingest.
const QUERY_PERCENT: u64 = 75;

/// A grant for each shard is at most this part of the limit, and so many bytes.
const GRANTS_PART: u64 = 64;
const MAX_GRANT_BYTES: u64 = 4 << 20;

/// The memory of one process, real or simulated.
#[derive(Debug)]
pub(crate) struct Pool {
    /// `u64::MAX` when there is none.
    pub(super) limit: u64,
    shards: u64,
    /// A power of two.
    grant: u64,
    /// Of the limit, what is in use without being charged.
    pub(super) uncounted: AtomicU64,
    borrowed: AtomicU64,
    pub(super) query_refusals: AtomicU64,
    pub(super) has_forced: AtomicBool,
    budgets: Mutex<Vec<Weak<Budget>>>,
}

impl Pool {
    /// `limit` 0 means none.
    pub(crate) fn new(limit: u64, shards: usize) -> Arc<Self> {
        let limit = if limit == 0 { u64::MAX } else { limit };
        let shards = shards.max(1) as u64;
        let pool = Arc::new(Self {
            limit,
            shards,
            grant: 1
                << (limit / GRANTS_PART / shards)
                    .clamp(1, MAX_GRANT_BYTES)
                    .ilog2(),
            uncounted: AtomicU64::new(0),
            borrowed: AtomicU64::new(0),
            query_refusals: AtomicU64::new(0),
            has_forced: AtomicBool::new(false),
            budgets: Mutex::default(),
        });
        super::collector::export(&pool);
        pool
    }

    /// For one of its shards.
    pub(super) fn budget(self: &Arc<Self>) -> Arc<Budget> {
        let budget = Arc::new(Budget {
            pool: Arc::clone(self),
            used: AtomicU64::new(0),
            by_kind: Default::default(),
        });
        let mut all = self.budgets.lock().unwrap_or_else(PoisonError::into_inner);
        all.push(Arc::downgrade(&budget));
        budget
    }

    pub(super) fn used_for(&self, kinds: &[Kind]) -> u64 {
        let all = self.budgets.lock().unwrap_or_else(PoisonError::into_inner);
        let of = |budget: Arc<Budget>| kinds.iter().map(|kind| budget.used_for(*kind)).sum::<u64>();
        all.iter().filter_map(Weak::upgrade).map(of).sum()
    }

    /// A percentage of what is left of the limit for charges.
    fn percent(&self, percent: u64) -> u64 {
        if self.limit == u64::MAX {
            return u64::MAX;
        }
        let limit = self.limit.saturating_sub(self.uncounted.load(Relaxed));
        limit / 100 * percent + limit % 100 * percent / 100
    }

    /// What a shard has borrowed while it uses so many bytes.
    fn granted(&self, used: u64) -> u64 {
        used.saturating_add(self.grant - 1) & !(self.grant - 1)
    }
}

/// What one shard uses. Shared by the shard and by every charge on it, and aligned to share no cache line with another shard's.
#[derive(Debug)]
#[repr(align(128))]
pub(super) struct Budget {
    pub(super) pool: Arc<Pool>,
    used: AtomicU64,
    by_kind: [AtomicU64; Kind::ALL.len()],
}

impl Budget {
    pub(super) fn try_charge(
        self: &Arc<Self>,
        bytes: u64,
        kind: Kind,
    ) -> Result<Charge, OverBudget> {
        self.take(0, bytes, kind)?;
        Ok(Charge {
            budget: Arc::clone(self),
            bytes,
            kind,
        })
    }

    pub(super) fn charge(self: &Arc<Self>, bytes: u64, kind: Kind) -> Charge {
        let bytes = self.add_within(bytes, kind, u64::MAX).map_or(0, |()| bytes);
        Charge {
            budget: Arc::clone(self),
            bytes,
            kind,
        }
    }

    fn used_for(&self, kind: Kind) -> u64 {
        self.by_kind[kind as usize].load(Relaxed)
    }

    /// What the process uses, as far as this shard can tell.
    fn in_use(&self) -> u64 {
        let used = self.used.load(Relaxed);
        let spare = self.pool.granted(used) - used;
        self.pool.borrowed.load(Relaxed).saturating_sub(spare)
    }

    pub(super) fn pressure(&self) -> Pressure {
        match self.in_use() {
            used if used >= self.pool.percent(100) => Pressure::Full,
            used if used > self.pool.percent(SHEDDING_PERCENT) => Pressure::Shedding,
            _ => Pressure::Normal,
        }
    }

    pub(super) fn admits_ingest(&self) -> bool {
        let pool = &self.pool;
        match self.pressure() {
            Pressure::Normal => true,
            Pressure::Full => false,
            // Queries were within their part when they began, and live data or a build has grown since.
            Pressure::Shedding => {
                let floor = pool.percent(SHEDDING_PERCENT - QUERY_PERCENT) / pool.shards;
                let others = self.in_use().saturating_sub(pool.used_for(&[Kind::Query]));
                self.used_for(Kind::Ingest) < floor && others <= pool.percent(SHEDDING_PERCENT)
            }
        }
    }

    /// Takes `bytes` for a charge that has `held` already.
    fn take(&self, held: u64, bytes: u64, kind: Kind) -> Result<(), OverBudget> {
        let limit = self.pool.percent(match kind {
            Kind::Background => SHEDDING_PERCENT,
            Kind::Query | Kind::Cache => QUERY_PERCENT,
            Kind::Ingest | Kind::LiveData => 100,
        });
        self.add_within(bytes, kind, limit).map_err(|used| {
            // An eighth stands for what even an idle process uses.
            let is_permanent = kind == Kind::Query && held.saturating_add(bytes) > limit / 8 * 7;
            if kind == Kind::Query && !is_permanent {
                self.pool.query_refusals.fetch_add(1, Relaxed);
            }
            OverBudget {
                used,
                limit,
                is_permanent,
            }
        })
    }

    /// The pool counts a grant before the shard does, and after the shard has given it back, so its counter is never too low.
    /// The error is what is in use.
    fn add_within(&self, bytes: u64, kind: Kind, ceiling: u64) -> Result<(), u64> {
        let pool = &*self.pool;
        loop {
            let used = self.used.load(Relaxed);
            let in_use = |borrowed: u64| borrowed.saturating_sub(pool.granted(used) - used);
            let fits = |borrowed: u64| {
                let after = in_use(borrowed).checked_add(bytes);
                after.is_some_and(|after| after <= ceiling.min(u64::MAX / 2))
            };
            let after = used.saturating_add(bytes);
            let more = pool.granted(after) - pool.granted(used);
            match more {
                0 => Some(pool.borrowed.load(Relaxed))
                    .filter(|all| !fits(*all))
                    .map_or(Ok(0), Err),
                _ => (pool.borrowed)
                    .fetch_update(Relaxed, Relaxed, |all| fits(all).then(|| all + more)),
            }
            .map_err(in_use)?;
            if self
                .used
                .compare_exchange(used, after, Relaxed, Relaxed)
                .is_ok()
            {
                self.by_kind[kind as usize].fetch_add(bytes, Relaxed);
                return Ok(());
            }
            // Another thread has dropped a charge of this shard meanwhile.
            pool.borrowed.fetch_sub(more, Relaxed);
        }
    }

    fn give_back(&self, bytes: u64, kind: Kind) {
        self.by_kind[kind as usize].fetch_sub(bytes, Relaxed);
        let before = self.used.fetch_sub(bytes, Relaxed);
        let spare = self.pool.granted(before) - self.pool.granted(before - bytes);
        if spare > 0 {
            self.pool.borrowed.fetch_sub(spare, Relaxed);
        }
    }
}

/// Memory that is accounted for. Dropping it gives the bytes back, on any thread.
#[derive(Debug)]
#[must_use = "the bytes are given back as soon as the charge is dropped"]
pub struct Charge {
    budget: Arc<Budget>,
    bytes: u64,
    kind: Kind,
}

impl Charge {
    /// How much it holds.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// What it is held for.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Takes more; on refusal it holds what it held.
    pub fn try_grow(&mut self, more: u64) -> Result<(), OverBudget> {
        self.budget.take(self.bytes, more, self.kind)?;
        self.bytes += more;
        Ok(())
    }

    /// Holds so many bytes from now on, more or fewer; on refusal it holds what it held.
    pub fn try_resize(&mut self, bytes: u64) -> Result<(), OverBudget> {
        match bytes.checked_sub(self.bytes) {
            // Nothing more is no refusal, however full the budget is.
            Some(0) => Ok(()),
            Some(more) => self.try_grow(more),
            None => {
                self.shrink_to(bytes);
                Ok(())
            }
        }
    }

    /// Gives back all but `bytes`; does nothing if it holds less.
    pub fn shrink_to(&mut self, bytes: u64) {
        let back = self.bytes.saturating_sub(bytes);
        self.budget.give_back(back, self.kind);
        self.bytes -= back;
    }

    /// Moves `bytes` (at most what is held) into a charge of their own.
    pub fn split(&mut self, bytes: u64) -> Charge {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        Charge {
            budget: Arc::clone(&self.budget),
            bytes,
            kind: self.kind,
        }
    }

    /// Keeps the bytes for another purpose. This is never refused: the memory is in use already.
    pub fn into_kind(mut self, kind: Kind) -> Charge {
        self.budget.by_kind[self.kind as usize].fetch_sub(self.bytes, Relaxed);
        self.budget.by_kind[kind as usize].fetch_add(self.bytes, Relaxed);
        self.kind = kind;
        self
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.budget.give_back(self.bytes, self.kind);
    }
}
