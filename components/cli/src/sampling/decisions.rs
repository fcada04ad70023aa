//! Decides all traces in the order of their ends, and counts by policy. The report serializes as the output of `--json`.

use std::time::Duration;

use serde::Serialize;
use vivace_model::TraceId;
use vivace_sampling::rates::{Outline, Round};
use vivace_sampling::{
    Candidate, Explanation, Limiter, Mode, PolicySet, PolicyVote, Rules, Threshold, Verdict,
};
use vivace_sort::ColdSort;

use crate::sampling::traces::{Trace, Traces};

const STEP: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Default, Serialize)]
pub struct Count {
    pub traces: u64,
    pub spans: u64,
}

impl Count {
    fn add_if(&mut self, counts: bool, trace: &Trace) {
        if counts {
            self.traces += 1;
            self.spans += trace.spans;
        }
    }
}

#[derive(Serialize)]
pub struct PolicyReport {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub mode: Mode,
    /// `keep` or `drop`; unknown for a policy that never voted.
    pub action: Option<&'static str>,
    /// Its vote is above 0.
    pub matched: Count,
    /// It had the highest vote on a kept trace, or dropped the trace.
    pub won: Count,
    /// The decision depends on it: it would differ without the policy or, in shadow mode, with it.
    pub only: Count,
    /// A condition failed, and the policy abstained.
    pub errors: Count,
}

#[derive(Serialize)]
pub struct LimitReport {
    pub name: String,
    /// Steps in which it lowered probabilities.
    pub limited_steps: u64,
    pub lowest_factor: f64,
}

#[derive(Serialize)]
pub struct TraceReport {
    pub trace_id: String,
    /// `kept`, `dropped` or `dropped_by_head`.
    pub decision: &'static str,
    /// With the highest vote, or the one that dropped it.
    pub policy: Option<String>,
    /// After limits; unknown if head sampling dropped it.
    pub probability: Option<f64>,
    pub spans: u64,
}

#[derive(Default, Serialize)]
pub struct Report {
    pub read: Count,
    pub kept: Count,
    /// With those that head sampling dropped.
    pub dropped: Count,
    pub dropped_by_head: Count,
    /// Seconds in which at least one trace ends.
    pub steps: u64,
    pub step_seconds: u64,
    pub policies: Vec<PolicyReport>,
    pub limits: Vec<LimitReport>,
    pub warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub traces: Option<Vec<TraceReport>>,
}

/// `now` is the time at which the rules were compiled, in Unix seconds.
pub fn decide(set: &PolicySet, now: u64, traces: Traces, lists_traces: bool) -> Report {
    let (rules, mut voter) = (traces.rules, traces.voter);
    let mut all: Vec<(TraceId, Trace)> = traces.by_id.into_iter().collect();
    all.cold_sort_by_key(|(id, trace)| (trace.end, *id));
    let mut limiter = Limiter::new(&rules, 1.0);
    let mut report = Report::new(set, now, &limiter);
    report.traces = lists_traces.then(Vec::new);

    let second = |(_, trace): &(TraceId, Trace)| Duration::from_nanos(trace.end).as_secs();
    let (mut verdicts, mut last_second) = (Vec::new(), None);
    for step in all.chunk_by_mut(|one, other| second(one) == second(other)) {
        let this = second(&step[0]);
        let idle = last_second.replace(this).map_or(0, |last| this - last - 1);
        if idle > 0 {
            rules.decide(&mut limiter, Duration::from_secs(idle), &[], &mut verdicts);
        }
        let candidate = |(id, trace): &(TraceId, Trace)| {
            let summary = trace.summary?;
            Some(Candidate { id: *id, summary })
        };
        let candidates: Vec<Candidate> = step.iter().filter_map(candidate).collect();
        if let Some(voter) = &mut voter {
            let outlines = step
                .iter_mut()
                .filter_map(|(_, trace)| trace.outline.as_deref_mut());
            let mut outlines: Vec<&mut Outline> = outlines.collect();
            let round = Round {
                elapsed: STEP,
                now: this,
                settle: 0,
            };
            voter.decide(
                &rules,
                &mut limiter,
                round,
                &candidates,
                &mut outlines,
                &mut verdicts,
            );
        } else {
            rules.decide(&mut limiter, STEP, &candidates, &mut verdicts);
        }
        report.count_step(&limiter);
        let mut verdicts = verdicts.iter();
        for (id, trace) in &*step {
            let decided = trace
                .summary
                .and_then(|summary| Some((summary, verdicts.next()?)));
            if let Some((summary, verdict)) = decided {
                if verdict.kept {
                    limiter.debit(
                        verdict.charge,
                        1,
                        summary.spans().into(),
                        summary.bytes().into(),
                    );
                }
                let learned = trace.outline.as_deref().map(Outline::votes);
                let explanation = rules.explain_with(*id, &summary, &learned.unwrap_or_default());
                report.count_votes(trace, verdict, &explanation);
            }
            report.count_trace(&rules, *id, trace, decided.map(|(_, verdict)| verdict));
        }
    }
    report
}

impl Report {
    fn new(set: &PolicySet, now: u64, limiter: &Limiter) -> Self {
        let policies = set.policies.iter().map(|policy| PolicyReport {
            name: policy.name.clone(),
            kind: policy.kind.clone(),
            mode: if set.enabled {
                policy.mode_at(now)
            } else {
                Mode::Off
            },
            action: None,
            matched: Count::default(),
            won: Count::default(),
            only: Count::default(),
            errors: Count::default(),
        });
        let limits = limiter.factors().map(|(name, _)| LimitReport {
            name: name.to_owned(),
            limited_steps: 0,
            lowest_factor: 1.0,
        });
        Self {
            step_seconds: STEP.as_secs(),
            policies: policies.collect(),
            limits: limits.collect(),
            ..Self::default()
        }
    }

    fn count_step(&mut self, limiter: &Limiter) {
        self.steps += 1;
        for (limit, (_, factor)) in self.limits.iter_mut().zip(limiter.factors()) {
            limit.limited_steps += u64::from(factor < 1.0);
            limit.lowest_factor = limit.lowest_factor.min(factor);
        }
    }

    /// No verdict: head sampling dropped the trace.
    fn count_trace(
        &mut self,
        rules: &Rules,
        id: TraceId,
        trace: &Trace,
        verdict: Option<&Verdict>,
    ) {
        let is_kept = verdict.is_some_and(|verdict| verdict.kept);
        self.read.add_if(true, trace);
        self.kept.add_if(is_kept, trace);
        self.dropped.add_if(!is_kept, trace);
        self.dropped_by_head.add_if(verdict.is_none(), trace);
        let Some(listed) = &mut self.traces else {
            return;
        };
        let policy = verdict.and_then(|verdict| rules.policy_name(verdict.policy));
        listed.push(TraceReport {
            trace_id: id.to_string(),
            decision: match verdict {
                None => "dropped_by_head",
                Some(_) if is_kept => "kept",
                Some(_) => "dropped",
            },
            policy: policy.map(str::to_owned),
            probability: verdict
                .map(|verdict| verdict.threshold.map_or(0.0, Threshold::probability)),
            spans: trace.spans,
        });
    }

    fn count_votes(&mut self, trace: &Trace, verdict: &Verdict, explanation: &Explanation) {
        let is_kept_before_limits = would_keep(explanation, None);
        let voters = self.policies.iter_mut().enumerate();
        let voters = voters.filter(|(_, policy)| policy.mode != Mode::Off);
        for ((number, policy), vote) in voters.zip(&explanation.votes) {
            policy.action = Some(vote.action);
            policy.errors.add_if(vote.error.is_some(), trace);
            if vote.vote <= 0.0 {
                continue;
            }
            let got_its_way = verdict.kept == (vote.action == "keep");
            let is_pivotal = would_keep(explanation, Some(vote)) != is_kept_before_limits;
            let is_only = is_pivotal && got_its_way == (vote.mode == Mode::Enforce);
            // The verdict names a `drop` policy only if that dropped for certain.
            let has_won = usize::from(verdict.policy) == number
                || (is_only && vote.action == "drop" && vote.mode == Mode::Enforce);
            policy.matched.add_if(true, trace);
            policy.won.add_if(got_its_way && has_won, trace);
            policy.only.add_if(is_only, trace);
        }
    }
}

/// The decision before limits, with one policy switched between enforced and not.
fn would_keep(explanation: &Explanation, switched: Option<&PolicyVote>) -> bool {
    let is_enforced = |vote: &PolicyVote| vote.mode == Mode::Enforce;
    let highest = |action: &str| {
        let votes = explanation.votes.iter().filter(|vote| {
            let is_switched = switched.is_some_and(|switched| std::ptr::eq(switched, *vote));
            vote.action == action && is_enforced(vote) != is_switched
        });
        votes.map(|vote| vote.vote).reduce(f64::max)
    };
    // A set in which no enforced policy keeps lets everything pass.
    let keeps_rest =
        !(explanation.votes.iter()).any(|vote| is_enforced(vote) && vote.action == "keep");
    let keep = highest("keep").unwrap_or(f64::from(keeps_rest));
    let probability = keep * (1.0 - highest("drop").unwrap_or(0.0));
    let randomness = u64::from_str_radix(&explanation.randomness, 16).unwrap_or(0);
    Threshold::from_probability(probability).is_some_and(|threshold| threshold.keeps(randomness))
}
