//! Counts the traces of one join apart for several windows of live data, so that each window's result can be cached.

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;

use async_trait::async_trait;
use vivace_columns::{Bitmap, Chunk};
use vivace_model::TraceId;
use vivace_protocol::internal::ExcludedTraces;

use super::{CountPlan, Counting};
use crate::JobAnswer;
use crate::query::walk::{VisitError, Visitor};

/// The number of each trace's window.
pub(in crate::query) type WindowOfTrace = HashMap<TraceId, u16, foldhash::fast::RandomState>;

pub(in crate::query) struct CountingByWindow<'j> {
    plan: &'j CountPlan,
    excluded: Option<&'j ExcludedTraces>,
    window_of_trace: &'j WindowOfTrace,
    countings: BTreeMap<u16, Counting<'j>>,
}

impl<'j> CountingByWindow<'j> {
    /// The plan has no `compare`, and every trace that is shown to it has a window.
    pub fn new(
        plan: &'j CountPlan,
        excluded: Option<&'j ExcludedTraces>,
        window_of_trace: &'j WindowOfTrace,
    ) -> Self {
        Self {
            plan,
            excluded,
            window_of_trace,
            countings: BTreeMap::new(),
        }
    }

    fn counting(&mut self, window: u16) -> &mut Counting<'j> {
        self.countings.entry(window).or_insert_with(|| {
            let mut counting = Counting::new(self.plan, self.excluded, false);
            counting.set_live();
            counting
        })
    }

    pub fn take_answer(&mut self, window: u16) -> JobAnswer {
        let blank = Counting::new(self.plan, None, false);
        std::mem::replace(self.counting(window), blank).answer()
    }

    async fn spans_by_window(
        &self,
        chunk: &mut dyn Chunk,
    ) -> Result<BTreeMap<u16, Bitmap>, VisitError> {
        chunk.load_trace_ids().await.map_err(VisitError::load)?;
        let (shape, mut by_window) = (chunk.shape(), BTreeMap::new());
        for (trace, id) in (0..).zip(chunk.trace_ids().unwrap_or_default()) {
            (by_window.entry(self.window_of_trace[id]))
                .or_insert_with(|| Bitmap::empty(shape.spans()))
                .insert_range(shape.spans_of(trace));
        }
        Ok(by_window)
    }
}

#[async_trait(?Send)]
impl Visitor for CountingByWindow<'_> {
    async fn visit(&mut self, chunk: &mut dyn Chunk) -> Result<ControlFlow<()>, VisitError> {
        let (plan, by_window) = (self.plan, self.spans_by_window(chunk).await?);
        for (window, spans) in &by_window {
            self.counting(*window)
                .note_spans(chunk, Some(spans))
                .await?;
        }
        plan.load_shared(chunk).await?;
        for number in 0..plan.plans.len() {
            let (mut selection, parts) = plan.matches(number, chunk, None, self.excluded).await?;
            for part in parts {
                self.counting(self.window_of_trace[&part.trace])
                    .parts
                    .push(part);
            }
            if selection.spans.is_empty() {
                continue;
            }
            // A column is loaded only once, so this has to be for the matches of all windows.
            plan.load_counted(number, chunk, &selection).await?;
            let matched = selection.spans.clone();
            for (window, spans) in &by_window {
                selection.spans.clone_from(spans);
                selection.spans.and(&matched);
                self.counting(*window)
                    .observe(number, chunk, &selection)
                    .await?;
            }
        }
        for window in by_window.keys() {
            self.counting(*window).charge_memory()?;
        }
        Ok(ControlFlow::Continue(()))
    }
}
