//! Searches.

use std::collections::HashSet;
use std::ops::{ControlFlow, RangeInclusive};

use vivace_columns::{Bitmap, Chunk};
use vivace_engine::{
    AnswerOptions, Dedicated, Order, Part, Place, Plan, Scope, TraceResult, answer, find, traces_of,
};
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, Found, Partial, SearchQuestion, TraceSet};
use vivace_traceql::{BinaryOp, Element, Expr, Query, SpansetExpr, UnaryOp, parse};

use super::found::FoundMemory;
use super::masked::{InPlace, Shortcut};
use super::run::Answer;
use super::walk::{VisitError, Visitor};
use crate::error::Error;

pub(super) struct SearchPlan {
    pub plan: Plan,
    /// Unix nanoseconds: traces that overlap.
    window: RangeInclusive<u64>,
    options: AnswerOptions,
    /// It has only filters that no value makes fail.
    never_fails: bool,
}

impl SearchPlan {
    /// The longest traces can't be told by their parts; those that start last can be found by them.
    pub fn needs_whole_traces(&self) -> bool {
        self.plan.needs_whole_traces() || self.options.order == Order::Slowest
    }

    pub fn new(question: &SearchQuestion, dedicated: &Dedicated) -> Result<Self, Error> {
        let query = parse(&question.query)?;
        let mut elements = query
            .search_pipeline()
            .into_iter()
            .flat_map(|one| &one.elements);
        Ok(Self {
            never_fails: elements.all(|element| match element {
                Element::Spanset(SpansetExpr::Filter(expr)) => never_fails(expr),
                element => matches!(element, Element::Select(_)),
            }),
            plan: pipeline_plan(&query, dedicated)?,
            window: question.window.clone(),
            options: question.options,
        })
    }
}

/// Arithmetic and comparisons of two fields can fail.
fn never_fails(expr: &Expr) -> bool {
    match expr {
        Expr::Static(_) | Expr::Field(_) => true,
        Expr::Unary { op, inner } => *op == UnaryOp::Not && never_fails(inner),
        Expr::Exists(inner) | Expr::NotExists(inner) => never_fails(inner),
        Expr::Binary { op, left, right } => match (op, &**left, &**right) {
            (BinaryOp::And | BinaryOp::Or, ..) => never_fails(left) && never_fails(right),
            (BinaryOp::Compare(_), Expr::Field(_), Expr::Static(_))
            | (BinaryOp::Compare(_), Expr::Static(_), Expr::Field(_)) => true,
            _ => false,
        },
    }
}

/// Of the pipeline that a search runs; of a metrics query it is the one before the function.
pub(super) fn pipeline_plan(query: &Query, dedicated: &Dedicated) -> Result<Plan, Error> {
    let pipeline = query.search_pipeline().ok_or(Error::NoPipeline)?;
    Ok(Plan::new(pipeline, &[], dedicated)?)
}

pub(super) struct Search<'j> {
    plan: &'j SearchPlan,
    /// Traces that may have spans elsewhere.
    apart: Option<&'j TraceSet>,
    traces: Vec<TraceResult>,
    /// Of `traces`.
    ids: HashSet<TraceId>,
    parts: Vec<Part>,
    /// Of `traces` and `parts`.
    memory: FoundMemory,
}

impl<'j> Search<'j> {
    pub fn new(plan: &'j SearchPlan, apart: Option<&'j TraceSet>) -> Self {
        Self {
            plan,
            apart,
            traces: Vec::new(),
            ids: HashSet::new(),
            parts: Vec::new(),
            memory: FoundMemory::default(),
        }
    }

    /// Keeps no more of an order than is wanted, and says where that ends.
    fn until(&mut self) -> Result<Option<Place>, Error> {
        let AnswerOptions { limit, order, .. } = self.plan.options;
        let limit = limit as usize;
        if order == Order::Any || limit == 0 || self.traces.len() < limit {
            return Ok(None);
        }
        if self.traces.len() > limit {
            self.traces.sort_unstable_by_key(|trace| trace.place(order));
            for trace in self.traces.drain(limit..) {
                self.ids.remove(&trace.trace_id);
            }
            let traces = self.traces.iter().map(TraceResult::memory_bytes);
            let parts = size_of_val(&self.parts[..]);
            self.memory.is_now(traces.sum::<usize>() + parts)?;
        }
        Ok(self.traces.iter().map(|trace| trace.place(order)).max())
    }

    pub fn answer(self) -> Answer {
        Answer {
            partial: Partial {
                found: Found::Traces(self.traces),
                apart: self.parts,
                cost: Cost::default(),
            },
            memory: self.memory,
        }
    }
}

impl Shortcut for Search<'_> {
    /// Runs the filters in place: only traces that pass are joined, and searched as any others.
    async fn in_place<C: Chunk>(
        &mut self,
        chunk: &mut C,
        visible: Bitmap,
    ) -> Result<InPlace, VisitError<C::Error>> {
        // Here the filters also meet traces that only hidden spans bring into the window. An error would tell that.
        if !self.plan.never_fails {
            return Ok(InPlace::Join(visible));
        }
        let scope = Scope {
            // The visible spans of a trace end no later than all of its spans.
            window: Some(*self.plan.window.start()..=u64::MAX),
            among: Some(&visible),
            ..Scope::default()
        };
        let matches = find(&self.plan.plan, chunk, &scope, &vivace_shards::breathe).await?;
        let traces = traces_of(chunk.shape(), &matches.selection.spans);
        let mut needed = chunk.shape().spans_of_all(&traces);
        needed.and(&visible);
        Ok(InPlace::Join(needed))
    }
}

impl Visitor for Search<'_> {
    async fn visit<C: Chunk>(
        &mut self,
        chunk: &mut C,
    ) -> Result<ControlFlow<()>, VisitError<C::Error>> {
        let SearchPlan {
            plan,
            window,
            options,
            ..
        } = self.plan;
        let apart = self.apart;
        let is_elsewhere = |id: TraceId| apart.is_some_and(|apart| apart.contains(&id));
        let scope = Scope {
            window: Some(window.clone()),
            among: None,
            enough: options.enough(),
            elsewhere: match apart {
                Some(_) => Some(&is_elsewhere),
                None => None,
            },
        };
        let mut matches = find(plan, chunk, &scope, &vivace_shards::breathe).await?;
        let parts = size_of_val(&matches.elsewhere[..]);
        self.memory.grows(parts).map_err(VisitError::Other)?;
        self.parts.append(&mut matches.elsewhere);
        let until = self.until().map_err(VisitError::Other)?;
        let pause = &vivace_shards::breathe;
        let traces = answer(plan, chunk, matches, *options, until, pause);
        // A trace may have parts in several chunks; one stands for it until it is completed.
        for trace in traces.await? {
            if self.ids.insert(trace.trace_id) {
                let grown = self.memory.grows(trace.memory_bytes());
                grown.map_err(VisitError::Other)?;
                self.traces.push(trace);
            }
        }
        self.until().map_err(VisitError::Other)?;
        let enough = options
            .enough()
            .is_some_and(|enough| self.traces.len() >= enough);
        Ok(match enough {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        })
    }
}
