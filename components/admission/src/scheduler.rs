//! The policy behind the lock that all shards share, and what the operator sees of it.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use futures_util::task::AtomicWaker;
use vivace_shards::runtime::Cpus;
use vivace_shards::time::{Instant, sleep, unix_nanos};
use vivace_shards::{Class, busy_time, driver_name, memory, shard_count, spawn};

use crate::placement::{ShardLoads, job_shards};
use crate::policy::{
    Capacity, DataSource, Origin, Policy, QueryId, QueryState, QueueFull, TenantLimit,
};
use crate::{Aborted, Retry, Ticket};

/// Slots for each shard or querier: one job computes while the next is on its way; at most so many wait for the bucket.
const MIN_SLOTS_PER_WORKER: usize = 2;
const MAX_SLOTS_PER_WORKER: usize = 32;

/// Large results take one in so many bytes of the memory budget. The rest of the queries' share is for jobs.
const RESULT_PART: u64 = 4;

/// How often the number of slots is adjusted while queries wait.
const ADAPT_INTERVAL: Duration = Duration::from_millis(20);

/// A query, as the scheduler and the operator know it.
#[derive(Clone, Debug, Default)]
pub struct Description {
    pub origin: Origin,
    pub source: DataSource,
    pub tenants: Vec<TenantLimit>,
    pub principal: Arc<str>,
    pub operation: &'static str,
    pub text: Arc<str>,
    /// Unix nanoseconds.
    pub range: Option<RangeInclusive<u64>>,
}

/// A row of `/status/queries`.
#[derive(Clone, Debug)]
pub struct QueryStatus {
    pub id: u64,
    pub description: Description,
    pub state: QueryState,
    pub age: Duration,
    pub cpu_time: Duration,
    pub completed_jobs: u64,
    pub inspected_bytes: u64,
    pub memory_bytes: u64,
    pub restarts: u64,
}

/// What a query shares with other shards without the lock.
#[derive(Default)]
pub(crate) struct Entry {
    pub description: Description,
    pub waker: AtomicWaker,
    pub is_preempted: AtomicBool,
    pub aborted: OnceLock<Aborted>,
    pub cpu_nanos: AtomicU64,
    pub completed_jobs: AtomicU64,
    pub inspected_bytes: AtomicU64,
    pub memory_bytes: AtomicU64,
    pub restarts: AtomicU64,
}

impl Entry {
    pub fn abort(&self, reason: Aborted) {
        self.aborted.get_or_init(|| reason);
        self.waker.wake();
    }
}

/// Returns the present time as the policy takes it.
pub(crate) fn policy_time() -> Duration {
    Duration::from_nanos(Instant::now().as_nanos())
}

#[derive(Default)]
pub(crate) struct State {
    pub policy: Policy,
    pub entries: BTreeMap<QueryId, (Instant, Arc<Entry>)>,
    is_adapting: bool,
    /// When a job last succeeded behind which others may have waited for a CPU or for memory.
    last_contended_job: Option<Instant>,
}

/// The query scheduler. A process has one.
#[derive(Default)]
pub struct Scheduler {
    /// None: it follows from the shards and the memory budget, which are known only on a shard.
    capacity: Option<Capacity>,
    cpus: UsableCpus,
    state: OnceLock<Mutex<State>>,
    pub(crate) loads: ShardLoads,
    /// Numbers jobs and chunks.
    pub(crate) next_number: AtomicU64,
}

/// The CPUs of the process. They have to be counted before its shards are pinned.
struct UsableCpus(usize);

impl Default for UsableCpus {
    fn default() -> Self {
        Self(Cpus::of_process().usable())
    }
}

impl Scheduler {
    /// Returns how many jobs can compute at once. In the simulator, each shard has a CPU.
    fn parallelism(&self) -> usize {
        let cpus = if driver_name() == "sim" {
            usize::MAX
        } else {
            self.cpus.0.max(1)
        };
        job_shards(shard_count()).min(cpus)
    }

    fn process_capacity(&self) -> Capacity {
        let min_slots = MIN_SLOTS_PER_WORKER * self.parallelism();
        Capacity {
            min_slots,
            max_slots: MAX_SLOTS_PER_WORKER * job_shards(shard_count()),
            query_slots: MAX_SLOTS_PER_WORKER.max(min_slots),
            result_bytes: memory::limit() / RESULT_PART,
        }
    }

    pub fn with_capacity(capacity: Capacity) -> Self {
        Self {
            capacity: Some(capacity),
            ..Self::default()
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        let state = self.state.get_or_init(|| {
            // With the start's microsecond, an ID means no query of another process.
            let first_id = unix_nanos() / 1000;
            let capacity = self.capacity.unwrap_or_else(|| self.process_capacity());
            Mutex::new(State {
                policy: Policy::new(capacity, first_id),
                ..State::default()
            })
        });
        // A panic on a shard ends the process.
        state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state, and wakes the queries that this concerns.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.lock();
        let result = change(&mut state);
        Self::notify(state);
        result
    }

    fn notify(mut state: MutexGuard<'_, State>) {
        let mut notified = std::mem::take(&mut state.policy.notified);
        notified.dedup();
        let woken = Vec::from_iter(notified.into_iter().filter_map(|id| {
            let (_, entry) = state.entries.get(&id)?;
            entry
                .is_preempted
                .store(state.policy.is_preempted(id), SeqCst);
            Some(Arc::clone(entry))
        }));
        drop(state);
        woken.iter().for_each(|entry| entry.waker.wake());
    }

    /// Adds a query, unless one of its tenants has `max_waiting` queries waiting already.
    pub fn enter(
        self: &Arc<Self>,
        description: Description,
        max_waiting: usize,
    ) -> Result<Ticket, QueueFull> {
        let mut state = self.lock();
        let (origin, source) = (description.origin, description.source);
        let tenants = &description.tenants;
        let id = state.policy.enter(origin, source, tenants, max_waiting)?;
        let entry = Arc::new(Entry {
            description,
            ..Entry::default()
        });
        state
            .entries
            .insert(id, (Instant::now(), Arc::clone(&entry)));
        Ok(Ticket::new(Arc::clone(self), id, entry))
    }

    /// Runs one job of a peer or of a redaction when its turn has come, and again if `lacks_memory` and others have made room.
    pub async fn run_job<T, E>(
        self: &Arc<Self>,
        origin: Origin,
        source: DataSource,
        tenant: &Arc<str>,
        job: impl AsyncFn(&Ticket) -> Result<T, E>,
        lacks_memory: fn(&E) -> bool,
    ) -> Result<T, E> {
        let tenants = vec![TenantLimit {
            tenant: Arc::clone(tenant),
            max_concurrent_queries: 0,
        }];
        let description = Description {
            origin,
            source,
            tenants,
            ..Description::default()
        };
        // Whoever sends these jobs bounds their number.
        let ticket = self
            .enter(description, usize::MAX)
            .expect("a queue without a limit is never full");
        let classify = |error: &E| lacks_memory(error).then_some(Retry::ForMemory);
        ticket.run(async || job(&ticket).await, classify).await
    }

    /// Applies limits that may have changed since their tenants' last queries entered.
    pub fn set_limits(&self, limits: &[TenantLimit]) {
        self.change(|state| state.policy.set_limits(limits));
    }

    /// Says how many queriers run the jobs of this query frontend, whose own shards then tell nothing about the load.
    pub fn set_queriers(&self, queriers: usize) {
        self.lock().policy.capacity.max_slots =
            MAX_SLOTS_PER_WORKER * queriers.clamp(1, shard_count());
    }

    /// Adjusts the number of slots for as long as queries wait for one.
    pub(crate) fn keep_adapting(self: &Arc<Self>) {
        if std::mem::replace(&mut self.lock().is_adapting, true) {
            return;
        }
        let (scheduler, workers) = (Arc::clone(self), job_shards(shard_count()));
        let adapt = async move {
            let mut is_adapting = true;
            while is_adapting {
                let (began, busy) = (Instant::now(), busy_time(workers));
                sleep(ADAPT_INTERVAL).await;
                let available = began.elapsed() * scheduler.parallelism() as u32;
                let utilization = (busy_time(workers) - busy).div_duration_f64(available);
                is_adapting = scheduler.change(|state| {
                    state.policy.adapt(utilization);
                    state.is_adapting = state.policy.has_demand() || state.entries.len() > 1;
                    state.is_adapting
                });
            }
        };
        spawn(Class::Query, adapt).detach();
    }

    /// Notes that a job has succeeded. A quick one has not waited for a CPU, so it is no sign that others do.
    pub fn note_job_success(&self, source: DataSource, was_slow: bool) {
        let mut state = self.lock();
        if (was_slow && state.policy.is_contended()) || state.policy.has_waiting_chunks(source) {
            state.last_contended_job = Some(Instant::now());
        }
    }

    /// Returns until when a slow job may have been waiting for a CPU or for memory.
    pub fn last_contended_job(&self) -> Option<Instant> {
        self.lock().last_contended_job
    }

    /// Returns the queries of clients, oldest first.
    pub fn queries(&self) -> Vec<QueryStatus> {
        let state = self.lock();
        let entries = state.entries.iter();
        let of_clients =
            entries.filter(|(_, (_, entry))| entry.description.origin == Origin::Client);
        let rows = of_clients.map(|(id, (since, entry))| QueryStatus {
            id: *id,
            description: entry.description.clone(),
            state: state.policy.state(*id),
            age: since.elapsed(),
            cpu_time: Duration::from_nanos(entry.cpu_nanos.load(Relaxed)),
            completed_jobs: entry.completed_jobs.load(Relaxed),
            inspected_bytes: entry.inspected_bytes.load(Relaxed),
            memory_bytes: entry.memory_bytes.load(Relaxed),
            restarts: entry.restarts.load(Relaxed),
        });
        rows.collect()
    }

    /// Cancels a client's query. Returns None if there is no such query.
    pub fn cancel(&self, id: u64) -> Option<Description> {
        let (_, entry) = self.lock().entries.get(&id)?.clone();
        (entry.description.origin == Origin::Client).then(|| {
            entry.abort(Aborted::Canceled);
            entry.description.clone()
        })
    }
}
