//! Fills in the ballots of one policy from its state, and notes each vote in its trace's outline.

use crate::{Ballot, Diversity, Level};

use crate::rates::diversity::{Occurrence, Quotas, window_of};
use crate::rates::fingerprint::Fingerprinter;
use crate::rates::outline::{Outline, Standing, Status};
use crate::rates::volumetric::{Arrival, SampleRates};
use crate::rates::voter::Round;

/// The group of traces without a root, while they are the exception.
const ROOTLESS: u32 = 1;

/// Gives a trace a new fingerprint, and the old one its quota back.
pub fn rekey(
    standing: &mut Standing,
    quotas: &mut Quotas,
    (key, window): (u64, u32),
    is_met: bool,
) {
    if standing.status == Status::Counted {
        quotas.refund(standing.key, window, standing.is_paid && is_met);
    }
    standing.key = key;
}

/// The ballots of one policy.
pub struct Asked<'a, 'o> {
    pub position: usize,
    pub round: Round,
    /// See [`Occurrence::is_overdrawn`].
    pub is_overdrawn: bool,
    pub ballots: &'a mut [Ballot],
    pub outlines: &'a mut [&'o mut Outline],
}

impl Asked<'_, '_> {
    pub fn fingerprints(&mut self, level: Level, scratch: &mut Fingerprinter) -> Vec<u64> {
        let of = |ballot: &Ballot| self.outlines[ballot.candidate].fingerprint(level, scratch);
        self.ballots.iter().map(of).collect()
    }

    /// Returns how many new fingerprints were refused.
    pub fn diversity(&mut self, settings: &Diversity, quotas: &mut Quotas, keys: &[u64]) -> u64 {
        let is_new = |ballot: &&Ballot| !self.outlines[ballot.candidate].is_decided;
        let new = self.ballots.iter().filter(is_new);
        let traces = new.map(|ballot| ballot.upstream.recip()).sum();
        quotas.advance(settings, window_of(settings, self.round.seconds()), traces);
        let mut refused = 0;
        for (ballot, &key) in self.ballots.iter_mut().zip(keys) {
            let outline = &mut *self.outlines[ballot.candidate];
            let Some(entry) = outline.entry else {
                continue;
            };
            let others = outline.probability.max(ballot.others as f32);
            let occurrence = Occurrence {
                key,
                window: window_of(settings, outline.arrived),
                entry,
                is_free: others >= ballot.upstream as f32,
                can_wait: self.round.can_wait(outline),
                is_overdrawn: self.is_overdrawn,
            };
            let standing = &mut outline.standings[self.position];
            let is_open = matches!(standing.status, Status::NotAsked | Status::Fragment);
            if outline.is_fragment {
                standing.status = Status::Fragment;
            } else if is_open || key != standing.key {
                let is_met = !is_open && quotas.is_met(settings, key, occurrence.window);
                rekey(standing, quotas, (key, occurrence.window), is_met);
                standing.status = quotas.claim(settings, occurrence);
                match standing.status {
                    Status::Counted => {
                        standing.vote = 1.0;
                        standing.is_paid |= !occurrence.is_free;
                    }
                    Status::OverPercentage | Status::TableFull => refused += 1,
                    _ => {}
                }
            }
            ballot.vote = standing.vote.into();
        }
        refused
    }

    pub fn volumetric(&mut self, target: f64, rates: &mut SampleRates, has_roots: bool) {
        let arrival = |ballot: &Ballot, outline: &Outline| Arrival {
            group: match outline.entry {
                Some(entry) if !entry.has_parent || !has_roots => entry.operation,
                _ => ROOTLESS,
            },
            others: ballot.others as f32,
            upstream: ballot.upstream as f32,
        };
        let is_traffic = |outline: &Outline| !outline.is_decided && !outline.is_fragment;
        rates.advance(target, self.round.now);
        for ballot in &*self.ballots {
            let outline = &*self.outlines[ballot.candidate];
            if is_traffic(outline) {
                rates.count(target, arrival(ballot, outline));
            }
        }
        rates.fit(target);
        for ballot in &mut *self.ballots {
            let outline = &mut *self.outlines[ballot.candidate];
            let (trace, is_traffic) = (arrival(ballot, outline), is_traffic(outline));
            let standing = &mut outline.standings[self.position];
            if standing.status == Status::NotAsked {
                // At the lowest probability, a fragment is kept only if the rest of its trace was.
                let group = (!outline.is_fragment).then_some(trace.group);
                standing.vote = rates.vote(target, group);
                standing.status = group.map_or(Status::Fragment, |_| Status::Weighted);
            } else {
                let raised = trace.others.min(trace.upstream) - outline.probability;
                rates.spend_late(f64::from(raised.max(0.0) / trace.upstream));
            }
            if is_traffic {
                rates.spend(target, trace, standing.vote);
            }
            // The first vote stays, or each late span would be another chance.
            ballot.vote = standing.vote.into();
        }
    }
}
