//! One of the two sets of a preview, and what it sees in a trace.

use foldhash::HashMap;
use vivace_model::{SpanBatch, SpanBatchBuilder, TraceId};
use vivace_pause::Pause;
use vivace_sampling::rates::{Outline, Reader, TenantRates, Voter};
use vivace_sampling::{Candidate, HeadSampler, PolicySet, Problem, Rules, Stamper, Summary};

use super::Trace;

#[derive(Default)]
pub struct Seen {
    /// None: head sampling has dropped it.
    pub summary: Option<Summary>,
    pub outline: Outline,
}

pub struct Side {
    pub set: PolicySet,
    pub now: u64,
    pub rules: Rules,
    head: Option<(HeadSampler, Stamper, SpanBatchBuilder)>,
    /// Tells the reader what outlines need.
    voter: Option<Voter>,
    reader: Reader,
    summaries: Vec<Summary>,
}

impl Side {
    pub fn new(set: &PolicySet, now: u64) -> Result<Self, Vec<Problem>> {
        let rules = Rules::compile(set, now)?;
        let with_scratch = |head| (head, Stamper::default(), SpanBatchBuilder::new());
        Ok(Self {
            set: set.clone(),
            now,
            head: HeadSampler::new(set).map(with_scratch),
            voter: Voter::new(&rules, TenantRates::default()),
            reader: Reader::default(),
            rules,
            summaries: Vec::new(),
        })
    }

    /// `own`: its position in [`Trace::seen`].
    pub(super) fn observe(
        &mut self,
        own: usize,
        batch: &SpanBatch,
        positions: &HashMap<TraceId, usize>,
        traces: &mut [Trace],
    ) {
        let passed = match &mut self.head {
            // A part of a batch fits into a batch.
            Some((head, stamper, builder)) => head.sample(batch, stamper, builder).ok().flatten(),
            None => Some(batch.clone()),
        };
        let Some(batch) = passed else { return };
        self.rules.observe(&batch, &mut self.summaries);
        let view = batch.view();
        if self.voter.is_some() {
            self.reader.read(&view, self.voter.as_ref());
        }
        for ((id, rows), part) in view.trace_runs().zip(&mut self.summaries) {
            let Some(trace) = positions.get(&id).map(|at| &mut traces[*at]) else {
                continue;
            };
            if trace.arrival.is_anomalous {
                self.rules.mark_anomalous(part);
            }
            let seen = &mut trace.seen[own];
            match &mut seen.summary {
                Some(summary) => _ = self.rules.merge(summary, part),
                unset => *unset = Some(*part),
            }
            if self.voter.is_some() {
                self.reader.add(&view, rows, &mut seen.outline);
            }
        }
    }

    /// Evaluates structural conditions, once all batches of the traces have been observed.
    pub(super) async fn complete(
        &self,
        own: usize,
        batches: &[SpanBatch],
        traces: &mut [Trace],
        pause: Pause,
    ) {
        if self.rules.trace_queries().is_none() {
            return;
        }
        let seen = traces.iter_mut().filter_map(|trace| {
            let (id, summary) = (trace.arrival.id, trace.seen[own].summary.as_mut()?);
            Some((
                Candidate {
                    id,
                    summary: *summary,
                },
                summary,
            ))
        });
        let (mut candidates, summaries): (Vec<_>, Vec<_>) = seen.unzip();
        (self.rules)
            .resolve_all(&mut candidates, batches.iter(), pause)
            .await;
        for (summary, candidate) in summaries.into_iter().zip(candidates) {
            *summary = candidate.summary;
        }
    }
}
