//! The decision index of one tenant: its kept traces. A trace that was decided and is not here was dropped.

use std::collections::VecDeque;

use vivace_model::TraceId;
use vivace_sampling::{Charge, Threshold};

use crate::limits::OVERSTAY_PARTS;
use crate::table::{Fate, Table};

#[derive(Clone, Copy)]
pub struct Kept {
    pub threshold: Threshold,
    /// It names limits of the policies in force, and is not in the decision log. See [`Keeps::recharge`].
    pub charge: Charge,
    /// See [`Keeps::reason`].
    reason: u32,
    /// Unix seconds: of the first decision, of the last span that came or was forwarded, and by which it has its place in the queue.
    pub decided: u32,
    touched: u32,
    queued: u32,
}

/// Why traces were kept.
pub struct Reason {
    /// Empty: no policy has voted.
    pub policy: String,
    /// Of the policy set.
    pub version: u64,
    /// How many keeps have it.
    uses: u32,
}

pub struct Keeps {
    table: Table<Kept>,
    reasons: VecDeque<Reason>,
    /// The number of the first of `reasons`.
    first_reason: u32,
    /// Keeps that were touched before this Unix second may be gone.
    pub since: u32,
}

/// A set has 100 policies at most, and those of the newest set come last.
const REASONS_SEARCHED: usize = 256;

impl Keeps {
    pub fn new(seed: u64) -> Self {
        Self {
            table: Table::new(seed),
            reasons: VecDeque::new(),
            first_reason: 0,
            since: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.table.len()
    }

    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    pub fn bytes(&self) -> u64 {
        self.table.bytes()
    }

    pub fn get(&self, id: TraceId) -> Option<&Kept> {
        self.table.get(id)
    }

    /// The Unix second of about the oldest keep.
    pub fn oldest(&self) -> Option<u32> {
        self.table.oldest().map(|kept| kept.queued)
    }

    pub fn reason(&self, kept: &Kept) -> Option<&Reason> {
        self.reasons
            .get(kept.reason.wrapping_sub(self.first_reason) as usize)
    }

    /// Records that a step forwards a trace. A higher probability replaces a lower one, with its reason; a lower one changes nothing.
    pub fn insert(
        &mut self,
        id: TraceId,
        threshold: Threshold,
        charge: Charge,
        reason: (&str, u64),
        now: u32,
    ) {
        if self
            .table
            .get(id)
            .is_some_and(|kept| kept.threshold <= threshold)
        {
            return self.touch(id, now);
        }
        let reason = self.number_of(reason);
        match self.table.get_mut(id) {
            Some(kept) => {
                let before = std::mem::replace(&mut kept.reason, reason);
                self.reasons[before.wrapping_sub(self.first_reason) as usize].uses -= 1;
                (kept.threshold, kept.charge, kept.touched) =
                    (threshold, charge, kept.touched.max(now));
            }
            None => {
                let kept = Kept {
                    threshold,
                    charge,
                    reason,
                    decided: now,
                    touched: now,
                    queued: now,
                };
                self.table.push(id, kept);
            }
        }
    }

    /// Records that a trace has more spans, if it is kept.
    pub fn touch(&mut self, id: TraceId, now: u32) {
        if let Some(kept) = self.table.get_mut(id) {
            kept.touched = kept.touched.max(now);
        }
    }

    /// After a change of policies: late spans count against the budget only.
    pub fn forget_charges(&mut self) {
        for kept in self.table.values_mut() {
            kept.charge = Charge::default();
        }
    }

    /// A keep whose charge is forgotten gets that of a new vote of the policy that has kept it.
    pub fn recharge(&mut self, id: TraceId, policy: &str, charge: Charge) {
        if let Some(kept) = self.table.get_mut(id)
            && kept.charge == Charge::default()
            && self.reasons[kept.reason.wrapping_sub(self.first_reason) as usize].policy == policy
        {
            kept.charge = charge;
        }
    }

    /// For one more keep.
    fn number_of(&mut self, (policy, version): (&str, u64)) -> u32 {
        let mut newest = self.reasons.iter().enumerate().rev().take(REASONS_SEARCHED);
        let found = newest.find(|(_, one)| one.version == version && one.policy == policy);
        let at = found.map_or(self.reasons.len(), |(at, _)| at);
        match self.reasons.get_mut(at) {
            Some(reason) => reason.uses += 1,
            None => self.reasons.push_back(Reason {
                policy: policy.to_owned(),
                version,
                uses: 1,
            }),
        }
        self.first_reason.wrapping_add(at as u32)
    }

    /// Forgets keeps that were last touched before a Unix second.
    pub fn expire(&mut self, before: u32, now: u32, budget: &mut usize) {
        self.since = self.since.max(before);
        let soon = before + now.saturating_sub(before) / OVERSTAY_PARTS;
        self.table.expire(budget, |kept| {
            if kept.touched < before {
                self.reasons[kept.reason.wrapping_sub(self.first_reason) as usize].uses -= 1;
                Fate::Remove
            } else if kept.queued >= before || kept.touched <= soon {
                Fate::Stay
            } else {
                kept.queued = kept.touched;
                Fate::Requeue
            }
        });
        while self
            .reasons
            .pop_front_if(|reason| reason.uses == 0)
            .is_some()
        {
            self.first_reason = self.first_reason.wrapping_add(1);
        }
    }
}
