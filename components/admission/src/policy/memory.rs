//! Which queries may hold results.
//!
//! Queries stand in line by age, with those of different tenants interleaved. Each claims the most memory that it has needed so far.
//! The first is always granted, and the others for as long as they fit together. A query that is denied drops what it has, and
//! begins again when its claim fits. Small claims have a line of their own, so that they do not wait behind a large one.

use std::collections::BTreeSet;

use super::{Origin, Phase, Policy, QueryId};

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
        let Some(before) = self.queries.get(&id).map(|query| query.claim) else {
            return;
        };
        let mut after = before;
        change(&mut after);
        self.update(id, |query| query.claim = after);
        self.claims
            .line
            .remove(&(before.is_stalled, before.turn, id));
        if after.bytes > 0 {
            self.claims.line.insert((after.is_stalled, after.turn, id));
        }
        if before.bytes > 0 || after.bytes > 0 {
            self.grant_claims();
        }
    }

    fn grant_claims(&mut self) {
        let limit = self.capacity.result_bytes;
        // Jobs of peers wait for no query here: that query may be waiting for the same peer.
        let (mut jobs, mut large, mut small) = (Vec::new(), Vec::new(), Vec::new());
        for (.., id) in &self.claims.line {
            let query = &self.queries[id];
            let line = match query.origin {
                Origin::Client if query.claim.bytes <= limit / SMALL_CLAIM_PART => &mut small,
                Origin::Client => &mut large,
                Origin::Peer | Origin::Maintenance => &mut jobs,
            };
            line.push((*id, query.claim));
        }
        let first = large
            .first()
            .map(|(_, claim)| claim)
            .filter(|claim| !claim.is_stalled);
        let is_tight = !jobs.is_empty() || first.is_some_and(Claim::is_exclusive);
        self.claims.first_large = first.map_or(0, |claim| claim.turn);
        let limits = match is_tight {
            true => [0, 0, limit / TIGHT_SMALL_CLAIMS_PART],
            false => [0, limit, limit / SMALL_CLAIMS_PART],
        };
        let served = large.first().map(|(id, _)| *id);
        for (line, limit) in [jobs, large, small].into_iter().zip(limits) {
            let mut sum = 0_u64;
            for (position, (id, claim)) in line.into_iter().enumerate() {
                sum = sum.saturating_add(claim.bytes);
                let is_denied = position > 0 && sum > limit;
                if is_denied != claim.is_denied {
                    self.update(id, |query| query.claim.is_denied = is_denied);
                    if is_denied {
                        self.preempt(id);
                    }
                }
            }
        }
        if !std::mem::replace(&mut self.claims.is_tight, is_tight) && is_tight {
            // Views and lists of split traces take memory that no claim covers.
            let others = self
                .queries
                .iter()
                .skip(1)
                .filter(|(id, _)| Some(**id) != served);
            let queued = others.filter(|(_, query)| query.slots.is_empty() && query.demand > 0);
            for id in Vec::from_iter(queued.map(|(id, _)| *id)) {
                self.preempt(id);
            }
        }
    }

    fn preempt(&mut self, id: QueryId) {
        if self.phase(id) == Phase::Begun {
            self.update(id, |query| query.phase = Phase::Preempted);
            self.notified.push(id);
        }
    }
}
