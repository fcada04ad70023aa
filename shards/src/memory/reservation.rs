//! Reservations: the memory of block builds and backend jobs, which wait for it instead of failing.
//!
//! A reservation that does not fit for too long is *forced*: it is charged beyond its kind's threshold. Other work then gets only its
//! floors until there is room again. A process has at most one forced build, and forces a job only if no other job has a reservation.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use vivace_boxed::boxed;

use super::budget::{Budget, Pool};
use super::{Charge, Kind, OverBudget, Pressure, ShardBudgets, current, shard_budgets};
use crate::time::{Instant, sleep};

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A small job reserves at most one in so many bytes of the budget.
const SMALL_JOB_SHARE: u64 = 16;

/// The reservations of a process.
#[derive(Debug, Default)]
pub(super) struct Reservations {
    running_jobs: usize,
    /// Those of them that are not small.
    running_large_jobs: usize,
    /// A job has run out of patience. Only small jobs start before it, and only while it has to wait for a large one anyway.
    has_overdue_job: bool,
    has_forced_build: bool,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // The values are consistent between any two statements.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Pays for the charges that are made within a reservation.
#[derive(Debug)]
pub(super) struct ReservedAccount(Mutex<Balance>);

#[derive(Debug)]
struct Balance {
    reserved: u64,
    used: u64,
    /// The larger of the two, in the budget of the process.
    charge: Charge,
}

impl ReservedAccount {
    /// Takes from the reservation, and beyond it from what the process has free.
    pub(super) fn try_take(&self, bytes: u64) -> Result<(), OverBudget> {
        let balance = &mut *lock(&self.0);
        let used = balance.used.saturating_add(bytes);
        balance.charge.try_resize(used.max(balance.reserved))?;
        balance.used = used;
        Ok(())
    }

    pub(super) fn take(&self, bytes: u64) {
        self.update(|balance| balance.used = balance.used.saturating_add(bytes));
    }

    pub(super) fn give_back(&self, bytes: u64) {
        self.update(|balance| balance.used -= bytes);
    }

    fn update(&self, change: impl FnOnce(&mut Balance)) {
        let balance = &mut *lock(&self.0);
        change(balance);
        balance.charge.resize(balance.used.max(balance.reserved));
    }
}

/// The memory of background work that has to be done at some time.
#[must_use = "the bytes are given back as soon as the reservation is dropped"]
pub struct Reservation {
    /// It has a [`ReservedAccount`].
    budget: Arc<Budget>,
    kind: Kind,
    bytes: u64,
    is_forced: bool,
}

impl Reservation {
    fn new(budget: &Budget, charge: Charge, is_forced: bool) -> Self {
        let (kind, reserved) = (charge.kind(), charge.bytes());
        if is_forced {
            budget.pool.forced.fetch_add(reserved, Relaxed);
        }
        let balance = Balance {
            reserved,
            used: 0,
            charge,
        };
        let budget = budget.paid_by(ReservedAccount(Mutex::new(balance)));
        Self {
            budget,
            kind,
            bytes: reserved,
            is_forced,
        }
    }

    /// Runs `work` so that the reservation pays for what it charges as a query, a lookup or a job. Tasks that it spawns are not covered.
    pub async fn cover<T>(&self, work: impl Future<Output = T>) -> T {
        /// Ends the cover, also when `work` panics.
        struct Restore<'s>(&'s ShardBudgets, Option<Arc<Budget>>);
        impl Drop for Restore<'_> {
            fn drop(&mut self) {
                self.0.reserved.replace(self.1.take());
            }
        }
        let Some(shard) = shard_budgets() else {
            return work.await;
        };
        let mut work = pin!(work);
        poll_fn(|context| {
            let _restore = Restore(
                &shard,
                shard.reserved.replace(Some(Arc::clone(&self.budget))),
            );
            work.as_mut().poll(context)
        })
        .await
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(account) = &self.budget.account {
            account.update(|balance| balance.reserved = 0);
        }
        let pool = &self.budget.pool;
        if self.is_forced {
            pool.forced.fetch_sub(self.bytes, Relaxed);
        }
        let mut all = lock(&pool.reservations);
        match self.kind {
            Kind::Job => {
                all.running_jobs -= 1;
                all.running_large_jobs -= usize::from(is_large(pool, self.bytes));
            }
            _ => all.has_forced_build &= !self.is_forced,
        }
    }
}

/// Waits until `bytes` for building blocks fit. They are forced after `patience`, or at once if jobs have the memory.
#[boxed]
pub async fn reserve_for_build(bytes: u64, patience: Duration) -> Reservation {
    let (budget, began) = (current(), Instant::now());
    loop {
        let over = match budget.try_charge(bytes, Kind::Build) {
            Ok(charge) => return Reservation::new(&budget, charge, false),
            Err(over) => over,
        };
        let without_jobs = over.used.saturating_sub(budget.pool.used_for(&[Kind::Job]));
        if (without_jobs.saturating_add(bytes) <= over.limit || began.elapsed() >= patience)
            && !std::mem::replace(&mut lock(&budget.pool.reservations).has_forced_build, true)
        {
            return Reservation::new(&budget, budget.charge(bytes, Kind::Build), true);
        }
        sleep(RETRY_INTERVAL).await;
    }
}

fn is_large(pool: &Pool, bytes: u64) -> bool {
    bytes > pool.limit.load(Relaxed) / SMALL_JOB_SHARE
}

/// Marks the job that starts next.
struct OverdueJob<'p>(&'p Pool);

impl Drop for OverdueJob<'_> {
    fn drop(&mut self) {
        lock(&self.0.reservations).has_overdue_job = false;
    }
}

/// Waits until `bytes` for a job fit, below the ceiling of all jobs. After `patience` they are forced as soon as no other job runs.
#[boxed]
pub async fn reserve_for_job(bytes: u64, patience: Duration) -> Reservation {
    let (budget, began) = (current(), Instant::now());
    let mut overdue = None;
    let reservation = loop {
        if began.elapsed() >= patience
            && !std::mem::replace(&mut lock(&budget.pool.reservations).has_overdue_job, true)
        {
            overdue = Some(OverdueJob(&budget.pool));
        }
        if let Some(reservation) = try_start_job(&budget, bytes, overdue.is_some()) {
            break reservation;
        }
        sleep(RETRY_INTERVAL).await;
    };
    // The others get only their floors now, so their use shrinks before the job adds its own.
    let deadline = Instant::now() + patience;
    while reservation.is_forced && budget.pressure() == Pressure::Full && Instant::now() < deadline
    {
        sleep(RETRY_INTERVAL).await;
    }
    reservation
}

fn try_start_job(budget: &Arc<Budget>, bytes: u64, is_overdue: bool) -> Option<Reservation> {
    let pool = &*budget.pool;
    let mut all = lock(&pool.reservations);
    let is_alone = all.running_jobs == 0;
    let has_turn = is_overdue
        || !all.has_overdue_job
        || (!is_large(pool, bytes) && all.running_large_jobs > 0);
    // A process without floors does nothing but jobs.
    let has_room = is_alone
        || !pool.has_floors()
        || pool.used_for(&[Kind::Job]).saturating_add(bytes)
            <= pool.percent(Kind::Job.rule().ceiling);
    if !(has_turn && has_room) {
        return None;
    }
    let reservation = match budget.try_charge(bytes, Kind::Job) {
        Ok(charge) => Reservation::new(budget, charge, false),
        Err(_) if is_alone && is_overdue => {
            Reservation::new(budget, budget.charge(bytes, Kind::Job), true)
        }
        Err(_) => return None,
    };
    all.running_jobs += 1;
    all.running_large_jobs += usize::from(is_large(pool, reservation.bytes));
    Some(reservation)
}
