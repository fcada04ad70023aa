//! Who gets the next slot: the tenant that has had the least work, and of its lanes the one that is furthest below its share.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::{DataSource, Origin, Phase, Policy, Query, QueryId, Tenant, known};

/// The work that a new query may do ahead of older ones.
const ALLOWANCE: Duration = Duration::from_millis(50);

/// What a slot counts for until its job has reported its work.
const SLOT_WORK: Duration = Duration::from_millis(10);

/// The work at which a query is no longer short, and no longer medium, for each of [`super::Capacity::min_slots`].
const LEVEL_WORK: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];

/// The utilization of the shards below which slots are added, and above which they are removed.
const LOW_UTILIZATION: f64 = 0.6;
const HIGH_UTILIZATION: f64 = 0.85;

/// One of a tenant's queues. Each can have a slot at any time, and serves its oldest query first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    /// The query for which the others have given up their memory.
    Exclusive,
    Peer,
    Short,
    Medium,
    Long,
    Maintenance,
    /// Short queries within their allowance wait here too. The newest goes first, so that it passes any backlog.
    Allowance,
}

pub(super) const LANES: usize = 7;

/// The lanes with their shares of the tenant's slots.
const SHARES: [(Lane, usize); LANES] = [
    (Lane::Exclusive, 6),
    (Lane::Peer, 6),
    (Lane::Short, 6),
    (Lane::Medium, 6),
    (Lane::Long, 3),
    (Lane::Maintenance, 3),
    (Lane::Allowance, 1),
];

#[derive(Default)]
pub(super) struct LaneQueue {
    waiting: BTreeSet<QueryId>,
    slots: usize,
}

impl Tenant {
    pub(super) fn has_demand(&self) -> bool {
        self.lanes
            .iter()
            .flatten()
            .any(|lane| !lane.waiting.is_empty())
    }

    pub(super) fn slots(&self, source: DataSource) -> usize {
        self.lanes[source as usize]
            .iter()
            .map(|lane| lane.slots)
            .sum()
    }
}

impl Query {
    /// Returns how many slots it should have, and how many it may keep.
    fn wanted_slots(&self) -> (usize, usize) {
        if self.claim.is_denied || !matches!(self.phase, Phase::Queued | Phase::Begun) {
            return (self.running_jobs, self.running_jobs);
        }
        // Without jobs it plans, merges or encodes, which takes a CPU too.
        let wanted = self.running_jobs + self.demand;
        (wanted, wanted.max(usize::from(!self.is_waiting_for_client)))
    }

    fn lane(&self, min_slots: usize) -> Lane {
        let [short, medium] = LEVEL_WORK.map(|work| work * min_slots as u32);
        match self.origin {
            Origin::Peer => Lane::Peer,
            Origin::Maintenance => Lane::Maintenance,
            Origin::Client if self.claim.is_exclusive() => Lane::Exclusive,
            Origin::Client if self.work < short => Lane::Short,
            Origin::Client if self.work < medium => Lane::Medium,
            Origin::Client => Lane::Long,
        }
    }
}

impl Policy {
    /// Changes a query, takes the slots that it no longer needs, and queues it for those that it lacks.
    pub(super) fn update(&mut self, id: QueryId, change: impl FnOnce(&mut Query)) {
        let query = known(&mut self.queries, &id);
        query.count(&mut self.tenants, -1);
        change(query);
        self.requeue(id, usize::MAX);
    }

    /// Takes up to so many of the slots that no running job uses.
    pub(super) fn release_slots(&mut self, id: QueryId, count: usize) {
        let query = &self.queries[&id];
        query.count(&mut self.tenants, -1);
        let kept = query.slots.len().saturating_sub(count);
        self.requeue(id, kept.max(query.running_jobs));
    }

    fn requeue(&mut self, id: QueryId, max_slots: usize) {
        let (query, tenants) = (known(&mut self.queries, &id), &mut self.tenants);
        let source = query.source as usize;
        let (wanted, kept) = query.wanted_slots();
        let surplus = query.slots.len().saturating_sub(kept.min(max_slots));
        for (name, lane) in query.slots.drain(..surplus) {
            self.used_slots[source] -= 1;
            known(tenants, &name).lanes[source][lane as usize].slots -= 1;
        }
        query.count(tenants, 1);
        if let Some(name) = query.queued_under.take() {
            for lane in &mut known(tenants, &name).lanes[source] {
                lane.waiting.remove(&id);
            }
        }
        if query.slots.len() >= wanted.min(self.capacity.query_slots) {
            return;
        }
        // A query over several tenants waits for the turn of the busiest.
        let busiest = query.tenants.iter().max_by_key(|name| tenants[*name].work);
        query.queued_under = busiest.cloned();
        if let Some(name) = busiest {
            let lane = query.lane(self.capacity.min_slots);
            let lanes = &mut known(tenants, name).lanes[source];
            lanes[lane as usize].waiting.insert(id);
            let work = query.work + SLOT_WORK * query.slots.len() as u32;
            if lane == Lane::Short && work < ALLOWANCE {
                lanes[Lane::Allowance as usize].waiting.insert(id);
            }
        }
    }

    /// Hands out slots for as long as a query can have one.
    pub(super) fn dispatch(&mut self) {
        for source in DataSource::ALL {
            while let Some((name, lane, id)) = self.next_grant(source) {
                self.used_slots[source as usize] += 1;
                known(&mut self.tenants, &name).lanes[source as usize][lane as usize].slots += 1;
                self.update(id, |query| query.slots.push((name, lane)));
                self.notified.push(id);
            }
        }
    }

    pub(super) fn next_grant(&self, source: DataSource) -> Option<(Arc<str>, Lane, QueryId)> {
        let (used, is_tight) = (self.used_slots[source as usize], self.claims.is_tight);
        let min_slots = self.capacity.min_slots;
        let width = if is_tight { min_slots } else { self.width };
        let has_reserve = used < 2 * width + LANES;
        let candidates = self.tenants.iter().filter_map(|(name, tenant)| {
            let slots = tenant.slots(source);
            let has_room = used < width || (has_reserve && slots < width / self.tenants.len());
            let lanes = SHARES.into_iter().filter_map(|(lane, share)| {
                let queue = &tenant.lanes[source as usize][lane as usize];
                let id = match lane {
                    Lane::Allowance => queue.waiting.last().filter(|_| !is_tight),
                    _ => queue.waiting.first(),
                };
                let may_start = match queue.slots {
                    // Otherwise replicas could fill their slots with jobs that wait for each other.
                    0 => has_reserve || lane == Lane::Peer,
                    _ => has_room && (!is_tight || lane == Lane::Exclusive),
                };
                let fill = (queue.slots + 1) * 6 / share;
                Some((fill, lane, *id.filter(|_| may_start)?))
            });
            let (_, lane, id) = lanes.min_by_key(|(fill, ..)| *fill)?;
            Some((tenant.work + SLOT_WORK * slots as u32, name, lane, id))
        });
        let (_, name, lane, id) = candidates.min_by_key(|(work, .., id)| (*work, *id))?;
        Some((Arc::clone(name), lane, id))
    }

    /// Whether any query waits for a slot.
    pub fn has_demand(&self) -> bool {
        self.tenants.values().any(Tenant::has_demand)
    }

    /// Whether the jobs of several queries compete for the CPUs.
    pub fn is_contended(&self) -> bool {
        self.queries.len() > 1 && self.used_slots.iter().sum::<usize>() >= self.capacity.min_slots
    }

    /// Adjusts the number of slots to the share of their time for which the shards have lately been busy.
    pub fn adapt(&mut self, utilization: f64) {
        let (width, capacity) = (self.width, self.capacity);
        // More jobs would only wait for memory.
        let lacks_memory = self.chunks.iter().any(|queue| !queue.waiting.is_empty());
        let utilization = if lacks_memory { 1.0 } else { utilization };
        if utilization < LOW_UTILIZATION && self.used_slots.iter().any(|used| *used >= width) {
            self.width += (width as f64 * (1.0 - utilization / LOW_UTILIZATION)).ceil() as usize;
        } else if utilization > HIGH_UTILIZATION && self.queries.len() > 1 {
            self.width -= width.div_ceil(8);
        }
        self.width = self.width.min(capacity.max_slots).max(capacity.min_slots);
        self.dispatch();
    }
}
