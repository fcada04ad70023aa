//! One tenant's part of a step: which traces of its due records are voted on, and which are forwarded.

use std::time::Duration;

use foldhash::HashMap;
use vivace_model::{SpanBatch, TraceId};
use vivace_sampling::{Candidate, Verdict};

use crate::limits::STEP_INTERVAL;
use crate::metrics::Tally;
use crate::step::{Keep, Sampled};
use crate::tenant::{Compiled, Phase, Tenant};

/// A trace with spans in the due records.
struct DueTrace {
    id: TraceId,
    spans: u64,
    /// Before this step. None: it has no summary, because a record could not be read when the policies changed.
    phase: Option<Phase>,
    /// Of the whole trace so far.
    all_spans: u64,
    bytes_per_span: u64,
    /// Its position among the candidates.
    candidate: Option<usize>,
}

impl Tenant {
    /// `times`: of the first and the last due record. `now`: Unix seconds. None: the tenant has no policies.
    pub fn decide<'b>(
        &mut self,
        batches: impl Iterator<Item = &'b SpanBatch>,
        times: (u64, u64),
        now: u32,
        tally: &mut Tally,
    ) -> Option<Sampled> {
        let mut compiled = self.compiled.take()?;
        let (due, candidates) = self.due_traces(&mut compiled, batches);
        let verdicts = vote(&mut compiled, &candidates, times);
        let mut sampled = Sampled {
            version: compiled.version,
            annotate: compiled.annotate,
            writes_randomness: compiled.writes_randomness,
            ..Sampled::default()
        };
        for trace in &due {
            let verdict = trace.candidate.and_then(|at| verdicts.get(at));
            if let Some(verdict) = verdict {
                self.note_vote(trace, verdict, now, tally);
            }
            let keep = self.follow(&mut compiled, trace, verdict, now, &mut sampled.policies);
            let is_late = !matches!(trace.phase, None | Some(Phase::Undecided));
            tally.add(trace.spans, is_late, keep.as_ref());
            sampled.keeps.extend(keep);
        }
        self.compiled = Some(compiled);
        Some(sampled)
    }

    fn due_traces<'b>(
        &self,
        compiled: &mut Compiled,
        batches: impl Iterator<Item = &'b SpanBatch>,
    ) -> (Vec<DueTrace>, Vec<Candidate>) {
        let (mut due, mut candidates): (Vec<DueTrace>, _) = (Vec::new(), Vec::new());
        let mut positions: HashMap<TraceId, usize> = HashMap::default();
        for batch in batches {
            let mut own_summaries = Vec::new();
            for (run, (id, rows)) in batch.view().trace_runs().enumerate() {
                let at = *positions.entry(id).or_insert(due.len());
                if let Some(trace) = due.get_mut(at) {
                    trace.spans += rows.len() as u64;
                    continue;
                }
                let known = self
                    .traces
                    .get(id)
                    .filter(|trace| trace.phase != Phase::Outdated);
                if known.is_none() && own_summaries.is_empty() {
                    compiled.rules.observe(batch, &mut own_summaries);
                }
                let summary = known.map_or_else(|| own_summaries[run], |trace| trace.summary);
                let phase = known.map(|trace| trace.phase);
                let is_voted = phase != Some(Phase::Decided);
                due.push(DueTrace {
                    id,
                    spans: rows.len() as u64,
                    phase,
                    all_spans: summary.spans().into(),
                    bytes_per_span: summary.bytes().div_ceil(summary.spans().max(1)).into(),
                    candidate: is_voted.then_some(candidates.len()),
                });
                if is_voted {
                    candidates.push(Candidate { id, summary });
                }
            }
        }
        (due, candidates)
    }

    fn note_vote(&mut self, due: &DueTrace, verdict: &Verdict, now: u32, tally: &mut Tally) {
        let Some(trace) = self.traces.get_mut(due.id).filter(|_| due.phase.is_some()) else {
            return;
        };
        if trace.phase == Phase::Undecided {
            self.undecided -= 1;
            tally.decided(due.all_spans, verdict);
        }
        let probability = verdict
            .threshold
            .map_or(0.0, |threshold| threshold.probability());
        trace.probability = trace.probability.max(probability as f32);
        (trace.phase, trace.voted) = (Phase::Decided, now);
    }

    /// Joins a verdict with an earlier keep: the probability of a trace can only rise. Debits what is forwarded.
    fn follow(
        &mut self,
        compiled: &mut Compiled,
        due: &DueTrace,
        verdict: Option<&Verdict>,
        now: u32,
        policies: &mut Vec<String>,
    ) -> Option<Keep> {
        let was_kept = self.keeps.get(due.id).is_some();
        let policy = verdict.and_then(|verdict| compiled.rules.policy_name(verdict.policy));
        let policy = policy.unwrap_or_default();
        if let Some(verdict) = verdict.filter(|_| was_kept) {
            self.keeps.recharge(due.id, policy, verdict.charge);
        }
        match verdict
            .filter(|verdict| verdict.kept)
            .and_then(|one| Some((one, one.threshold?)))
        {
            Some((verdict, threshold)) => {
                self.keeps.insert(
                    due.id,
                    threshold,
                    verdict.charge,
                    (policy, compiled.version),
                    now,
                );
            }
            None if was_kept => self.keeps.touch(due.id, now),
            None => return None,
        }
        let kept = self.keeps.get(due.id)?;
        let is_revised = !was_kept && due.phase == Some(Phase::Changed);
        let spans = if is_revised { due.all_spans } else { due.spans };
        compiled.limiter.debit(
            kept.charge,
            u64::from(!was_kept),
            spans,
            spans * due.bytes_per_span,
        );
        let name = self.keeps.reason(kept).map_or("", |reason| &reason.policy);
        let policy = policies
            .iter()
            .position(|known| known == name)
            .unwrap_or_else(|| {
                policies.push(name.to_owned());
                policies.len() - 1
            });
        Some(Keep {
            id: due.id,
            threshold: kept.threshold,
            policy: policy as u32,
            is_revised,
        })
    }
}

/// Tokens accrue by the times of the records, so a backlog is limited as it would have been when it came.
fn vote(
    compiled: &mut Compiled,
    candidates: &[Candidate],
    (first, last): (u64, u64),
) -> Vec<Verdict> {
    let Compiled {
        rules,
        limiter,
        earned_until,
        ..
    } = compiled;
    let since = earned_until.replace(last).unwrap_or(first);
    let idle = Duration::from_nanos(first.saturating_sub(since)).saturating_sub(STEP_INTERVAL);
    let mut verdicts = Vec::new();
    if !idle.is_zero() {
        rules.decide(limiter, idle, &[], &mut verdicts);
    }
    let elapsed = Duration::from_nanos(last.saturating_sub(since)).saturating_sub(idle);
    rules.decide(limiter, elapsed, candidates, &mut verdicts);
    verdicts
}
