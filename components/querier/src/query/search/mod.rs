//! Searches.

pub(super) mod block;
pub(super) mod masked;
pub(super) mod probe;
pub(super) mod sort_keys;
pub(super) mod visible_sort_keys;

use std::cell::Cell;
use std::collections::HashMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use async_trait::async_trait;
use vivace_columns::{Bitmap, Chunk, Column, Level};
use vivace_engine::{
    AnswerOptions, Dedicated, Order, Part, Plan, Scope, SortPosition, TraceResult, answer, find,
};
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, ExcludedTraces, JobOutput, Partial, SearchQuestion};
use vivace_traceql::{BinaryOp, Element, Expr, Query, SpansetExpr, Static, UnaryOp, parse};

use super::masked::{InPlace, Shortcut};
use super::search::probe::{Needed, Probes};
use super::walk::{VisitError, Visitor};
use crate::Error;
use crate::FoundMemory;
use crate::JobAnswer;

static WINDOW_COLUMNS: [Column; 2] = [Column::TraceStart, Column::TraceEnd];

pub(super) struct SearchPlan {
    pub query: Arc<str>,
    pub plan: Plan,
    /// The plan of `{}`, for traces that are known to match.
    pub unfiltered: Box<Plan>,
    /// Unix nanoseconds: traces that overlap.
    pub window: RangeInclusive<u64>,
    pub options: AnswerOptions,
    /// It has only filters that no value makes fail.
    pub never_fails: bool,
    /// It has no condition.
    pub passes_all: bool,
    /// Jobs ask the projection before they probe. It has only filters, and reads an attribute without a column of its own, so a probe
    /// would decompress the dictionaries of all such attributes. A job that finds its matches to be common clears this.
    pub prefers_projection: Cell<bool>,
    needed: Needed,
}

impl SearchPlan {
    /// The longest traces can't be told by their parts; those that start last can be found by them.
    pub fn needs_whole_traces(&self) -> bool {
        self.plan.needs_whole_traces() || self.options.order == Order::Slowest
    }

    pub fn new(question: &SearchQuestion, dedicated: &Dedicated) -> Result<Self, Error> {
        let query = parse(&question.query)?;
        let has_only = |filters: fn(&Expr) -> bool| {
            let pipeline = query.search_pipeline().into_iter();
            let mut elements = pipeline.flat_map(|one| &one.elements);
            elements.all(|element| match element {
                Element::Spanset(SpansetExpr::Filter(expr)) => filters(expr),
                element => matches!(element, Element::Select(_)),
            })
        };
        let plan = pipeline_plan(&query, dedicated)?;
        let is_generic = |column: &Column| match column {
            // Their dictionaries are small.
            Column::Attribute(Level::Resource | Level::Scope, _) => false,
            Column::Attribute(..) => !dedicated.has_column(column),
            _ => false,
        };
        Ok(Self {
            prefers_projection: Cell::new(
                plan.is_simple() && plan.matching_columns().iter().any(is_generic),
            ),
            unfiltered: Box::new(pipeline_plan(&parse("{}")?, dedicated)?),
            query: Arc::clone(&question.query),
            never_fails: has_only(never_fails),
            passes_all: has_only(|expr| matches!(expr, Expr::Static(Static::Bool(true)))),
            plan,
            window: question.window.clone(),
            options: question.options,
            needed: Needed::default(),
        })
    }
}

/// Arithmetic and comparisons of two fields can fail.
pub(super) fn never_fails(expr: &Expr) -> bool {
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
    pub plan: &'j SearchPlan,
    /// Traces that are split, or are being redacted.
    excluded: Option<&'j ExcludedTraces>,
    traces: Vec<TraceResult>,
    /// Positions in `traces`.
    ids: HashMap<TraceId, usize, foldhash::fast::RandomState>,
    parts: Vec<Part>,
    /// Of `traces` and `parts`.
    memory: FoundMemory,
    probes: Probes<'j>,
}

impl<'j> Search<'j> {
    pub fn new(plan: &'j SearchPlan, excluded: Option<&'j ExcludedTraces>) -> Self {
        Self {
            plan,
            excluded,
            traces: Vec::new(),
            ids: HashMap::default(),
            parts: Vec::new(),
            memory: FoundMemory::default(),
            probes: Probes::new(&plan.needed),
        }
    }

    /// Keeps no more of an order than is wanted, and says where that ends.
    fn until(&mut self) -> Result<Option<SortPosition>, Error> {
        let AnswerOptions { limit, order, .. } = self.plan.options;
        let limit = limit as usize;
        if order == Order::Any || limit == 0 || self.traces.len() < limit {
            return Ok(None);
        }
        if self.traces.len() > limit {
            self.traces.sort_unstable_by_key(|trace| trace.place(order));
            self.traces.truncate(limit);
            self.ids.clear();
            let ids = self.traces.iter().map(|trace| trace.trace_id);
            self.ids.extend(ids.zip(0..));
            let traces = self.traces.iter().map(TraceResult::memory_bytes);
            let parts = size_of_val(&self.parts[..]);
            self.memory.is_now(traces.sum::<usize>() + parts)?;
        }
        Ok(self.traces.iter().map(|trace| trace.place(order)).max())
    }

    /// Adds what one chunk has, and says whether that is enough.
    async fn add(&mut self, traces: Vec<TraceResult>) -> Result<ControlFlow<()>, Error> {
        // A trace may have parts in several chunks; one stands for it until it is completed. In an order that is the one that ranks
        // first: otherwise the job's last place could lie beyond parts that a chunk has left out.
        let order = self.plan.options.order;
        self.traces.reserve(traces.len());
        self.ids.reserve(traces.len());
        for trace in traces {
            vivace_shards::breathe().await;
            let at = *self.ids.entry(trace.trace_id).or_insert(self.traces.len());
            match self.traces.get_mut(at) {
                None => {
                    self.memory.grows(trace.memory_bytes())?;
                    self.traces.push(trace);
                }
                Some(known) if order != Order::Any && trace.place(order) < known.place(order) => {
                    let more = trace.memory_bytes().saturating_sub(known.memory_bytes());
                    self.memory.grows(more)?;
                    *known = trace;
                }
                Some(_) => {}
            }
        }
        self.until()?;
        Ok(match self.plan.options.enough() {
            Some(enough) if self.traces.len() >= enough => ControlFlow::Break(()),
            _ => ControlFlow::Continue(()),
        })
    }

    /// Returns a search for other rows of the same job.
    pub fn sibling(&self) -> Self {
        Self::new(self.plan, self.excluded)
    }

    /// Adds what a sibling has found in later rows.
    pub async fn merge(&mut self, mut later: Self) -> Result<(), Error> {
        self.memory.grows(size_of_val(&later.parts[..]))?;
        self.parts.append(&mut later.parts);
        self.add(later.traces).await.map(drop)
    }

    /// Returns how many more traces it can use.
    pub fn missing(&self) -> usize {
        self.plan.options.enough().map_or(usize::MAX, |enough| {
            enough.saturating_sub(self.traces.len())
        })
    }

    /// Ends the search without the traces beyond its limit, which depend on where chunks end.
    pub fn keep_first(&mut self) {
        self.traces
            .truncate(self.plan.options.enough().unwrap_or(usize::MAX));
    }

    /// Whether the first rows of a block may have all that it needs.
    pub fn may_probe(&self) -> bool {
        self.plan.options.enough().is_some() && self.plan.needed.is_within_probes()
    }

    pub fn end_probes(&mut self) {
        self.probes.end();
    }

    pub fn answer(self) -> JobAnswer {
        JobAnswer {
            partial: Partial {
                found: JobOutput::Traces(self.traces),
                split_parts: self.parts,
                cost: Cost::default(),
            },
            memory: self.memory,
        }
    }
}

#[async_trait(?Send)]
impl Shortcut for Search<'_> {
    async fn in_place(
        &mut self,
        chunk: &mut dyn Chunk,
        visible: Bitmap,
    ) -> Result<InPlace, VisitError> {
        // Here the filters also meet traces that only hidden spans bring into the window. An error would tell that.
        if !self.plan.never_fails {
            return Ok(InPlace::Join(visible));
        }
        let until = self.until().map_err(VisitError::Other)?;
        let traces = masked::search(self.plan, chunk, &visible, until).await?;
        Ok(InPlace::Done(
            self.add(traces).await.map_err(VisitError::Other)?,
        ))
    }
}

#[async_trait(?Send)]
impl Visitor for Search<'_> {
    fn first_columns(&self) -> &[Column] {
        &WINDOW_COLUMNS
    }

    fn request_bytes(&self, of_store: u64) -> u64 {
        of_store.min(super::walk::PARTIAL_GAP_BYTES)
    }

    fn earliest_start(&self) -> u64 {
        let AnswerOptions { limit, order, .. } = self.plan.options;
        let is_full = limit > 0 && self.traces.len() >= limit as usize;
        let starts = self.traces.iter().map(|trace| trace.start_unix_nano);
        match order == Order::Newest && is_full && self.plan.never_fails {
            true => starts.min().unwrap_or(0),
            false => 0,
        }
    }

    fn next_probe(&mut self, chunk_spans: u64) -> Option<u32> {
        self.plan.options.enough()?;
        self.probes.next(chunk_spans)
    }

    async fn visit(&mut self, chunk: &mut dyn Chunk) -> Result<ControlFlow<()>, VisitError> {
        let SearchPlan {
            plan,
            window,
            options,
            ..
        } = self.plan;
        let excluded = self.excluded;
        let is_split = |id: TraceId| excluded.is_some_and(|excluded| excluded.contains(&id));
        let scope = Scope {
            window: Some(window.clone()),
            among: None,
            enough: options.enough(),
            is_split: match excluded {
                Some(_) => Some(&is_split),
                None => None,
            },
        };
        let mut matches = find(plan, chunk, &scope, vivace_shards::breathe).await?;
        if let Some(enough) = options.enough() {
            let count = || match &matches.sets {
                Some(sets) => sets.len(),
                None => chunk
                    .shape()
                    .traces_with(&matches.selection.spans)
                    .take(enough)
                    .count(),
            };
            if self.probes.has_failed(enough, count) {
                return Ok(ControlFlow::Continue(()));
            }
        }
        let parts = size_of_val(&matches.split_parts[..]);
        self.memory.grows(parts).map_err(VisitError::Other)?;
        self.parts.append(&mut matches.split_parts);
        let until = self.until().map_err(VisitError::Other)?;
        let pause = vivace_shards::breathe;
        let traces = answer(plan, chunk, matches, *options, until, pause);
        self.add(traces.await?).await.map_err(VisitError::Other)
    }
}
