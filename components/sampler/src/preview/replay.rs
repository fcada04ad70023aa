//! Decides the traces of a sample step by step, as their samplers would: with each set, and with each policy alone and toggled.

use std::collections::BTreeMap;
use std::time::Duration;

use vivace_pause::Pause;
use vivace_sampling::rates::{Outline, Round, TenantRates, Voter, thin_votes};
use vivace_sampling::{
    Ballot, Candidate, Charge, Learned, Learner, Limiter, Mode, NO_POLICY, Rules, Verdict,
};

use super::report::{Counter, PreviewReport};
use super::{Layout, Preview, Trace};
use crate::limits::{PREVIEW_SCRATCH_TRACES, PREVIEW_STEP_SECONDS, PREVIEW_STEP_TRACES};

/// What some rules make of a trace.
#[derive(Clone, Copy)]
pub struct Decided {
    pub is_kept: bool,
    pub chance: f64,
    pub policy: u16,
    /// The chance depends on the state of a limit or a learned rate, which a sampler has somewhat different.
    pub may_vary: bool,
    /// A `diversity` policy wants it.
    pub is_novel: bool,
}

const DROPPED_BY_HEAD: Decided = Decided {
    is_kept: false,
    chance: 0.0,
    policy: NO_POLICY,
    may_vary: false,
    is_novel: false,
};

/// Traces that are decided together, as one side sees them.
struct Step {
    /// The time without traffic before it, and its own.
    idle: Duration,
    elapsed: Duration,
    second: u64,
    /// For each trace, its position among the candidates.
    positions: Vec<Option<usize>>,
    candidates: Vec<Candidate>,
    outlines: Vec<Outline>,
    /// Of each candidate, by position in `Rules::learned`, once the whole set has decided.
    votes: Vec<Vec<f32>>,
}

impl Step {
    fn take(traces: &mut [Trace], side: usize, (idle, elapsed): (Duration, Duration)) -> Self {
        let mut step = Self {
            idle,
            elapsed,
            second: (traces.iter().map(|trace| trace.arrival.second))
                .max()
                .unwrap_or(0),
            positions: Vec::new(),
            candidates: Vec::new(),
            outlines: Vec::new(),
            votes: Vec::new(),
        };
        for trace in traces {
            let (id, seen) = (trace.arrival.id, &mut trace.seen[side]);
            let position = seen.summary.map(|_| step.candidates.len());
            step.positions.push(position);
            if let Some(summary) = seen.summary {
                step.candidates.push(Candidate { id, summary });
                step.outlines.push(std::mem::take(&mut seen.outline));
            }
        }
        step
    }

    /// None: the learned policy at this position was not asked.
    fn learned_vote(&self, candidate: usize, position: usize) -> Option<f64> {
        let vote = self.votes.get(candidate)?.get(position)?;
        (!vote.is_nan()).then_some(f64::from(*vote))
    }
}

/// Variants of a set vote with what the whole set has learned.
struct Recorded<'s> {
    step: &'s Step,
    diversities: &'s [usize],
    sample_rate: f64,
}

impl Learner for Recorded<'_> {
    fn vote(&mut self, position: usize, ballots: &mut [Ballot]) {
        for ballot in &mut *ballots {
            ballot.vote =
                (self.step.learned_vote(ballot.candidate, position)).unwrap_or(ballot.vote);
        }
        if self.diversities.contains(&position) {
            thin_votes(ballots, self.sample_rate);
        }
    }
}

/// Some rules in one partition.
struct Decider<'r> {
    rules: &'r Rules,
    limiter: Limiter,
    voter: Option<Voter>,
    /// The positions in `Rules::learned` of its enforced `diversity` policies.
    diversities: Vec<usize>,
    sample_rate: f64,
    verdicts: Vec<Verdict>,
}

impl<'r> Decider<'r> {
    fn of_variant(rules: &'r Rules, sample_rate: f64, partitions: u32) -> Self {
        let learned = rules.learned().iter().enumerate();
        let diversities = learned.filter(|(_, one)| {
            matches!(one.settings, Learned::Diversity(_))
                && rules.voters().any(|(policy, _)| policy == one.policy)
        });
        Self {
            rules,
            limiter: Limiter::new(rules, sample_rate / f64::from(partitions)),
            voter: None,
            diversities: diversities.map(|(position, _)| position).collect(),
            sample_rate,
            verdicts: Vec::new(),
        }
    }

    /// `learned`: shared by the partitions of a process.
    fn of_set(rules: &'r Rules, sample_rate: f64, partitions: u32, learned: TenantRates) -> Self {
        let mut this = Self::of_variant(rules, sample_rate, partitions);
        (this.diversities).retain(|at| rules.learned()[*at].mode == Mode::Enforce);
        this.voter = Voter::new(rules, learned);
        if let Some(voter) = &mut this.voter {
            voter.set_sample_rate(sample_rate);
        }
        this
    }

    fn decide(&mut self, step: &mut Step) -> Vec<Decided> {
        let (rules, limiter, out) = (self.rules, &mut self.limiter, &mut self.verdicts);
        if !step.idle.is_zero() {
            rules.decide(limiter, step.idle, &[], out);
        }
        if let Some(voter) = &mut self.voter {
            let round = Round {
                elapsed: step.elapsed,
                now: step.second,
                settle: 0,
            };
            voter.decide(
                rules,
                limiter,
                round,
                &step.candidates,
                &mut step.outlines,
                out,
            );
            step.votes = step.outlines.iter().map(Outline::votes).collect();
        } else {
            let mut learner = Recorded {
                step,
                diversities: &self.diversities,
                sample_rate: self.sample_rate,
            };
            rules.decide_with(limiter, step.elapsed, &step.candidates, &mut learner, out);
        }
        for (verdict, Candidate { summary, .. }) in out.iter().zip(&step.candidates) {
            if verdict.kept {
                limiter.debit(
                    verdict.charge,
                    1,
                    summary.spans().into(),
                    summary.bytes().into(),
                );
            }
        }
        let is_over_budget =
            (limiter.factors()).any(|(name, factor)| name == "_budget" && factor < 1.0);
        let decided = |at: usize| {
            let verdict = &out[at];
            let is_learned = (rules.learned().iter()).any(|one| one.policy == verdict.policy);
            let wants = |position: &usize| step.learned_vote(at, *position) > Some(0.0);
            Decided {
                is_kept: verdict.kept,
                chance: verdict.chance,
                policy: verdict.policy,
                may_vary: is_over_budget || is_learned || verdict.charge != Charge::default(),
                is_novel: self.diversities.iter().any(wants),
            }
        };
        let positions = step.positions.iter();
        positions
            .map(|at| at.map_or(DROPPED_BY_HEAD, decided))
            .collect()
    }
}

/// The deciders of one partition.
struct Lane<'r> {
    sides: Vec<Decider<'r>>,
    /// For each of `Rules::voters` of the draft: alone, and toggled.
    variants: Vec<[Decider<'r>; 2]>,
    next_step: u64,
}

impl Lane<'_> {
    async fn step(
        &mut self,
        traces: &mut [Trace],
        times: (Duration, Duration),
        counter: &mut Counter,
        pause: Pause,
    ) {
        let mut step = Step::take(traces, 0, times);
        let draft = self.sides[0].decide(&mut step);
        let current = self.sides.get_mut(1);
        let current = current.map(|side| side.decide(&mut Step::take(traces, 1, times)));
        let rules = self.sides[0].rules;
        for (at, trace) in traces.iter().enumerate() {
            counter.count_sets(trace, &draft[at], &current.as_ref().unwrap_or(&draft)[at]);
            if let Some(candidate) = step.positions[at] {
                let summary = &step.candidates[candidate].summary;
                let learned = |position| step.learned_vote(candidate, position).unwrap_or(0.0);
                counter.count_votes(trace, summary, &draft[at], rules.votes(summary, learned));
            }
        }
        for (voter, [alone, toggled]) in self.variants.iter_mut().enumerate() {
            pause().await;
            let (alone, toggled) = (alone.decide(&mut step), toggled.decide(&mut step));
            for (at, trace) in traces.iter().enumerate() {
                if step.positions[at].is_some() {
                    counter.count_policy(voter, trace, &draft[at], &alone[at], &toggled[at]);
                }
            }
        }
        pause().await;
    }
}

pub async fn run(preview: Preview, layout: Layout, pause: Pause) -> PreviewReport {
    let Preview {
        sides,
        sample,
        traces,
        profile,
        traffic,
        ..
    } = preview;
    let (rules, rate) = (&sides[0].rules, sample.rate());
    // A limit must see about as many traces in a step as it does live, or its factor would swing more.
    let seconds = (rate.recip().round() as u64).clamp(1, PREVIEW_STEP_SECONDS);
    let first = traces.keys().next().map_or(0, |(second, _)| *second);
    let end = traces
        .keys()
        .next_back()
        .map_or(0, |(second, _)| second + 1);
    let mut steps = BTreeMap::<_, Vec<Vec<Trace>>>::new();
    for ((second, partition), traces) in traces {
        let step = steps.entry(((second - first) / seconds, partition));
        step.or_default().push(traces);
        pause().await;
    }
    let variants = rules.voters();
    let variants = variants.map(|(policy, _)| [rules.alone(policy), rules.toggled(policy)]);
    let variants: Vec<[Rules; 2]> = variants.collect();
    let (partitions, samplers) = (layout.partitions.max(1), layout.samplers.max(1));
    let deciders = 2 * (variants.len() + 1) * partitions as usize;
    let piece = (PREVIEW_SCRATCH_TRACES / deciders).clamp(1, PREVIEW_STEP_TRACES);
    let mut counter = Counter::new(&sides, rate, profile);
    let (mut lanes, mut learned) = (BTreeMap::new(), BTreeMap::<_, TenantRates>::new());
    for ((step, partition), traces) in steps {
        let mut traces: Vec<Trace> = traces.into_iter().flatten().collect();
        // The rank makes the order, and so the result, independent of how the traces were collected.
        traces.sort_by_cached_key(|trace| sample.rank(trace.arrival.id));
        let all = traces.len();
        let lane = lanes.entry(partition).or_insert_with(|| {
            let of_variant = |rules| Decider::of_variant(rules, rate, partitions);
            let of_set = |number: usize| {
                let learned = learned.entry((partition % samplers, number)).or_default();
                Decider::of_set(&sides[number].rules, rate, partitions, learned.clone())
            };
            Lane {
                sides: (0..sides.len()).map(of_set).collect(),
                variants: Vec::from_iter(
                    variants.iter().map(|pair| pair.each_ref().map(of_variant)),
                ),
                next_step: step,
            }
        });
        let idle = step - std::mem::replace(&mut lane.next_step, step + 1);
        let mut idle = Duration::from_secs(idle * seconds);
        let length = Duration::from_secs(seconds.min(end - first - step * seconds));
        for traces in traces.chunks_mut(piece) {
            let elapsed = length.mul_f64(traces.len() as f64 / all as f64);
            let times = (std::mem::take(&mut idle), elapsed);
            lane.step(traces, times, &mut counter, pause).await;
        }
    }
    counter.finish(traffic)
}
