//! The shortcut of a restricted search: filters run on the stored chunk, and only traces that can get into the answer are joined.
//!
//! What is computed in place only rules traces out and ranks them. The joined chunk decides, so the result is that of joining all
//! visible spans, wherever the ranges end.

use std::collections::BinaryHeap;
use std::ops::ControlFlow;

use async_trait::async_trait;
use vivace_columns::{Bitmap, Chunk, Column};
use vivace_engine::{
    AnswerOptions, Order, Scope, SortPosition, TraceResult, answer, find, traces_of,
};
use vivace_protocol::internal::Cost;
use vivace_shards::breathe;
use vivace_traceql::Intrinsic;

use crate::limits::FIRST_JOINED_TRACES;
use crate::query::search::SearchPlan;
use crate::query::split::gather::Gathering;
use crate::query::walk::{VisitError, Visitor};

const TIMES: [Column; 2] = [Column::SpanStart, Column::Intrinsic(Intrinsic::Duration)];

/// The traces that a search would take from the joined `visible` spans of a chunk. `until`: later ones in the order are of no use.
pub(in crate::query) async fn search(
    plan: &SearchPlan,
    chunk: &mut dyn Chunk,
    visible: &Bitmap,
    until: Option<SortPosition>,
) -> Result<Vec<TraceResult>, VisitError> {
    // No window: the stored times of a trace leave out a visible span that is the copy of a hidden one.
    let scope = Scope {
        among: Some(visible),
        ..Scope::default()
    };
    let passing = match plan.passes_all {
        true => visible.clone(),
        false => {
            find(&plan.plan, chunk, &scope, breathe)
                .await?
                .selection
                .spans
        }
    };
    if passing.is_empty() {
        return Ok(Vec::new());
    }
    let are_few = passing.count() as usize <= FIRST_JOINED_TRACES;
    let keep = are_few.then(|| traces_of(chunk.shape(), &passing));
    let loaded = chunk.load(&TIMES, keep.as_ref()).await;
    loaded.map_err(VisitError::load)?;
    chunk.load_trace_ids().await.map_err(VisitError::load)?;

    let mut best = Best {
        plan,
        until,
        traces: Vec::new(),
    };
    let mut candidates = Candidates {
        plan,
        visible,
        unseen: passing,
        ranked: BinaryHeap::new(),
    };
    let (looked, mut count) = (plan.plan.looked(), best.limit().min(FIRST_JOINED_TRACES));
    loop {
        let traces = candidates.take(chunk, count, best.until);
        if traces.is_empty() {
            return Ok(best.traces);
        }
        let all = chunk.trace_ids().unwrap_or_default();
        let id = |trace: &u32| all.get(*trace as usize).copied();
        let ids: Vec<_> = traces.iter().filter_map(id).collect();
        // A column is loaded once, so the first of several ranges has to load it for the others too.
        let gathering = Gathering::new(&ids, &looked, !candidates.is_empty(), None);
        gathering.add_among(0, chunk, Some(visible)).await?;
        // The walk counts what is read of the stored chunk.
        let next = gathering.show(&mut best, &mut Cost::default()).await;
        match next.map_err(VisitError::Other)? {
            ControlFlow::Continue(next) => count = next,
            ControlFlow::Break(()) => return Ok(best.traces),
        }
    }
}

/// Traces with a passing span that have not been joined yet.
struct Candidates<'c> {
    plan: &'c SearchPlan,
    visible: &'c Bitmap,
    /// Passing spans of the traces that are neither taken nor in `ranked`.
    unseen: Bitmap,
    /// For `Order::Newest`: the latest start that a joined trace can have, and its number.
    ranked: BinaryHeap<(u64, u32)>,
}

impl Candidates<'_> {
    fn is_empty(&self) -> bool {
        self.unseen.is_empty() && self.ranked.is_empty()
    }

    /// The `count` most promising ones, ascending.
    fn take(&mut self, chunk: &dyn Chunk, count: usize, until: Option<SortPosition>) -> Vec<u32> {
        let AnswerOptions { order, from, .. } = self.plan.options;
        let [Some(starts), Some(durations)] = TIMES.each_ref().map(|one| chunk.cells(one)) else {
            return Vec::new();
        };
        let (shape, is_ranked) = (chunk.shape(), order == Order::Newest);
        let (first, mut last) = (*self.plan.window.start(), *self.plan.window.end());
        if let Some(from) = from.filter(|_| is_ranked) {
            last = last.min(from.nanos);
        }
        let earliest = until.map_or(0, |until| until.nanos);
        // Joining drops copies of spans and ignores starts of 0: the trace starts with one of its spans, not always the first.
        let latest_start = |trace: u32| {
            let (mut least, mut most, mut end) = (u64::MAX, 0, 0);
            for span in self.visible.iter_range(shape.spans_of(trace)) {
                let start = starts.bits_of(span);
                (least, most) = (least.min(start), most.max(start));
                end = end.max(start.saturating_add(durations.bits_of(span)));
            }
            (least <= last && end >= first && most >= earliest).then_some((most, trace))
        };
        let unseen = shape.traces_with(&self.unseen).filter_map(latest_start);
        if !is_ranked {
            let traces: Vec<u32> = unseen.take(count).map(|(_, trace)| trace).collect();
            let seen = match traces.last() {
                Some(trace) if traces.len() == count => shape.spans_of(*trace).end,
                _ => shape.spans(),
            };
            let mut before = Bitmap::empty(shape.spans());
            before.insert_range(0..seen);
            self.unseen.subtract(&before);
            return traces;
        }
        self.ranked.extend(unseen);
        self.unseen = Bitmap::empty(shape.spans());
        let ranked = std::iter::from_fn(|| self.ranked.pop()).take(count);
        let useful = ranked.take_while(|(start, _)| *start >= earliest);
        let mut traces: Vec<u32> = useful.map(|(_, trace)| trace).collect();
        traces.sort_unstable();
        traces
    }
}

/// The first traces of the order among the ranges that were joined so far.
struct Best<'p> {
    plan: &'p SearchPlan,
    until: Option<SortPosition>,
    traces: Vec<TraceResult>,
}

impl Best<'_> {
    fn limit(&self) -> usize {
        match self.plan.options.limit {
            0 => usize::MAX,
            limit => limit as usize,
        }
    }
}

#[async_trait(?Send)]
impl Visitor for Best<'_> {
    async fn visit(&mut self, chunk: &mut dyn Chunk) -> Result<ControlFlow<()>, VisitError> {
        let SearchPlan {
            plan,
            window,
            options,
            ..
        } = self.plan;
        let scope = Scope {
            window: Some(window.clone()),
            ..Scope::default()
        };
        let matches = find(plan, chunk, &scope, breathe).await?;
        let found = answer(plan, chunk, matches, *options, self.until, breathe);
        self.traces.extend(found.await?);
        let (limit, order) = (self.limit(), options.order);
        if self.traces.len() < limit {
            return Ok(ControlFlow::Continue(()));
        }
        if order == Order::Any {
            self.traces.truncate(limit);
            return Ok(ControlFlow::Break(()));
        }
        self.traces.sort_unstable_by_key(|trace| trace.place(order));
        self.traces.truncate(limit);
        self.until = self.traces.last().map(|trace| trace.place(order));
        Ok(ControlFlow::Continue(()))
    }
}
