//! The scheduling policy, as a state machine without clocks, locks or I/O.
//!
//! A query needs a **slot** to begin, and one for each running job. `slots.rs` hands them out, `memory.rs` decides which queries
//! may hold results, `chunks.rs` which jobs may decode, and `deadline.rs` when a wait ends in an error.

mod chunks;
mod deadline;
mod memory;
mod slots;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub(crate) use self::chunks::ChunkPosition;
pub(crate) use self::deadline::{MemoryHolders, OPEN_CHUNKS_BY_RETRY};
use self::slots::{LANES, Lane, LaneQueue};

/// Counts up, so a lower one is older.
pub(crate) type QueryId = u64;

/// A tenant that had no query starts this much work ahead of the others.
const IDLE_CREDIT: Duration = Duration::from_secs(1);

/// What a process has for queries.
#[derive(Clone, Copy, Debug, Default)]
pub struct Capacity {
    /// The slots that keep the CPUs busy if no job waits for the bucket.
    pub min_slots: usize,
    pub max_slots: usize,
    /// The most slots of one query. An idle process starts with as many.
    pub query_slots: usize,
    /// For the results of all queries together. The first in line may exceed it.
    pub result_bytes: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    #[default]
    Client,
    /// One job of a query that a query frontend has admitted.
    Peer,
    /// One job of a redaction's search.
    Maintenance,
}

/// What a query or a chunk reads. Each source has its own slots and chunks, so live data never waits for the bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DataSource {
    /// A query may read live data too.
    #[default]
    Blocks,
    LiveData,
}

impl DataSource {
    pub(crate) const ALL: [Self; 2] = [Self::Blocks, Self::LiveData];
}

#[derive(Clone, Debug)]
pub struct TenantLimit {
    pub tenant: Arc<str>,
    /// 0: no limit.
    pub max_concurrent_queries: usize,
}

/// A tenant has as many waiting queries as it may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueFull;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryState {
    Running,
    Queued,
    /// At its tenant's limit of concurrent queries.
    Limited,
    WaitingForMemory,
    WaitingForClient,
    WaitingForEqualQuery,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// It has not asked to begin.
    #[default]
    Entered,
    Limited,
    /// It holds nothing, and waits for the slot that it begins with.
    Queued,
    Begun,
    /// It has to drop what it holds, and begin again.
    Preempted,
}

#[derive(Default)]
struct Query {
    tenants: Vec<Arc<str>>,
    origin: Origin,
    source: DataSource,
    phase: Phase,
    /// Jobs that it is ready to start.
    demand: usize,
    /// Each with the tenant and lane that it counts for.
    slots: Vec<(Arc<str>, Lane)>,
    running_jobs: usize,
    /// The tenant in whose lanes it waits.
    queued_under: Option<Arc<str>>,
    work: Duration,
    is_waiting_for_client: bool,
    /// Another query was in the process at some time of its life.
    had_company: bool,
    claim: memory::Claim,
    /// Since when it has lacked memory although the others had to make room. Its deadline counts from then.
    exclusive_since: Option<Duration>,
    has_given_up: bool,
}

#[derive(Default)]
struct Tenant {
    queries: usize,
    /// Queries of clients that have no slot.
    waiting: isize,
    /// Queries of clients that have passed `max_concurrent`.
    admitted: isize,
    max_concurrent: usize,
    work: Duration,
    /// By source.
    lanes: [[LaneQueue; LANES]; 2],
    /// When a job on its blocks last succeeded.
    last_block_job: Option<Duration>,
    next_memory_turn: u64,
}

#[derive(Default)]
pub(crate) struct Policy {
    pub capacity: Capacity,
    /// The slots of each source that are handed out before tenants and lanes get only their minimum shares.
    width: usize,
    /// By source.
    used_slots: [usize; 2],
    chunks: [chunks::ChunkQueue; 2],
    chunk_limits: Vec<(QueryId, usize)>,
    /// Counts the chunks that were opened beside another.
    pub chunk_overlaps: u64,
    /// A query has reached its deadline, so the next ones do not wait as long.
    is_out_of_memory: bool,
    next_id: QueryId,
    queries: BTreeMap<QueryId, Query>,
    tenants: BTreeMap<Arc<str>, Tenant>,
    limited: BTreeSet<QueryId>,
    claims: memory::Claims,
    /// Queries that have got a slot or were preempted. The caller drains it.
    pub notified: Vec<QueryId>,
}

/// Returns a query that has not left, or one of its tenants.
fn known<'m, K: Ord, V>(map: &'m mut BTreeMap<K, V>, key: &K) -> &'m mut V {
    map.get_mut(key).expect("the query has not left")
}

impl Query {
    /// Adds it to its tenants' counters, or with -1 removes it.
    fn count(&self, tenants: &mut BTreeMap<Arc<str>, Tenant>, sign: isize) {
        let is_admitted = !(matches!(self.phase, Phase::Entered | Phase::Limited)
            || (self.claim.is_stalled && self.is_waiting_for_client));
        if self.origin == Origin::Client {
            for name in &self.tenants {
                let tenant = known(tenants, name);
                tenant.waiting += sign * isize::from(self.slots.is_empty());
                tenant.admitted += sign * isize::from(is_admitted);
                assert!(tenant.waiting >= 0 && tenant.admitted >= 0);
            }
        }
    }
}

impl Policy {
    pub fn new(capacity: Capacity, first_id: QueryId) -> Self {
        Self {
            capacity,
            width: capacity.query_slots,
            next_id: first_id,
            ..Self::default()
        }
    }

    /// Adds a query, unless one of its tenants has `max_waiting` queries without a slot.
    pub fn enter(
        &mut self,
        origin: Origin,
        source: DataSource,
        limits: &[TenantLimit],
        max_waiting: usize,
    ) -> Result<QueryId, QueueFull> {
        let tenants = Vec::from_iter(limits.iter().map(|limit| Arc::clone(&limit.tenant)));
        let waiting = |name| self.tenants.get(name).map_or(0, |one| one.waiting as usize);
        if tenants.iter().any(|name| waiting(name) >= max_waiting) {
            return Err(QueueFull);
        }
        // A tenant that takes less than its share must not save up more than the credit.
        let busy = self.tenants.values().filter(|tenant| tenant.has_demand());
        let level = busy.map(|tenant| tenant.work).min();
        let level = level.or_else(|| self.tenants.values().map(|tenant| tenant.work).max());
        let least_work = level.map_or(IDLE_CREDIT, |work| work.saturating_sub(IDLE_CREDIT));
        let (id, mut turn) = (self.next_id, self.current_memory_turn());
        self.next_id += 1;
        for limit in limits {
            let tenant = self.tenants.entry(Arc::clone(&limit.tenant)).or_default();
            tenant.queries += 1;
            tenant.work = tenant.work.max(least_work);
            if origin == Origin::Client {
                tenant.max_concurrent = limit.max_concurrent_queries;
                turn = turn.max(tenant.next_memory_turn);
                tenant.next_memory_turn = turn + 1;
            }
        }
        match self.queries.values_mut().next() {
            Some(oldest) => oldest.had_company = true,
            None => self.width = self.width.max(self.capacity.query_slots),
        }
        let query = Query {
            tenants,
            origin,
            source,
            had_company: !self.queries.is_empty(),
            claim: memory::Claim::new(turn),
            ..Query::default()
        };
        query.count(&mut self.tenants, 1);
        self.queries.insert(id, query);
        Ok(id)
    }

    /// Asks for the slot that a query begins with, for the first time or after it has dropped all that it held.
    pub fn ask_to_begin(&mut self, id: QueryId) {
        self.update(id, |query| {
            query.is_waiting_for_client = false;
            query.demand = 1;
            // The time for which it was preempted does not count.
            query.exclusive_since.take_if(|_| !query.claim.is_stalled);
            query.phase = match (query.phase, query.origin) {
                (Phase::Entered, Origin::Client) => Phase::Limited,
                _ => Phase::Queued,
            };
        });
        if self.queries[&id].phase == Phase::Limited {
            self.limited.insert(id);
            self.admit_limited();
        }
        self.dispatch();
    }

    /// Returns whether it has that slot. It keeps it while it plans its jobs.
    pub fn try_begin(&mut self, id: QueryId) -> bool {
        self.update(id, |query| {
            if !query.slots.is_empty() {
                (query.phase, query.demand) = (Phase::Begun, 0);
            }
        });
        self.queries[&id].phase == Phase::Begun
    }

    /// Says how many jobs a query is ready to start. Returns how many of them it starts now.
    pub fn start_jobs(&mut self, id: QueryId, ready: usize) -> usize {
        if ready > 0 && self.queries[&id].demand == 0 {
            // The slot that it has kept without jobs goes to whoever is next.
            self.release_slots(id, usize::MAX);
        }
        self.update(id, |query| {
            (query.demand, query.is_waiting_for_client) = (ready, false)
        });
        self.dispatch();
        let mut started = 0;
        self.update(id, |query| {
            started = query.demand.min(query.slots.len() - query.running_jobs);
            query.demand -= started;
            query.running_jobs += started;
        });
        started
    }

    pub fn end_job(&mut self, id: QueryId, work: Duration) {
        self.add_work(id, work);
        assert!(self.queries[&id].running_jobs > 0, "a job ends only once");
        self.update(id, |query| query.running_jobs -= 1);
        if self.queries[&id].demand > 0 {
            self.release_slots(id, 1);
        }
        self.dispatch();
    }

    pub fn add_work(&mut self, id: QueryId, work: Duration) {
        self.update(id, |query| query.work += work);
        for name in &self.queries[&id].tenants {
            known(&mut self.tenants, name).work += work;
        }
    }

    /// Until its next [`Policy::start_jobs`], the query has only the slots of its running jobs.
    pub fn wait_for_client(&mut self, id: QueryId) {
        self.update(id, |query| {
            (query.demand, query.is_waiting_for_client) = (0, true)
        });
        self.wake_next_chunks();
        self.dispatch();
    }

    pub fn leave(&mut self, id: QueryId) {
        self.update(id, |query| {
            (query.phase, query.running_jobs) = (Phase::Entered, 0)
        });
        self.drop_claim(id);
        let query = self.queries.remove(&id).expect("a query leaves only once");
        query.count(&mut self.tenants, -1);
        for name in &query.tenants {
            match self.tenants.get_mut(name) {
                Some(tenant) if tenant.queries > 1 => tenant.queries -= 1,
                _ => drop(self.tenants.remove(name)),
            }
        }
        self.limited.remove(&id);
        self.is_out_of_memory &= !self.queries.is_empty();
        self.admit_limited();
        self.dispatch();
        if cfg!(debug_assertions) {
            self.assert_invariants();
        }
    }

    /// Checks what holds between any two calls. It takes time for each query.
    fn assert_invariants(&self) {
        let mut held = [0; 2];
        for query in self.queries.values() {
            held[query.source as usize] += query.slots.len();
            assert!(query.running_jobs <= query.slots.len(), "a job has a slot");
            let holds_results = query.phase == Phase::Begun;
            assert!(!(holds_results && query.claim.is_denied), "denial preempts");
        }
        assert_eq!(held, self.used_slots, "each used slot belongs to a query");
        for source in DataSource::ALL {
            let in_lanes = self.tenants.values().map(|tenant| tenant.slots(source));
            assert_eq!(in_lanes.sum::<usize>(), held[source as usize]);
            assert!(self.next_grant(source).is_none(), "no slot is withheld");
        }
    }

    pub fn set_limits(&mut self, limits: &[TenantLimit]) {
        for limit in limits {
            if let Some(tenant) = self.tenants.get_mut(&limit.tenant)
                && tenant.max_concurrent != limit.max_concurrent_queries
            {
                tenant.max_concurrent = limit.max_concurrent_queries;
                self.admit_limited();
                self.dispatch();
            }
        }
    }

    fn admit_limited(&mut self) {
        for id in Vec::from_iter(self.limited.iter().copied()) {
            let is_full = |one: &Tenant| (1..=one.admitted as usize).contains(&one.max_concurrent);
            let tenants = &self.queries[&id].tenants;
            if !tenants.iter().any(|name| is_full(&self.tenants[name])) {
                self.limited.remove(&id);
                self.update(id, |query| query.phase = Phase::Queued);
            }
        }
    }

    pub fn is_preempted(&self, id: QueryId) -> bool {
        self.queries[&id].phase == Phase::Preempted
    }

    pub fn tenant_work(&self, tenant: &str) -> Duration {
        self.tenants
            .get(tenant)
            .map_or(Duration::ZERO, |tenant| tenant.work)
    }

    pub fn state(&self, id: QueryId) -> QueryState {
        match &self.queries[&id] {
            query if query.claim.is_denied => QueryState::WaitingForMemory,
            query if query.is_waiting_for_client => QueryState::WaitingForClient,
            query if query.phase == Phase::Entered => QueryState::WaitingForEqualQuery,
            query if query.phase == Phase::Limited => QueryState::Limited,
            query if query.slots.is_empty() && query.demand > 0 => QueryState::Queued,
            _ => QueryState::Running,
        }
    }
}
