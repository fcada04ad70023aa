//! The sort keys of a restricted reader's newest-first search. The stored times of a trace include hidden spans, so they are computed
//! from the visible spans, as a join computes them (HIDDEN).

use std::ops::ControlFlow;

use async_trait::async_trait;
use vivace_columns::{Bitmap, Chunk, Column};
use vivace_engine::{Order, Scope, SortPosition, find};
use vivace_protocol::internal::{Cost, JobOutput, Mask, Partial};
use vivace_shards::breathe;
use vivace_traceql::Intrinsic;

use super::SearchPlan;
use super::sort_keys::Top;
use crate::query::walk::{VisitError, Visitor};
use crate::{Error, FoundMemory, JobAnswer};

const DURATION: Column = Column::Intrinsic(Intrinsic::Duration);

/// Keeps the newest traces with a visible span that passes the filters. The query must read only the spans' own values.
pub(in crate::query) struct VisibleSortKeys<'j> {
    plan: &'j SearchPlan,
    mask: &'j Mask,
    top: Top,
}

impl<'j> VisibleSortKeys<'j> {
    /// None: the search has another order or no limit, or a filter can fail. The filters also meet traces outside the time range.
    pub fn new(plan: &'j SearchPlan, mask: &'j Mask) -> Option<Self> {
        let options = plan.options;
        let top = Top {
            options,
            places: Vec::new(),
        };
        (options.order == Order::Newest && options.limit > 0 && plan.never_fails).then_some(Self {
            plan,
            mask,
            top,
        })
    }

    pub fn answer(self) -> Result<JobAnswer, Error> {
        let mut memory = FoundMemory::default();
        memory.is_now(size_of_val(&self.top.places[..]))?;
        let partial = Partial {
            found: JobOutput::SortKeys(self.top.places),
            split_parts: Vec::new(),
            cost: Cost::default(),
        };
        Ok(JobAnswer { partial, memory })
    }

    /// Returns the traces with a passing span that start early enough for the time range, and late enough to be among the newest.
    fn starts_of_candidates(
        &self,
        chunk: &dyn Chunk,
        visible: &Bitmap,
        passing: &Bitmap,
    ) -> Vec<(u32, u64)> {
        let (shape, starts) = (chunk.shape(), chunk.cells(&Column::SpanStart));
        let earliest = self.top.until().map_or(0, |until| until.nanos);
        let wanted = earliest..=*self.plan.window.end();
        let with_start = |trace: u32| {
            let spans = visible.iter_range(shape.spans_of(trace));
            let starts = spans.filter_map(|span| Some(starts?.bits_of(span)));
            // A span without times has the start 0.
            let start = starts.filter(|start| *start != 0).min().unwrap_or(0);
            wanted.contains(&start).then_some((trace, start))
        };
        shape.traces_with(passing).filter_map(with_start).collect()
    }

    /// Drops the traces whose visible spans all end before the time range.
    async fn drop_ended(
        &self,
        chunk: &mut dyn Chunk,
        visible: &Bitmap,
        candidates: &mut Vec<(u32, u64)>,
    ) -> Result<(), VisitError> {
        let range_start = *self.plan.window.start();
        if candidates.iter().all(|(_, start)| *start >= range_start) {
            return Ok(());
        }
        let loaded = chunk.load(&[DURATION], None).await;
        loaded.map_err(VisitError::load)?;
        let times = chunk.cells(&Column::SpanStart).zip(chunk.cells(&DURATION));
        let reaches_range = |span: u32| {
            times.is_some_and(|(starts, durations)| {
                starts.bits_of(span).saturating_add(durations.bits_of(span)) >= range_start
            })
        };
        candidates.retain(|&(trace, _)| {
            let spans = chunk.shape().spans_of(trace);
            visible.iter_range(spans).any(reaches_range)
        });
        Ok(())
    }
}

#[async_trait(?Send)]
impl Visitor for VisibleSortKeys<'_> {
    async fn visit(&mut self, chunk: &mut dyn Chunk) -> Result<ControlFlow<()>, VisitError> {
        let visible = self.mask.visible(chunk, breathe).await?;
        let passing = if self.plan.passes_all || visible.is_empty() {
            visible.clone()
        } else {
            let scope = Scope {
                among: Some(&visible),
                ..Scope::default()
            };
            let matches = find(&self.plan.plan, chunk, &scope, breathe).await?;
            matches.selection.spans
        };
        if passing.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        let loaded = chunk.load(&[Column::SpanStart], None).await;
        loaded.map_err(VisitError::load)?;
        let mut candidates = self.starts_of_candidates(chunk, &visible, &passing);
        self.drop_ended(chunk, &visible, &mut candidates).await?;
        if !candidates.is_empty() {
            chunk.load_trace_ids().await.map_err(VisitError::load)?;
            let ids = chunk.trace_ids().unwrap_or_default();
            self.top
                .add(candidates.iter().filter_map(|&(trace, nanos)| {
                    let trace = *ids.get(trace as usize)?;
                    Some(SortPosition { nanos, trace })
                }));
        }
        Ok(ControlFlow::Continue(()))
    }
}
