//! A query's side of the scheduler.

use std::cell::Cell;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::{Arc, LazyLock};
use std::task::Poll;
use std::time::Duration;

use prometheus::IntCounter;
use vivace_limits::Backoff;
use vivace_shards::memory::{self, Charge, Kind, OverBudget};
use vivace_shards::metrics::counter;
use vivace_shards::time::{Instant, sleep};

use crate::cpu::count_cpu_time;
use crate::policy::{Policy, QueryId};
use crate::scheduler::{Entry, Scheduler};

/// The work that a job counts for beyond its CPU time, since it has held a slot.
const JOB_WORK: Duration = Duration::from_micros(250);

/// Less memory is not worth a claim.
const MIN_CLAIM_BYTES: u64 = 64 << 10;

/// After a refused charge: the first and the longest pause; the retries before other queries have to make room; the retries that
/// are made in any case; and for how long further ones are.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(500));
const RETRIES_BEFORE_EXCLUSIVE: u32 = 2;
const MIN_RETRIES: u32 = 6;
const MEMORY_PATIENCE: Duration = Duration::from_secs(30);

/// The same while queries hold more than one in so many bytes of the budget: by then, those are responses on their way to slow clients.
const DOWNLOAD_PATIENCE: Duration = Duration::from_secs(300);
const DOWNLOAD_PART: u64 = 8;

/// After this time the others have made room, and keeping them waiting frees no more.
const EXCLUSIVE_WAIT: Duration = Duration::from_secs(2);

static RESTARTS: LazyLock<IntCounter> = LazyLock::new(|| {
    counter(
        "vivace_query_restarts_total",
        "Times that a query gave its memory to others and started again.",
    )
});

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
    /// CPU time of the query's own task, and the part of it that the policy has not been told.
    own_time: Cell<Duration>,
    unreported_time: Cell<Duration>,
    has_given_up: Cell<bool>,
}

/// Lets one job run, until it is dropped.
#[must_use = "the slot is released as soon as this is dropped"]
pub struct JobSlot {
    ticket: Ticket,
    /// None: the job has not succeeded.
    cpu_time: Option<Duration>,
}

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
            has_given_up: Cell::default(),
        }))
    }

    fn policy<T>(&self, call: impl FnOnce(&mut Policy, QueryId) -> T) -> T {
        self.0
            .scheduler
            .change(|state| call(&mut state.policy, self.0.id))
    }

    /// Runs `work` until the operator cancels the query, and counts its CPU time. None: it was canceled.
    pub async fn unless_canceled<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(work);
        let timed = poll_fn(|context| {
            let began = Instant::now();
            let poll = work.as_mut().poll(context);
            let time = began.elapsed();
            self.0.own_time.update(|sum| sum + time);
            self.add_cpu_time(time);
            poll
        });
        self.until(&self.0.entry.is_canceled, timed).await
    }

    async fn until<T>(&self, flag: &AtomicBool, work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(work);
        poll_fn(|context| {
            self.0.entry.waker.register(context.waker());
            match flag.load(SeqCst) {
                true => Poll::Ready(None),
                false => work.as_mut().poll(context).map(Some),
            }
        })
        .await
    }

    /// Runs `attempt` when the query's turn has come. It is dropped and run again if other queries need its memory, and run again
    /// if it `lacks_memory` that others may have had.
    pub async fn run<T, E>(
        &self,
        attempt: impl AsyncFn() -> Result<T, E>,
        lacks_memory: fn(&E) -> bool,
    ) -> Result<T, E> {
        let (entry, mut retry) = (&self.0.entry, MemoryRetry::default());
        loop {
            self.begin().await;
            let attempts = pin!(async {
                loop {
                    let result = attempt().await;
                    if !(result.as_ref().is_err_and(lacks_memory) && retry.wait(self).await) {
                        return result;
                    }
                }
            });
            if let Some(result) = self.until(&entry.is_preempted, attempts).await {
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
            poll_fn(|context| {
                self.0.entry.waker.register(context.waker());
                match self.policy(Policy::try_begin) {
                    true => Poll::Ready(()),
                    false => Poll::Pending,
                }
            })
            .await;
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
        (0..started)
            .map(|_| JobSlot {
                ticket: self.clone(),
                cpu_time: None,
            })
            .collect()
    }

    /// Counts CPU time for the query and its tenants.
    pub fn add_cpu_time(&self, time: Duration) {
        self.0.unreported_time.update(|sum| sum + time);
        self.0
            .entry
            .cpu_nanos
            .fetch_add(time.as_nanos() as u64, Relaxed);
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
        let (total, mut retry) = (bytes.saturating_add(other_bytes), MemoryRetry::default());
        loop {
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
                self.stop_if_preempted().await;
            }
            self.0
                .entry
                .memory_bytes
                .store(charge.bytes() + other_bytes, Relaxed);
            if resized.is_ok() || !retry.wait(self).await {
                return resized;
            }
        }
    }

    async fn stop_if_preempted(&self) {
        if self.0.entry.is_preempted.load(SeqCst) {
            pending::<()>().await;
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.scheduler.change(|state| {
            state.policy.add_work(self.id, self.unreported_time.take());
            state.policy.leave(self.id);
            state.entries.remove(&self.id);
            if self.claimed_bytes.get() == u64::MAX {
                state.is_out_of_memory = self.has_given_up.get();
            }
            state.is_out_of_memory &= !state.entries.is_empty();
        });
        for limit in &self.entry.description.tenants {
            count_cpu_time(&limit.tenant, self.own_time.get());
        }
    }
}

impl JobSlot {
    /// Releases the slot of a job that has succeeded.
    pub fn complete(mut self, cpu_time: Duration, inspected_bytes: u64) {
        let entry = &self.ticket.0.entry;
        entry
            .cpu_nanos
            .fetch_add(cpu_time.as_nanos() as u64, Relaxed);
        entry.completed_jobs.fetch_add(1, Relaxed);
        entry.inspected_bytes.fetch_add(inspected_bytes, Relaxed);
        self.cpu_time = Some(cpu_time);
    }
}

impl Drop for JobSlot {
    fn drop(&mut self) {
        let Inner { scheduler, id, .. } = &*self.ticket.0;
        scheduler.change(|state| {
            if self.cpu_time.is_some()
                && (state.policy.is_contended() || scheduler.chunks.has_waiting())
            {
                state.last_contended_job = Some(Instant::now());
            }
            state
                .policy
                .end_job(*id, JOB_WORK + self.cpu_time.unwrap_or_default());
        });
    }
}

/// The retries of one operation that was refused memory.
pub struct MemoryRetry {
    backoff: Backoff,
    retries: u32,
    /// When the other queries began to make room.
    exclusive_since: Option<Instant>,
}

impl Default for MemoryRetry {
    fn default() -> Self {
        Self {
            backoff: Backoff::new(RETRY_PAUSES.0, RETRY_PAUSES.1),
            retries: 0,
            exclusive_since: None,
        }
    }
}

impl MemoryRetry {
    /// Waits until another try is worth it. False: the query would fail without the others too.
    pub async fn wait(&mut self, ticket: &Ticket) -> bool {
        let inner = &*ticket.0;
        let (had_company, is_out_of_memory) = {
            let state = inner.scheduler.lock();
            (state.policy.had_company(inner.id), state.is_out_of_memory)
        };
        let of_others =
            memory::used_for(&[Kind::Query]).saturating_sub(inner.entry.memory_bytes.load(Relaxed));
        let has_downloads = of_others > memory::limit() / DOWNLOAD_PART;
        let waited = self
            .exclusive_since
            .map_or(Duration::ZERO, |since| since.elapsed());
        let is_late = waited
            >= if has_downloads {
                DOWNLOAD_PATIENCE
            } else {
                MEMORY_PATIENCE
            };
        if self.retries >= MIN_RETRIES && (is_late || is_out_of_memory) {
            inner.has_given_up.set(true);
        }
        if !had_company || inner.has_given_up.get() {
            return false;
        }
        self.retries += 1;
        if self.retries > RETRIES_BEFORE_EXCLUSIVE {
            inner.claimed_bytes.set(u64::MAX);
            ticket.policy(Policy::claim_exclusive);
            if has_downloads && waited >= EXCLUSIVE_WAIT {
                ticket.set_stalled();
            }
            ticket.stop_if_preempted().await;
            self.exclusive_since.get_or_insert_with(Instant::now);
        }
        sleep(self.backoff.next_delay()).await;
        true
    }
}
