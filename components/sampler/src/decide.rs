//! One tenant's part of a step: which traces of its due records are voted on, and which are forwarded.

use std::time::Duration;

use foldhash::HashMap;
use vivace_model::{SpanBatch, TraceId};
use vivace_sampling::rates::{Outline, Round};
use vivace_sampling::{Candidate, Verdict};

use crate::limits::{STEP_INTERVAL, STEP_TRACES};
use crate::metrics::Tally;
use crate::step::{KeptTrace, Sampled};
use crate::tenant::{Compiled, Phase, Tenant, Trace};

/// A trace with spans in the due records, or one whose wait for late spans is over.
struct DueTrace {
    id: TraceId,
    spans: u64,
    /// Before this step. None: it has no summary, because a record could not be read when the policies changed.
    phase: Option<Phase>,
    /// Before this step too.
    has_had_chance: bool,
    /// Of the whole trace so far.
    all_spans: u64,
    bytes_per_span: u64,
    /// Its position among the candidates.
    candidate: Option<usize>,
}

/// The traces of a step.
#[derive(Default)]
struct DueTraces {
    traces: Vec<DueTrace>,
    positions: HashMap<TraceId, usize>,
    candidates: Vec<Candidate>,
    /// With learned policies, one for each candidate: taken from its trace for the vote, and whether it was waiting.
    #[expect(clippy::vec_box, reason = "they go back into their traces")]
    outlines: Vec<Box<Outline>>,
    were_waiting: Vec<bool>,
}

impl DueTraces {
    /// `known`: the trace, unless it has no summary.
    fn push(
        &mut self,
        compiled: &mut Compiled,
        candidate: Candidate,
        spans: u64,
        known: Option<&mut Trace>,
    ) {
        let phase = known.as_ref().map(|trace| trace.phase);
        let (is_voted, summary) = (phase != Some(Phase::Decided), candidate.summary);
        self.traces.push(DueTrace {
            id: candidate.id,
            spans,
            phase,
            has_had_chance: known.as_ref().is_none_or(|trace| trace.has_had_chance),
            all_spans: summary.spans().into(),
            bytes_per_span: summary.bytes().div_ceil(summary.spans().max(1)).into(),
            candidate: is_voted.then_some(self.candidates.len()),
        });
        if !is_voted {
            return;
        }
        self.candidates.push(candidate);
        if compiled.learned.voter.is_some() {
            let outline = known.and_then(|trace| trace.outline.take());
            compiled.learned.outline_bytes -= outline.as_deref().map_or(0, Outline::bytes);
            let outline = outline.unwrap_or_default();
            self.were_waiting.push(outline.is_waiting());
            self.outlines.push(outline);
        }
    }
}

/// Gives a decided trace a new vote if a learned policy may want it now.
fn review(compiled: &mut Compiled, round: Round, trace: &mut Trace) {
    let learned = &mut compiled.learned;
    if trace.phase == Phase::Decided
        && let Some((voter, outline)) = learned.voter.as_mut().zip(trace.outline.as_mut())
    {
        let before = outline.bytes();
        if voter.review(round, outline) {
            trace.phase = Phase::Changed;
        }
        learned.outline_bytes = learned.outline_bytes + outline.bytes() - before;
    }
}

impl Tenant {
    /// `times`: of the first and the last due record. `now`: Unix seconds. `floor`: of the recent records. None: the tenant has no policies.
    pub fn decide<'b>(
        &mut self,
        batches: impl Iterator<Item = &'b SpanBatch>,
        times: (u64, u64),
        (now, floor): (u32, u64),
        tally: &mut Tally,
    ) -> Option<Sampled> {
        let mut compiled = self.compiled.take()?;
        let round = compiled.learned.round(times.1);
        let mut due = self.due_traces(&mut compiled, round, batches);
        self.add_settled(&mut compiled, round, floor, &mut due);
        let verdicts = vote(&mut compiled, &mut due, round, times);
        self.return_outlines(&mut compiled, round, &mut due);
        let mut sampled = Sampled {
            version: compiled.version,
            annotate: compiled.annotate,
            writes_randomness: compiled.writes_randomness,
            salt: compiled.rules.salt(),
            ..Sampled::default()
        };
        for trace in &due.traces {
            let verdict = trace.candidate.and_then(|at| verdicts.get(at));
            if let Some(verdict) = verdict {
                self.note_vote(trace, verdict, now, tally);
            }
            let is_new = verdict.is_some_and(|one| one.kept) && self.keeps.get(trace.id).is_none();
            let keep = self.follow(&mut compiled, trace, verdict, now, &mut sampled.policies);
            if let Some(keep) = keep.as_ref().filter(|_| is_new) {
                tally.new.keep(keep.policy);
            }
            let is_late = !matches!(trace.phase, None | Some(Phase::Undecided));
            tally.add(trace.spans, is_late, keep.as_ref());
            sampled.keeps.extend(keep);
        }
        self.compiled = Some(compiled);
        Some(sampled)
    }

    fn due_traces<'b>(
        &mut self,
        compiled: &mut Compiled,
        round: Round,
        batches: impl Iterator<Item = &'b SpanBatch>,
    ) -> DueTraces {
        let mut due = DueTraces::default();
        for batch in batches {
            let mut own_summaries = Vec::new();
            for (run, (id, rows)) in batch.view().trace_runs().enumerate() {
                let at = *due.positions.entry(id).or_insert(due.traces.len());
                if let Some(trace) = due.traces.get_mut(at) {
                    trace.spans += rows.len() as u64;
                    continue;
                }
                let known = self.traces.get_mut(id);
                let mut known = known.filter(|trace| trace.phase != Phase::Outdated);
                let summary = match &mut known {
                    Some(trace) => {
                        review(compiled, round, trace);
                        trace.summary
                    }
                    None => {
                        if own_summaries.is_empty() {
                            compiled.rules.observe(batch, &mut own_summaries);
                        }
                        own_summaries[run]
                    }
                };
                due.push(
                    compiled,
                    Candidate { id, summary },
                    rows.len() as u64,
                    known,
                );
            }
        }
        due
    }

    /// Adds the traces whose wait for late spans is over, and that `diversity` may still want.
    fn add_settled(
        &mut self,
        compiled: &mut Compiled,
        round: Round,
        floor: u64,
        due: &mut DueTraces,
    ) {
        for _ in 0..STEP_TRACES {
            let Some(id) = compiled.learned.pop_settled(round) else {
                return;
            };
            let is_waiting =
                |trace: &Trace| trace.outline.as_deref().is_some_and(Outline::is_waiting);
            if let Some(trace) = self.traces.get_mut(id)
                && trace.offset >= floor
                && is_waiting(trace)
                && !due.positions.contains_key(&id)
                // Else a record of it waits, and it is reviewed with that, after the join.
                && !compiled.rules.needs_spans(&trace.summary)
            {
                review(compiled, round, trace);
                if trace.phase == Phase::Changed {
                    let summary = trace.summary;
                    due.push(compiled, Candidate { id, summary }, 0, Some(trace));
                }
            }
        }
    }

    fn return_outlines(&mut self, compiled: &mut Compiled, round: Round, due: &mut DueTraces) {
        let outlines = due.outlines.drain(..).zip(&due.were_waiting);
        for (candidate, (outline, was_waiting)) in due.candidates.iter().zip(outlines) {
            let known = self.traces.get_mut(candidate.id);
            if let Some(trace) = known.filter(|trace| trace.phase != Phase::Outdated) {
                if outline.is_waiting() && !was_waiting {
                    compiled.learned.begin_wait(round, candidate.id);
                }
                compiled.learned.outline_bytes += outline.bytes();
                trace.outline = Some(outline);
            }
        }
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
        trace.has_had_chance |= verdict.threshold.is_some();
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
    ) -> Option<KeptTrace> {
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
        Some(KeptTrace {
            id: due.id,
            threshold: kept.threshold,
            policy: policy as u32,
            is_revised,
            is_first_chance: is_revised && !due.has_had_chance,
        })
    }
}

/// Tokens accrue by the times of the records, so a backlog is limited as it would have been when it came.
fn vote(
    compiled: &mut Compiled,
    due: &mut DueTraces,
    round: Round,
    (first, last): (u64, u64),
) -> Vec<Verdict> {
    let Compiled {
        rules,
        limiter,
        learned,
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
    let (round, candidates) = (Round { elapsed, ..round }, &due.candidates);
    match &mut learned.voter {
        Some(voter) => voter.decide(
            rules,
            limiter,
            round,
            candidates,
            &mut due.outlines,
            &mut verdicts,
        ),
        None => rules.decide(limiter, elapsed, candidates, &mut verdicts),
    }
    verdicts
}
