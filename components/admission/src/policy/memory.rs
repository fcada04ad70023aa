//! Which queries may hold results.
//!
//! Queries stand in line by age, with those of different tenants interleaved. Each claims the most memory that it has needed so far.
//! The first is always granted, and the others for as long as they fit together. A query that is denied drops what it has, and
//! begins again when its claim fits. Small claims have a line of their own, so that they do not wait behind a large one.

use std::collections::BTreeSet;

use self::ClaimClass::{Job, Large, Small};
use super::{DataSource, Origin, Phase, Policy, QueryId};

/// In parts of [`super::Capacity::result_bytes`]: the largest small claim; all small claims together; the same while a claim is exclusive.
const SMALL_CLAIM_PART: u64 = 32;
const SMALL_CLAIMS_PART: u64 = 3;
const TIGHT_SMALL_CLAIMS_PART: u64 = 16;

const EXCLUSIVE: u64 = u64::MAX;

#[derive(Clone, Copy, Default)]
pub(super) struct Claim {
    turn: u64,
    bytes: u64,
    /// It waits for its client, or for memory that no query in the line has. So it stands behind all others.
    pub is_stalled: bool,
    pub is_denied: bool,
}

impl Claim {
    pub fn new(turn: u64) -> Self {
        Self {
            turn,
            ..Self::default()
        }
    }

    pub fn is_exclusive(&self) -> bool {
        self.bytes == EXCLUSIVE
    }
}

/// Claims of one class share a limit, and wait only for each other.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClaimClass {
    /// Jobs of peers wait for no query here: that query may be waiting for the same peer.
    Job,
    Large,
    Small,
}

#[derive(Default)]
pub(super) struct Claims {
    line: BTreeSet<(bool, u64, QueryId)>,
    /// The turn of the first large claim.
    first_large: u64,
    /// An exclusive claim is granted.
    pub is_tight: bool,
}

impl Policy {
    /// Returns the turn of a tenant's only query: right behind the query that is being served.
    pub(super) fn current_memory_turn(&self) -> u64 {
        let oldest = self.queries.values().next();
        oldest
            .map_or(0, |query| query.claim.turn)
            .max(self.claims.first_large)
    }

    /// Raises a query's claim. That may preempt it, or queries behind it.
    pub fn claim(&mut self, id: QueryId, bytes: u64) {
        self.change_claim(id, &|claim| claim.bytes = claim.bytes.max(bytes));
        self.dispatch();
    }

    /// Claims all memory, for a query that was refused some whatever its claim said.
    pub fn claim_exclusive(&mut self, id: QueryId) {
        self.claim(id, EXCLUSIVE);
    }

    pub fn set_stalled(&mut self, id: QueryId) {
        self.change_claim(id, &|claim| claim.is_stalled = true);
        self.admit_limited();
        self.dispatch();
    }

    pub(super) fn drop_claim(&mut self, id: QueryId) {
        self.change_claim(id, &|claim| claim.bytes = 0);
    }

    fn change_claim(&mut self, id: QueryId, change: &dyn Fn(&mut Claim)) {
        let before = self.queries[&id].claim;
        let mut after = before;
        change(&mut after);
        self.update(id, |query| query.claim = after);
        let line = &mut self.claims.line;
        line.remove(&(before.is_stalled, before.turn, id));
        if after.bytes > 0 {
            line.insert((after.is_stalled, after.turn, id));
        }
        if before.bytes > 0 || after.bytes > 0 {
            self.grant_claims();
        }
    }

    fn claim_class(&self, id: QueryId) -> ClaimClass {
        let query = &self.queries[&id];
        let is_small = query.claim.bytes <= self.capacity.result_bytes / SMALL_CLAIM_PART;
        match query.origin {
            Origin::Client if is_small => Small,
            Origin::Client => Large,
            Origin::Peer | Origin::Maintenance => Job,
        }
    }

    /// Grants the first claim of a class, and the next ones while they fit into `limit` together. Returns the first.
    fn grant_class(&mut self, class: ClaimClass, limit: u64) -> Option<QueryId> {
        let ids = self.claims.line.iter().map(|(.., id)| *id);
        let ids = Vec::from_iter(ids.filter(|id| self.claim_class(*id) == class));
        // The claims before it may be waiting for the bucket. A second large claim might not fit into memory.
        let is_live = |id: &&QueryId| self.queries[id].source == DataSource::LiveData;
        let first_live = ids.iter().find(is_live);
        let exempt = [ids.first(), first_live.filter(|_| class != Large)];
        let mut sum = 0_u64;
        for id in &ids {
            let claim = self.queries[id].claim;
            sum = sum.saturating_add(claim.bytes);
            let is_denied = sum > limit && !exempt.contains(&Some(id));
            if is_denied != claim.is_denied {
                self.update(*id, |query| query.claim.is_denied = is_denied);
            }
            if is_denied {
                self.preempt(*id);
            }
        }
        ids.first().copied()
    }

    fn grant_claims(&mut self) {
        let limit = self.capacity.result_bytes;
        // A job claims only after it was refused memory, and then claims all of it.
        let has_job = self.grant_class(Job, 0).is_some();
        let served = self.grant_class(Large, if has_job { 0 } else { limit });
        let active = served.map(|id| self.queries[&id].claim);
        let active = active.filter(|claim| !claim.is_stalled);
        self.claims.first_large = active.map_or(0, |claim| claim.turn);
        let is_tight = has_job || active.is_some_and(|claim| claim.is_exclusive());
        let small_part = if is_tight {
            TIGHT_SMALL_CLAIMS_PART
        } else {
            SMALL_CLAIMS_PART
        };
        self.grant_class(Small, limit / small_part);
        if !std::mem::replace(&mut self.claims.is_tight, is_tight) && is_tight {
            // Views and lists of split traces take memory that no claim covers.
            let queued = self.queries.iter().skip(1).filter(|(id, query)| {
                Some(**id) != served && query.slots.is_empty() && query.demand > 0
            });
            for id in Vec::from_iter(queued.map(|(id, _)| *id)) {
                self.preempt(id);
            }
        }
    }

    fn preempt(&mut self, id: QueryId) {
        if self.queries[&id].phase == Phase::Begun {
            self.update(id, |query| query.phase = Phase::Preempted);
            self.notified.push(id);
        }
    }
}
