//! When a query stops waiting: for memory that it was refused, or behind jobs on a bucket that does not respond.
//!
//! Times are durations since any fixed instant.

use std::time::Duration;

use super::{DataSource, Origin, Policy, QueryId, QueryState, known};

/// The chunks that may be open during the first retry of an operation, and during the later ones. These retries are always made.
pub(crate) const OPEN_CHUNKS_BY_RETRY: [usize; 2] = [4, 1];

/// The retries before other queries have to make room.
const RETRIES_BEFORE_EXCLUSIVE: usize = 4;

/// The retries that are made if anything else holds memory. They outlast the second in which the live store evicts batches.
const MIN_RETRIES: usize = 8;

/// For how long further retries are made once the others have made room, and the same while slow clients hold the memory.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(30);
const SLOW_CLIENTS_TIMEOUT: Duration = Duration::from_secs(300);

/// After this time the others have made room, and keeping them waiting frees no more.
const EXCLUSIVE_WAIT: Duration = Duration::from_secs(2);

/// Work outside the scheduler that holds much memory, and will free it.
#[derive(Clone, Copy, Default)]
pub(crate) struct MemoryHolders {
    pub live_data: bool,
    pub background: bool,
    pub slow_clients: bool,
}

impl Policy {
    /// Returns whether an operation that was refused memory after so many retries should be retried. That may preempt queries.
    pub fn memory_refused(
        &mut self,
        id: QueryId,
        retries: usize,
        holders: MemoryHolders,
        now: Duration,
    ) -> bool {
        let is_out_of_memory = self.is_out_of_memory;
        let query = known(&mut self.queries, &id);
        let (min_retries, timeout) = if query.had_company && holders.slow_clients {
            (MIN_RETRIES, SLOW_CLIENTS_TIMEOUT)
        } else if query.had_company || holders.background {
            (MIN_RETRIES, MEMORY_TIMEOUT)
        } else if holders.live_data {
            (MIN_RETRIES, Duration::ZERO)
        } else {
            (OPEN_CHUNKS_BY_RETRY.len(), Duration::ZERO)
        };
        let waited = now.saturating_sub(query.exclusive_since.unwrap_or(now));
        query.has_given_up |= retries >= min_retries && (waited >= timeout || is_out_of_memory);
        if query.has_given_up {
            self.is_out_of_memory |= waited >= MEMORY_TIMEOUT;
            return false;
        }
        if retries >= RETRIES_BEFORE_EXCLUSIVE {
            query.exclusive_since.get_or_insert(now);
            self.claim_exclusive(id);
            if waited >= EXCLUSIVE_WAIT && (holders.slow_clients || holders.background) {
                self.set_stalled(id);
            }
        }
        true
    }

    /// Notes that a retry has got its memory.
    pub fn memory_obtained(&mut self, id: QueryId) {
        known(&mut self.queries, &id).exclusive_since = None;
        self.is_out_of_memory = false;
    }

    pub fn block_job_succeeded(&mut self, id: QueryId, now: Duration) {
        for name in &self.queries[&id].tenants {
            known(&mut self.tenants, name).last_block_job = Some(now);
        }
    }

    /// Returns the queries that fail because this one has waited for the bucket in vain: the queued ones on blocks of its tenants,
    /// unless a job of that tenant has succeeded after `since`.
    pub fn queued_behind_failure(&self, id: QueryId, since: Duration) -> Vec<QueryId> {
        let failed = &self.queries[&id];
        let is_stuck =
            |name| failed.tenants.contains(name) && self.tenants[name].last_block_job < Some(since);
        let behind = self.queries.iter().filter(|(other, query)| {
            [failed.source, query.source] == [DataSource::Blocks; 2]
                && query.origin == Origin::Client
                && self.state(**other) == QueryState::Queued
                && query.tenants.iter().any(is_stuck)
        });
        behind.map(|(other, _)| *other).collect()
    }
}
