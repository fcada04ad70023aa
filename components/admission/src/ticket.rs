//! A query's side of the scheduler.

use std::cell::Cell;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::{Arc, LazyLock};
use std::task::Poll;
use std::time::Duration;

use prometheus::IntCounter;
use vivace_shards::memory::{Charge, OverBudget};
use vivace_shards::metrics::counter;
use vivace_shards::time::thread_cpu_time;

use crate::Retry;
use crate::cpu::count_cpu_time;
use crate::policy::{Policy, QueryId};
use crate::scheduler::{Entry, Scheduler, policy_time};

/// The work that a job counts for beyond its CPU time, since it has held a slot.
const JOB_WORK: Duration = Duration::from_micros(250);

/// Less memory is not worth a claim.
const MIN_CLAIM_BYTES: u64 = 64 << 10;

static RESTARTS: LazyLock<IntCounter> = LazyLock::new(|| {
    counter(
        "vivace_query_restarts_total",
        "Times that a query gave its memory to others and started again.",
    )
});

/// Why the scheduler has ended a query.
#[derive(Clone, Copy, Debug)]
pub enum Aborted {
    /// By an operator.
    Canceled,
    /// It was queued behind jobs that have waited for the bucket in vain.
    BucketFailing,
}

/// A query's place in the scheduler, until the last clone is dropped. All clones must be used in one task.
#[derive(Clone)]
pub struct Ticket(Rc<Inner>);

struct Inner {
    scheduler: Arc<Scheduler>,
    id: QueryId,
    entry: Arc<Entry>,
    /// The jobs that wait for a slot, as the policy knows it. None: it has to be told in any case.
    demand: Cell<Option<usize>>,
    claimed_bytes: Cell<u64>,
    /// CPU time of the query's own task; CPU time that the policy has not been told.
    own_time: Cell<Duration>,
    unreported_time: Cell<Duration>,
}

/// Lets one job run, until it is dropped.
#[must_use = "the slot is released as soon as this is dropped"]
pub struct JobSlot(Ticket);

impl Ticket {
    pub(crate) fn new(scheduler: Arc<Scheduler>, id: QueryId, entry: Arc<Entry>) -> Self {
        LazyLock::force(&RESTARTS);
        Self(Rc::new(Inner {
            scheduler,
            id,
            entry,
            demand: Cell::default(),
            claimed_bytes: Cell::default(),
            own_time: Cell::default(),
            unreported_time: Cell::default(),
        }))
    }

    pub(crate) fn policy<T>(&self, call: impl FnOnce(&mut Policy, QueryId) -> T) -> T {
        self.0
            .scheduler
            .change(|state| call(&mut state.policy, self.0.id))
    }

    /// Runs `work` until the query is aborted, and counts its CPU time.
    pub async fn unless_aborted<T>(&self, work: impl Future<Output = T>) -> Result<T, Aborted> {
        let mut work = pin!(work);
        let timed = poll_fn(|context| {
            let began = thread_cpu_time();
            let poll = work.as_mut().poll(context);
            let time = thread_cpu_time().saturating_sub(began);
            self.0.own_time.update(|sum| sum + time);
            self.add_cpu_time(time);
            poll
        });
        self.until(|entry| entry.aborted.get().copied(), timed)
            .await
    }

    async fn until<T, R>(
        &self,
        stop: impl Fn(&Entry) -> Option<R>,
        work: impl Future<Output = T>,
    ) -> Result<T, R> {
        let mut work = pin!(work);
        poll_fn(|context| {
            self.0.entry.waker.register(context.waker());
            match stop(&self.0.entry) {
                Some(reason) => Poll::Ready(Err(reason)),
                None => work.as_mut().poll(context).map(Ok),
            }
        })
        .await
    }

    /// [`Ticket::retry`] once the query's turn has come. If other queries need its memory, the attempt is dropped and queued again.
    pub async fn run<T, E>(
        &self,
        attempt: impl AsyncFn() -> Result<T, E>,
        mut classify: impl FnMut(&E) -> Option<Retry>,
    ) -> Result<T, E> {
        let entry = &self.0.entry;
        let preemption = |entry: &Entry| entry.is_preempted.load(SeqCst).then_some(());
        loop {
            self.begin().await;
            let attempts = pin!(self.retry(&attempt, &mut classify));
            if let Ok(result) = self.until(preemption, attempts).await {
                return result;
            }
            entry.memory_bytes.store(0, Relaxed);
            entry.restarts.fetch_add(1, Relaxed);
            RESTARTS.inc();
        }
    }

    async fn begin(&self) {
        let has_begun = self.policy(|policy, id| {
            policy.ask_to_begin(id);
            self.0.entry.is_preempted.store(false, SeqCst);
            policy.try_begin(id)
        });
        self.0.demand.set(Some(0));
        if !has_begun {
            self.0.scheduler.keep_adapting();
            let turn = |_: &Entry| self.policy(Policy::try_begin).then_some(());
            let _ = self.until(turn, pending::<()>()).await;
        }
    }

    /// Says how many jobs are ready, and returns slots for those that may start. Within [`Ticket::run`], the task is woken when
    /// there are more.
    pub fn start_jobs(&self, ready: usize) -> Vec<JobSlot> {
        if ready == 0 && self.0.demand.get() == Some(0) {
            return Vec::new();
        }
        let started = self.policy(|policy, id| {
            policy.add_work(id, self.0.unreported_time.take());
            policy.start_jobs(id, ready)
        });
        self.0.demand.set(Some(ready - started));
        if started < ready {
            self.0.scheduler.keep_adapting();
        }
        (0..started).map(|_| JobSlot(self.clone())).collect()
    }

    /// Counts CPU time for the query and its tenants.
    pub fn add_cpu_time(&self, time: Duration) {
        self.0.unreported_time.update(|sum| sum + time);
        let nanos = time.as_nanos() as u64;
        self.0.entry.cpu_nanos.fetch_add(nanos, Relaxed);
    }

    /// Returns the CPU time of the query and of its completed jobs.
    pub fn cpu_time(&self) -> Duration {
        Duration::from_nanos(self.0.entry.cpu_nanos.load(Relaxed))
    }

    /// Gives up the slots that no job uses, until the next [`Ticket::start_jobs`].
    pub fn wait_for_client(&self) {
        self.0.demand.set(None);
        self.policy(Policy::wait_for_client);
    }

    /// Says that the query waits for something outside the scheduler. From now on all other queries get memory first.
    pub fn set_stalled(&self) {
        self.policy(Policy::set_stalled);
    }

    /// Resizes a charge for results, while the query's other results take `other_bytes`. It waits while other queries make room,
    /// and never returns if this one has to.
    pub async fn resize(
        &self,
        charge: &mut Charge,
        bytes: u64,
        other_bytes: u64,
    ) -> Result<(), OverBudget> {
        let (entry, total) = (&self.0.entry, bytes.saturating_add(other_bytes));
        let attempt = async || {
            let resized = charge.try_resize(bytes).map_err(|over| OverBudget {
                is_permanent: over.is_permanent || total > over.limit,
                ..over
            });
            if resized.is_err_and(|over| over.is_permanent) {
                return resized;
            }
            if total > self.0.claimed_bytes.get().max(MIN_CLAIM_BYTES) {
                // With some room to grow, so that few jobs change the claim.
                let claimed = total.saturating_add(total / 4);
                self.0.claimed_bytes.set(claimed);
                self.policy(|policy, id| policy.claim(id, claimed));
                if entry.is_preempted.load(SeqCst) {
                    pending::<()>().await;
                }
            }
            let held = charge.bytes() + other_bytes;
            entry.memory_bytes.store(held, Relaxed);
            resized
        };
        let classify = |over: &OverBudget| over.is_retryable().then_some(Retry::ForMemory);
        self.retry(attempt, classify).await
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        self.0.entry.memory_bytes.load(Relaxed)
    }

    /// Says that the query has `waited` for the bucket in vain. If no job has succeeded in the second half of that time, the
    /// queries behind it fail too. Call it before the slot is released.
    pub fn report_bucket_failure(&self, waited: Duration) {
        let since = policy_time().saturating_sub(waited / 2);
        let state = self.0.scheduler.lock();
        for id in state.policy.queued_behind_failure(self.0.id, since) {
            state.entries[&id].1.abort(Aborted::BucketFailing);
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.scheduler.change(|state| {
            state.policy.add_work(self.id, self.unreported_time.take());
            state.policy.leave(self.id);
            state.entries.remove(&self.id);
        });
        for limit in &self.entry.description.tenants {
            count_cpu_time(&limit.tenant, self.own_time.get());
        }
    }
}

impl JobSlot {
    /// Releases the slot of a job that has succeeded.
    pub fn complete(self, cpu_time: Duration, inspected_bytes: u64, has_read_blocks: bool) {
        let Self(ticket) = &self;
        let entry = &ticket.0.entry;
        ticket.add_cpu_time(cpu_time);
        entry.completed_jobs.fetch_add(1, Relaxed);
        entry.inspected_bytes.fetch_add(inspected_bytes, Relaxed);
        if has_read_blocks {
            ticket.policy(|policy, id| policy.block_job_succeeded(id, policy_time()));
        }
    }
}

impl Drop for JobSlot {
    fn drop(&mut self) {
        let Self(ticket) = self;
        ticket.policy(|policy, id| policy.end_job(id, JOB_WORK + ticket.0.unreported_time.take()));
    }
}
