//! From votes to verdicts: the highest vote, the limits, and last the coin.

use std::time::Duration;

use vivace_model::TraceId;

use crate::learned::{Ballot, Learner, Unlearned};
use crate::limiter::{Charge, Limiter};
use crate::limits::MAX_RETAINED_ENTRIES;
use crate::policy::Mode;
use crate::program::{Truth, ones};
use crate::rules::{Rule, Rules, add};
use crate::summary::Summary;
use crate::threshold::Threshold;

/// `Verdict::policy` if no policy has voted for the trace or dropped it.
pub const NO_POLICY: u16 = u16::MAX;

/// A trace that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub id: TraceId,
    pub summary: Summary,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Verdict {
    /// The probability after all limits, rounded as it is written. None: probability 0.
    pub threshold: Option<Threshold>,
    /// The probability of `kept`, given that the trace has passed the samplers before this one.
    pub chance: f64,
    /// The coin: the trace's randomness is at least the threshold.
    pub kept: bool,
    /// The position in the set of the policy with the highest vote, or of the one that dropped the trace; else `NO_POLICY`.
    pub policy: u16,
    /// For `Limiter::debit`.
    pub charge: Charge,
}

/// A vote for one candidate on its way through the limits.
#[derive(Clone, Copy)]
struct Vote {
    candidate: usize,
    policy: u16,
    probability: f64,
    /// The probability with which the trace has passed samplers before this one.
    upstream: f64,
    gates: u64,
}

impl Vote {
    /// The chance that it keeps the trace, now that the trace is here.
    fn chance(&self) -> f64 {
        (self.probability / self.upstream).min(1.0)
    }

    fn limit(&mut self, factor: f64) {
        if factor < 1.0 {
            self.probability = self.probability.min(self.upstream) * factor;
        }
    }
}

/// Memory that a `Limiter` keeps for `decide`.
#[derive(Default)]
pub(crate) struct Scratch {
    /// By candidate.
    best: Vec<Vote>,
    randomness: Vec<u64>,
    /// The probability that no policy drops it.
    undropped: Vec<f64>,
    ballots: Vec<Ballot>,
    /// By rule: its votes that are under a limit.
    limited: Vec<Vec<Vote>>,
}

impl Rules {
    /// Sets `out` to one verdict for each candidate of a step. `limiter` must have been made for these rules.
    ///
    /// `elapsed` is the time in which the candidates arrived; all tokens that it earns can be spent on them. Pass a time without
    /// traffic in a call without candidates: of its tokens only a burst is saved. Nothing is debited here.
    pub fn decide(
        &self,
        limiter: &mut Limiter,
        elapsed: Duration,
        candidates: &[Candidate],
        out: &mut Vec<Verdict>,
    ) {
        self.decide_with(limiter, elapsed, candidates, &mut Unlearned, out);
    }

    /// The same, with the votes of `diversity` and `volumetric` from a learner.
    pub fn decide_with(
        &self,
        limiter: &mut Limiter,
        elapsed: Duration,
        candidates: &[Candidate],
        learner: &mut dyn Learner,
        out: &mut Vec<Verdict>,
    ) {
        let mut scratch = std::mem::take(&mut limiter.scratch);
        scratch.limited.resize_with(self.rules.len(), Vec::new);
        for (number, candidate) in candidates.iter().enumerate() {
            self.vote(number, candidate, &mut scratch);
        }
        let arrived = scratch.best.iter().map(|vote| vote.upstream.recip());
        limiter.earn(elapsed, arrived.sum());
        for (rule, votes) in self.rules.iter().zip(&mut scratch.limited) {
            apply_limits(rule, votes, &mut scratch.best, limiter, candidates);
        }
        for position in 0..self.learned.len() {
            let is_it = |rule: &Rule| rule.learned == Some(position);
            if let Some(at) = self.rules.iter().position(is_it) {
                self.ask(learner, at, candidates, &mut scratch);
                let (votes, best) = (&mut scratch.limited[at], &mut scratch.best);
                apply_limits(&self.rules[at], votes, best, limiter, candidates);
            }
        }
        let Scratch {
            best,
            randomness,
            undropped,
            ..
        } = &mut scratch;
        let demand = |vote: &Vote| (vote.chance(), &candidates[vote.candidate].summary);
        let factor = limiter.budget_factor(best.iter().map(demand));

        out.clear();
        out.extend(
            best.iter_mut()
                .zip(&*randomness)
                .map(|(vote, &randomness)| {
                    vote.limit(factor);
                    let threshold = Threshold::from_probability(vote.probability);
                    vote.probability = threshold.map_or(0.0, Threshold::probability);
                    Verdict {
                        threshold,
                        chance: vote.chance(),
                        kept: threshold.is_some_and(|threshold| threshold.keeps(randomness)),
                        policy: vote.policy,
                        charge: Charge(vote.gates),
                    }
                }),
        );
        release(best);
        release(randomness);
        release(undropped);
        limiter.scratch = scratch;
    }

    /// Asks the learned policy at a position in `rules`. Its votes go to `limited`, with or without a limit.
    fn ask(
        &self,
        learner: &mut dyn Learner,
        at: usize,
        candidates: &[Candidate],
        scratch: &mut Scratch,
    ) {
        let rule = &self.rules[at];
        let Some((position, branch)) = rule.learned.zip(rule.logic.branches.first()) else {
            return;
        };
        let vote = self.learned[position].settings.default_vote();
        for (candidate, best) in candidates.iter().zip(&scratch.best) {
            match branch.when.of(&candidate.summary) {
                Truth::Yes if scratch.undropped[best.candidate] > 0.0 => {
                    scratch.ballots.push(Ballot {
                        candidate: best.candidate,
                        others: best.probability,
                        upstream: best.upstream,
                        vote,
                    });
                }
                Truth::Error => add(&rule.errors, true),
                Truth::Yes | Truth::No => add(&rule.unmatched, true),
            }
        }
        learner.vote(position, &mut scratch.ballots);
        for ballot in &scratch.ballots {
            let is_match = ballot.vote > 0.0;
            add(&rule.matched, is_match);
            add(&rule.unmatched, !is_match);
            if is_match && rule.mode == Mode::Enforce {
                let undropped = scratch.undropped[ballot.candidate];
                scratch.limited[at].push(Vote {
                    policy: rule.policy,
                    probability: ballot.vote.min(branch.probability) * undropped,
                    gates: branch.gates,
                    ..scratch.best[ballot.candidate]
                });
            }
        }
        release(&mut scratch.ballots);
    }

    /// Asks every policy that is not learned. The highest vote without a limit goes to `best`, those with one to `limited`.
    fn vote(&self, number: usize, candidate: &Candidate, scratch: &mut Scratch) {
        let trace = &candidate.summary;
        let randomness = self.coin.randomness(candidate.id, trace.upstream);
        let upstream = trace.upstream.probability(randomness);
        add(&self.inconsistent_thresholds, upstream.is_none());
        let mut best = Vote {
            candidate: number,
            policy: NO_POLICY,
            probability: if self.keeps_rest { 1.0 } else { 0.0 },
            upstream: upstream.unwrap_or(1.0),
            gates: 0,
        };
        let (mut dropped, mut dropped_by) = (0.0, NO_POLICY);
        for (rule, limited) in self.rules.iter().zip(&mut scratch.limited) {
            if rule.learned.is_some() {
                continue;
            }
            let vote = rule.logic.vote(trace, |branch| {
                let vote = Vote {
                    policy: rule.policy,
                    probability: branch.probability,
                    gates: branch.gates,
                    ..best
                };
                if rule.mode != Mode::Enforce {
                    return;
                }
                if rule.logic.drops {
                    if vote.probability > dropped {
                        (dropped, dropped_by) = (vote.probability, vote.policy);
                    }
                } else if vote.gates != 0 {
                    limited.push(vote);
                } else if vote.probability > best.probability {
                    best = vote;
                }
            });
            let count = match vote {
                Some(vote) if vote > 0.0 => &rule.matched,
                Some(_) => &rule.unmatched,
                None => &rule.errors,
            };
            add(count, true);
        }
        if dropped > 0.0 {
            let limited = scratch.limited.iter_mut().flat_map(|votes| {
                let votes = votes.iter_mut().rev();
                votes.take_while(|vote| vote.candidate == number)
            });
            for vote in limited.chain([&mut best]) {
                vote.probability *= 1.0 - dropped;
            }
            if dropped >= 1.0 {
                best.policy = dropped_by;
            }
        }
        scratch.best.push(best);
        scratch.randomness.push(randomness);
        scratch.undropped.push(1.0 - dropped);
    }
}

/// Scales the votes of one policy by its limits, and moves them to `best` where they are higher.
fn apply_limits(
    rule: &Rule,
    votes: &mut Vec<Vote>,
    best: &mut [Vote],
    limiter: &mut Limiter,
    candidates: &[Candidate],
) {
    let demand = |vote: &Vote| (vote.chance(), &candidates[vote.candidate].summary);
    // A limit does not pay for traces that another policy keeps anyway.
    votes.retain(|vote| vote.chance() > best[vote.candidate].chance());
    for gate in ones(rule.logic.gates()) {
        let is_under = |vote: &Vote| vote.gates >> gate & 1 != 0;
        let under = votes.iter().filter(|vote| is_under(vote));
        let factor = limiter.factor(gate, under.map(demand));
        let under = votes.iter_mut().filter(|vote| is_under(vote));
        under.for_each(|vote| vote.limit(factor));
    }
    for vote in votes.iter() {
        if vote.probability > best[vote.candidate].probability {
            best[vote.candidate] = *vote;
        }
    }
    release(votes);
}

fn release<T>(scratch: &mut Vec<T>) {
    scratch.clear();
    scratch.shrink_to(MAX_RETAINED_ENTRIES);
}
