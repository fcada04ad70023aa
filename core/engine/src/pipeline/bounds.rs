//! Rules traces out before their spansets are built.

use vivace_columns::{Bitmap, Chunk, Selection, Shape};
use vivace_traceql::{Form, SpansetOp};

use super::plan::{Plan, SetExpr, Step};
use crate::error::EngineError;
use crate::filter::Rows;
use crate::keep::Keep;

/// Codes share so many counters, which only raises the bound.
const COUNTERS: usize = 64;

/// An upper bound of the spans that a spanset of a trace has when it reaches a `count()`. Bounds of a trace's parts add up.
pub(super) struct SpanBound {
    /// By span, the codes of the query's first `by`.
    codes: Option<Vec<u32>>,
    /// Every span is a candidate, so none need be counted.
    are_all: bool,
}

impl SpanBound {
    /// Loads the column of the first `by` for the traces of `candidates`, if it tightens the bound.
    pub async fn load(
        plan: &Plan,
        chunk: &mut dyn Chunk,
        candidates: &Bitmap,
    ) -> Result<Self, EngineError> {
        let are_all = candidates.is_full();
        let is_filter = |step: &&Step| matches!(step, Step::Set(SetExpr::Filter(_)));
        let expr = match plan.steps.iter().find(|step| !is_filter(step)) {
            Some(Step::By { expr, .. }) if plan.least_spans > 1 && !candidates.is_empty() => {
                &plan.exprs[*expr]
            }
            _ => {
                return Ok(Self {
                    codes: None,
                    are_all,
                });
            }
        };
        let mut keep = Keep::all();
        keep.set(chunk, candidates);
        let columns: Vec<_> = expr.columns().collect();
        let loaded = chunk.load(&columns, keep.traces()).await;
        loaded.map_err(EngineError::Load)?;
        let selection = Selection::default();
        let codes = expr.codes(&Rows::of_spans(&*chunk, &expr.fields, &selection));
        Ok(Self { codes, are_all })
    }

    /// The bound of one trace, whose candidates are still those of `load`. It is tightened only where it is at least `worth`.
    #[inline]
    pub fn of(&self, shape: &Shape, candidates: &Bitmap, trace: u32, worth: usize) -> usize {
        let spans = shape.spans_of(trace);
        let count = match self.are_all {
            true => spans.len(),
            false => candidates.count_of(spans.clone()) as usize,
        };
        let codes = self.codes.as_ref();
        let codes = codes.and_then(|codes| codes.get(spans.start as usize..spans.end as usize));
        let Some(codes) = codes.filter(|_| (worth..=u8::MAX.into()).contains(&count)) else {
            return count;
        };
        let (mut counters, mut largest) = ([0_u8; COUNTERS], 0);
        let mut add = |code: u32| {
            let counter = &mut counters[code as usize % COUNTERS];
            *counter += 1;
            largest = largest.max(*counter);
        };
        match count == codes.len() {
            true => codes.iter().copied().for_each(add),
            false => candidates
                .iter_range(spans.clone())
                .for_each(|span| add(codes[(span - spans.start) as usize])),
        }
        largest.into()
    }
}

impl Plan {
    /// Filters of the first step that must each pass a span of a trace, or the step yields nothing.
    pub(super) fn required_filters(&self) -> Vec<usize> {
        match self.steps.first() {
            Some(Step::Set(expr)) => required(expr).unwrap_or_default(),
            _ => Vec::new(),
        }
    }
}

/// None: it has a nested pipeline, whose errors must not be skipped.
fn required(expr: &SetExpr) -> Option<Vec<usize>> {
    match expr {
        SetExpr::Filter(number) => Some(vec![*number]),
        SetExpr::Pipeline(_) => None,
        SetExpr::Binary { op, left, right } => {
            let (left, right) = (required(left)?, required(right)?);
            Some(match op {
                SpansetOp::Or => Vec::new(),
                SpansetOp::Structural {
                    form: Form::Negated,
                    ..
                } => right,
                SpansetOp::And | SpansetOp::Structural { .. } => [left, right].concat(),
            })
        }
    }
}
