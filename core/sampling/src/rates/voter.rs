//! Casts the votes of the learned policies of one set, on one partition.

use std::borrow::BorrowMut;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::{
    Ballot, Candidate, Diversity, Learned, LearnedPolicy, Learner, Level, Limiter, Mode, Rules,
    Threshold, Verdict,
};

use crate::rates::ballots::{Asked, rekey};
use crate::rates::diversity::{Quotas, window_of};
use crate::rates::fingerprint::Fingerprinter;
use crate::rates::fragments::Arrivals;
use crate::rates::outline::{Outline, Standing, Status};
use crate::rates::state::{TenantRates, lock};
use crate::rates::volumetric::SampleRates;

/// The times of a step.
#[derive(Clone, Copy, Debug)]
pub struct Round {
    /// As for `Rules::decide`.
    pub elapsed: Duration,
    /// When its records arrived, in Unix seconds.
    pub now: u64,
    /// The seconds after its arrival at which the caller reviews a trace that waits. 0: no trace waits.
    pub settle: u64,
}

impl Round {
    pub(crate) fn seconds(&self) -> u32 {
        u32::try_from(self.now).unwrap_or(u32::MAX)
    }

    pub(crate) fn can_wait(&self, outline: &Outline) -> bool {
        self.settle > 0 && self.now < u64::from(outline.arrived) + self.settle
    }
}

/// The state of one policy after a step, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Fingerprints or groups, in the whole process.
    pub keys: u64,
    /// New fingerprints of that step that a limit has refused: `max_percentage` or `max_keys`.
    pub refused: u64,
}

enum Policy {
    Diversity(Diversity, Arc<Mutex<Quotas>>),
    Volumetric(f64, Arc<Mutex<SampleRates>>),
}

pub struct Voter {
    pub(crate) tenant: TenantRates,
    /// Those of all `diversity` policies.
    pub(crate) attributes: Vec<String>,
    /// A fingerprint needs more than the root span.
    pub(crate) links_spans: bool,
    /// As `Rules::learned`.
    policies: Vec<(Policy, Usage)>,
    arrivals: Arrivals,
    /// The position of the last enforced `volumetric` policy, and whether it was overdrawn in the last step.
    target: Option<(usize, bool)>,
    /// Its part of the shared state, as of the last step.
    bytes: u64,
    scratch: Fingerprinter,
    /// See [`Voter::set_sample_rate`].
    sample_rate: f64,
}

impl Voter {
    /// None if no policy is learned. A policy goes on with the state of another voter's policy of the same name.
    pub fn new(rules: &Rules, tenant: TenantRates) -> Option<Self> {
        let (mut attributes, mut links_spans) = (Vec::new(), false);
        let policies = rules.learned().iter().map(|policy| match &policy.settings {
            Learned::Diversity(settings) => {
                attributes.extend_from_slice(&settings.attributes);
                links_spans |= settings.level != Level::Entry;
                Policy::Diversity(settings.clone(), tenant.quotas(&policy.name, settings))
            }
            Learned::Volumetric(target) => {
                Policy::Volumetric(*target, tenant.sample_rates(&policy.name))
            }
        });
        let policies: Vec<_> = policies.map(|policy| (policy, Usage::default())).collect();
        let is_target = |policy: &LearnedPolicy| {
            policy.mode == Mode::Enforce && matches!(policy.settings, Learned::Volumetric(_))
        };
        let target = rules.learned().iter().rposition(is_target);
        attributes.sort_unstable();
        attributes.dedup();
        (!policies.is_empty()).then_some(Self {
            tenant,
            attributes,
            links_spans,
            policies,
            arrivals: Arrivals::default(),
            target: target.map(|position| (position, false)),
            bytes: 0,
            scratch: Fingerprinter::default(),
            sample_rate: 1.0,
        })
    }

    /// For a preview of a random sample, whose counts are scaled up. It has nearly the fingerprints of all traffic, so `diversity` is
    /// scaled down. Call it once, before the first vote.
    pub fn set_sample_rate(&mut self, rate: f64) {
        self.sample_rate = rate;
        for (policy, _) in &mut self.policies {
            if let Policy::Diversity(settings, _) = policy {
                settings.max_fraction = (settings.max_fraction / rate).min(1.0);
            }
        }
    }

    /// `Rules::decide` with learned votes. `outlines` are those of the candidates; `rules` those that the voter was made for.
    pub fn decide(
        &mut self,
        rules: &Rules,
        limiter: &mut Limiter,
        round: Round,
        candidates: &[Candidate],
        outlines: &mut [impl BorrowMut<Outline>],
        out: &mut Vec<Verdict>,
    ) {
        let mut outlines: Vec<&mut Outline> =
            outlines.iter_mut().map(BorrowMut::borrow_mut).collect();
        self.prepare(round, &mut outlines);
        let mut poll = Poll {
            voter: self,
            round,
            outlines: &mut outlines,
            bytes: 0,
        };
        rules.decide_with(limiter, round.elapsed, candidates, &mut poll, out);
        let bytes = poll.bytes;
        for (outline, verdict) in outlines.into_iter().zip(&*out) {
            let probability = verdict.threshold.map_or(0.0, Threshold::probability);
            outline.probability = outline.probability.max(probability as f32);
            (outline.is_decided, outline.has_news) = (true, false);
        }
        let mut names = self.tenant.names();
        names.advance(round.seconds());
        self.bytes = (bytes + names.bytes() / self.tenant.users()) as u64;
    }

    fn prepare(&mut self, round: Round, outlines: &mut [&mut Outline]) {
        for outline in &mut *outlines {
            if outline.standings.is_empty() {
                outline
                    .standings
                    .resize(self.policies.len(), Standing::default());
                // Until it is ruled out below.
                (outline.arrived, outline.is_fragment) = (round.seconds(), true);
            }
            if !outline.is_decided {
                self.arrivals.count(outline);
            }
        }
        for outline in outlines {
            outline.is_fragment &= self.arrivals.is_fragment(outline);
            for standing in &mut outline.standings {
                // Unless it is asked again, it has stopped meeting the policy's other conditions.
                if standing.status == Status::Waiting {
                    standing.status = Status::NotAsked;
                }
            }
        }
    }

    /// For a decided trace that has late spans, or has waited: whether a `diversity` policy may want it now, so that it needs a vote.
    pub fn review(&mut self, round: Round, outline: &mut Outline) -> bool {
        if !std::mem::take(&mut outline.has_news) && !outline.is_waiting() {
            return false;
        }
        let mut needs_vote = false;
        for (position, (policy, _)) in self.policies.iter().enumerate() {
            let Policy::Diversity(settings, quotas) = policy else {
                continue;
            };
            let status = outline.standings.get(position).map(|own| own.status);
            match status {
                None | Some(Status::NotAsked) => continue,
                Some(Status::Fragment) => {
                    needs_vote |= !self.arrivals.is_fragment(outline);
                    continue;
                }
                Some(_) => {}
            }
            let key = outline.fingerprint(settings.level, &mut self.scratch);
            let (window, can_wait) = (
                window_of(settings, outline.arrived),
                round.can_wait(outline),
            );
            let standing = &mut outline.standings[position];
            let is_waiting = standing.status == Status::Waiting;
            if key == standing.key && !is_waiting {
                continue;
            }
            let mut quotas = lock(quotas);
            if quotas.is_met(settings, key, window) {
                rekey(standing, &mut quotas, (key, window), true);
                standing.status = Status::QuotaMet;
            } else {
                needs_vote |= !(is_waiting && can_wait);
            }
        }
        needs_vote
    }

    /// By position in `Rules::learned`.
    pub fn usage(&self) -> impl Iterator<Item = Usage> {
        self.policies.iter().map(|(_, usage)| *usage)
    }

    /// Its part of the memory of the shared state.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

/// Scales what the votes of `diversity` add to those of other policies by a sample rate.
pub fn thin_votes(ballots: &mut [Ballot], rate: f64) {
    for ballot in ballots
        .iter_mut()
        .filter(|one| rate < 1.0 && one.vote > 0.0)
    {
        ballot.vote = ballot.others + rate * (ballot.vote - ballot.others);
    }
}

/// The votes of one step.
struct Poll<'p, 'o> {
    voter: &'p mut Voter,
    round: Round,
    outlines: &'p mut [&'o mut Outline],
    /// The voter's part of the state of the policies that were asked.
    bytes: usize,
}

impl Learner for Poll<'_, '_> {
    fn vote(&mut self, position: usize, ballots: &mut [Ballot]) {
        let Voter {
            policies,
            arrivals,
            target: overall,
            scratch,
            sample_rate,
            ..
        } = &mut *self.voter;
        let Some((policy, usage)) = policies.get_mut(position) else {
            return;
        };
        let mut asked = Asked {
            position,
            round: self.round,
            is_overdrawn: overall.is_some_and(|(_, is_overdrawn)| is_overdrawn),
            ballots,
            outlines: self.outlines,
        };
        let (keys, bytes, refused) = match policy {
            Policy::Diversity(settings, shared) => {
                // Outside the lock, which all shards of the process want.
                let keys = asked.fingerprints(settings.level, scratch);
                let mut quotas = lock(shared);
                let refused = asked.diversity(settings, &mut quotas, &keys);
                thin_votes(asked.ballots, *sample_rate);
                let bytes = quotas.bytes() / Arc::strong_count(shared);
                (quotas.keys(), bytes, refused)
            }
            Policy::Volumetric(target, shared) => {
                let mut rates = lock(shared);
                asked.volumetric(*target, &mut rates, arrivals.have_roots());
                if let Some((_, is_overdrawn)) = overall.as_mut().filter(|own| own.0 == position) {
                    *is_overdrawn = rates.is_overdrawn();
                }
                (rates.groups(), rates.bytes() / Arc::strong_count(shared), 0)
            }
        };
        self.bytes += bytes;
        *usage = Usage {
            keys: keys as u64,
            refused,
        };
    }
}
