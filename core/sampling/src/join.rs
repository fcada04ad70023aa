//! TraceQL queries that need all spans of a trace at once: structural operators, aggregates, `span:childCount`.
//!
//! Each has three bits in a summary: it matches, it does not, and spans have come since it was evaluated. With neither of the first two
//! its policy abstains.

use std::ops::Range;
use std::sync::Arc;

use vivace_boxed::boxed;
use vivace_columns::{BatchChunk, Bitmap, Chunk, Column, Joining, Looked};
use vivace_engine::{Dedicated, Plan, PlanError, Scope, find};
use vivace_model::{SpanBatch, SpanBatchBuilder, TraceId};
use vivace_pause::Pause;
use vivace_traceql::{Intrinsic, Pipeline};

use crate::decide::Candidate;
use crate::limits::{JOIN_BATCH_BYTES, MAX_FILTER_RETRIES};
use crate::program::{Tree, Truth};
use crate::rules::Rules;
use crate::summary::Summary;

/// Offsets from a query's first bit.
pub(crate) const NO_MATCH: u8 = 1;
const STALE: u8 = 2;
pub(crate) const QUERY_BITS: usize = 3;

/// A chunk computes these, and columns of the tree, only for the traces of the first evaluation that asks for them.
const DERIVED: [Intrinsic; 6] = [
    Intrinsic::NestedSetLeft,
    Intrinsic::NestedSetRight,
    Intrinsic::NestedSetParent,
    Intrinsic::ChildCount,
    Intrinsic::TraceRootName,
    Intrinsic::TraceRootService,
];

/// The queries of a set that are evaluated on joined traces.
#[derive(Default)]
pub struct TraceQueries {
    /// With their first bits.
    plans: Vec<(u8, Plan)>,
    looked: Looked,
}

/// The results of [`TraceQueries`] for one trace. The default has none: their policies abstain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Matched {
    /// Of a summary.
    bits: u128,
}

pub(crate) fn plan(pipeline: &Pipeline) -> Result<Plan, PlanError> {
    Plan::new(pipeline, &[], &Dedicated::default())
}

impl TraceQueries {
    pub(crate) fn add(&mut self, bit: u8, plan: Plan) {
        self.looked.columns.extend(plan.looked().columns);
        self.plans.push((bit, plan));
    }

    /// None if there are none.
    pub(crate) fn shared(self) -> Option<Arc<Self>> {
        (!self.plans.is_empty()).then(|| Arc::new(self))
    }

    /// For summaries of new spans.
    pub(crate) fn mark_stale(&self, parts: &mut [Summary]) {
        for (bit, _) in &self.plans {
            parts.iter_mut().for_each(|part| part.set(bit + STALE));
        }
    }

    fn is_stale(&self, trace: &Summary) -> bool {
        self.plans.iter().any(|(bit, _)| trace.has(bit + STALE))
    }

    fn with_results(&self, trace: &Summary, matched: Matched) -> Summary {
        let own = self.plans.iter().map(|(bit, _)| 0b111_u128 << bit);
        let own = own.fold(0, |all, bits| all | bits);
        let half = |at: usize| {
            let (own, results) = (own >> (64 * at), matched.bits >> (64 * at));
            trace.bits[at] & !own as u64 | results as u64
        };
        Summary {
            bits: [half(0), half(1)],
            ..*trace
        }
    }
}

impl Rules {
    /// None: every policy votes on summaries alone.
    pub fn trace_queries(&self) -> Option<Arc<TraceQueries>> {
        self.observer.queries.clone()
    }

    /// Whether a vote depends on a query that has not seen all spans of the summary: [`Rules::resolve`] must come before the vote.
    #[inline]
    pub fn needs_spans(&self, trace: &Summary) -> bool {
        let queries = self.observer.queries.as_ref();
        let Some(queries) = queries.filter(|queries| queries.is_stale(trace)) else {
            return false;
        };
        let unknown = queries.with_results(trace, Matched::default());
        let mut branches = self.rules.iter().flat_map(|rule| &rule.logic.branches);
        branches.any(|branch| branch.when.of(&unknown) == Truth::Error && has_query(&branch.when))
    }

    /// Stores the results for all spans of a summary. True if an enforced policy now votes differently.
    pub fn resolve(&self, trace: &mut Summary, matched: Matched) -> bool {
        let Some(queries) = &self.observer.queries else {
            return false;
        };
        let old = std::mem::replace(trace, queries.with_results(trace, matched));
        let mut branches = self.enforced().flat_map(|rule| &rule.logic.branches);
        branches.any(|branch| branch.when.of(&old) != branch.when.of(trace))
    }

    /// Resolves the candidates that need it, given all batches with their spans.
    pub async fn resolve_all<'b>(
        &self,
        candidates: &mut [Candidate],
        batches: impl Iterator<Item = &'b SpanBatch>,
        pause: Pause,
    ) {
        let Some(queries) = &self.observer.queries else {
            return;
        };
        let needy = candidates.iter_mut();
        let mut needy: Vec<_> = needy.filter(|one| self.needs_spans(&one.summary)).collect();
        needy.sort_unstable_by_key(|one| one.id);
        let ids: Vec<TraceId> = needy.iter().map(|one| one.id).collect();
        let mut join = Join::new(queries, &ids);
        for batch in batches {
            join.add(batch, pause).await;
        }
        for (one, matched) in needy.into_iter().zip(join.finish(pause).await) {
            self.resolve(&mut one.summary, matched);
        }
    }
}

fn has_query(tree: &Tree) -> bool {
    let mut found = false;
    tree.leaves(&mut |leaf| found |= matches!(leaf, Tree::Query { .. }));
    found
}

/// Collects the spans of some traces from batches, and evaluates the queries on the whole traces. A span that comes twice counts once.
pub struct Join<'j> {
    queries: &'j TraceQueries,
    ids: &'j [TraceId],
    /// Rows are copied first: columns would be made for all other traces of their batch too.
    rows: SpanBatchBuilder,
    joining: Joining<'j>,
    /// By trace: some of its spans are missing.
    is_incomplete: Vec<bool>,
}

impl<'j> Join<'j> {
    /// `ids` are ascending and distinct.
    pub fn new(queries: &'j TraceQueries, ids: &'j [TraceId]) -> Self {
        Self {
            queries,
            ids,
            rows: SpanBatchBuilder::new(),
            joining: Joining::new(ids, &queries.looked),
            is_incomplete: vec![false; ids.len()],
        }
    }

    /// Batches come oldest first.
    #[boxed]
    pub async fn add(&mut self, batch: &SpanBatch, pause: Pause) {
        let view = batch.view();
        let own = |(id, rows)| Some((self.ids.binary_search(&id).ok()?, rows));
        let runs: Vec<(usize, Range<usize>)> = view.trace_runs().filter_map(own).collect();
        let spans: usize = runs.iter().map(|(_, rows)| rows.len()).sum();
        if 2 * spans > view.span_count() && batch.as_bytes().len() >= JOIN_BATCH_BYTES / 16 {
            self.flush(pause).await;
            self.take(batch, pause).await;
        } else if spans > 0 {
            let rows = runs.iter().map(|(_, rows)| rows.clone());
            if self.rows.append_row_ranges(&view, rows).is_err() {
                runs.iter()
                    .for_each(|(at, _)| self.is_incomplete[*at] = true);
            }
            if self.rows.estimated_bytes() >= JOIN_BATCH_BYTES {
                self.flush(pause).await;
            }
        }
        pause().await;
    }

    async fn flush(&mut self, pause: Pause) {
        if let Some(batch) = self.rows.finish() {
            self.take(&batch, pause).await;
        }
        self.rows.clear();
    }

    async fn take(&self, batch: &SpanBatch, pause: Pause) {
        let mut chunk = BatchChunk::new(batch, pause);
        let added = self.joining.add(0, &mut chunk, None, false, pause).await;
        added.expect("a BatchChunk never fails");
    }

    /// What it holds now, and needs to finish.
    pub fn memory_bytes(&self) -> usize {
        3 * self.joining.memory_bytes() + self.rows.retained_bytes()
    }

    /// The results, in the order of the ids. A trace without spans has none.
    #[boxed]
    pub async fn finish(mut self, pause: Pause) -> Vec<Matched> {
        self.flush(pause).await;
        let mut chunk = self.joining.finish(pause).await;
        let looked = self.queries.looked.columns.iter();
        let mut derived: Vec<Column> = looked.filter(|one| one.is_of_tree()).cloned().collect();
        derived.extend(DERIVED.map(Column::Intrinsic));
        let loaded = chunk.load(&derived, None).await;
        loaded.expect("a JoinedChunk never fails");
        let mut joined = vec![Matched::default(); chunk.shape().traces() as usize];
        for (bit, plan) in &self.queries.plans {
            evaluate(*bit, plan, &mut chunk, &mut joined, pause).await;
        }
        let mut all = vec![Matched::default(); self.ids.len()];
        for (id, matched) in chunk.trace_ids().unwrap_or_default().iter().zip(joined) {
            if let Ok(at) = self.ids.binary_search(id)
                && !self.is_incomplete[at]
            {
                all[at] = matched;
            }
        }
        all
    }
}

/// After a failure it bisects the traces, so that one bad span does not cost the others their vote.
async fn evaluate(bit: u8, plan: &Plan, chunk: &mut dyn Chunk, out: &mut [Matched], pause: Pause) {
    let mut left: Vec<Range<u32>> = Vec::new();
    left.push(0..chunk.shape().traces());
    let mut retries = 0;
    while let Some(traces) = left.pop().filter(|traces| !traces.is_empty()) {
        let shape = chunk.shape();
        let mut among = Bitmap::empty(shape.spans());
        among.insert_range(shape.spans_of(traces.start).start..shape.spans_of(traces.end - 1).end);
        let scope = Scope {
            among: Some(&among),
            ..Scope::default()
        };
        match find(plan, chunk, &scope, pause).await {
            Ok(matches) => {
                let own = &mut out[traces.start as usize..traces.end as usize];
                own.iter_mut()
                    .for_each(|one| one.bits |= 1 << (bit + NO_MATCH));
                for trace in chunk.shape().traces_with(&matches.selection.spans) {
                    out[trace as usize].bits ^= 1 << bit | 1 << (bit + NO_MATCH);
                }
            }
            Err(_) if traces.len() > 1 && retries < MAX_FILTER_RETRIES => {
                let middle = traces.start.midpoint(traces.end);
                left.extend([traces.start..middle, middle..traces.end]);
                retries += 2;
            }
            Err(_) => {}
        }
        pause().await;
    }
}
