//! Metrics queries.

mod by_window;

use std::ops::ControlFlow;

use async_trait::async_trait;
use vivace_columns::{Bitmap, Chunk, Column, Level, LoadError, Selection};
use vivace_engine::{
    Compiler, Dedicated, Filter, Keep, MatchedFilters, Part, Plan, Scope, find, select,
};
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, ExcludedTraces, JobOutput, MetricsQuestion, Partial};
use vivace_query_metrics::{CompareError, MetricsLeaf, MetricsPlan, Partials, Sampler, Sampling};
use vivace_traceql::{Field, Intrinsic, parse};

pub(super) use self::by_window::{CountingByWindow, WindowOfTrace};
use super::masked::{InPlace, Shortcut};
use super::walk::{VisitError, Visitor};
use crate::Error;
use crate::FoundMemory;
use crate::JobAnswer;

pub(super) struct CountPlan {
    pub metrics: MetricsPlan,
    /// By leaf of `metrics`: what chooses the spans.
    pub(super) plans: Vec<Plan>,
    /// By leaf: what `compare` sets apart.
    compared: Vec<Option<Filter>>,
    /// Columns that several leaves read. The first of them would load one only for its own traces.
    shared: Vec<Column>,
    /// It is for a restricted reader.
    is_masked: bool,
}

impl CountPlan {
    pub fn new(
        question: &MetricsQuestion,
        dedicated: &Dedicated,
        is_masked: bool,
    ) -> Result<Self, Error> {
        let MetricsQuestion {
            query,
            request,
            allow_unsafe_hints,
        } = question;
        let query = parse(query)?;
        let metrics = MetricsPlan::new(&query, *request, *allow_unsafe_hints)?;
        let metrics = metrics.with_dedicated(|field| dedicated.has(field));
        let mut plans = Vec::new();
        let mut compared = Vec::new();
        let (mut read, mut shared) = (Vec::new(), Vec::new());
        for leaf in metrics.leaves() {
            let fields = leaf.fields_of_function();
            let mut plan = Plan::new(leaf.pipeline(), &fields, dedicated)?;
            if query.typed_hints(false).first_event() {
                plan.read_only_first_event(&fields);
            }
            let mut own = columns_of(leaf);
            own.extend_from_slice(plan.implied_columns());
            plans.push(plan);
            shared.extend(own.iter().filter(|one| read.contains(*one)).cloned());
            read.extend(own);
            let filter = leaf.compare_filter();
            let compiled = filter.map(|filter| Compiler::default().filter(filter));
            compared.push(compiled.transpose()?);
        }
        Ok(Self {
            metrics,
            plans,
            compared,
            shared,
            is_masked,
        })
    }

    /// Whether traces must be evaluated with all of their spans at once.
    pub fn needs_whole_traces(&self) -> bool {
        self.plans.iter().any(Plan::needs_whole_traces)
    }

    /// Whether it reads the value of `nestedSetParent`, beyond whether a span is a root.
    pub fn reads_parent_numbers(&self) -> bool {
        let field = Field::Intrinsic(Intrinsic::NestedSetParent);
        self.plans.iter().any(Plan::matches_by_parent_numbers)
            || self
                .compared
                .iter()
                .flatten()
                .any(|filter| filter.needs().parent_numbers)
            || self
                .metrics
                .leaves()
                .iter()
                .any(|leaf| leaf.fields_of_function().contains(&field))
    }

    /// Whether a trace whose parts have met these filters can have a span that counts.
    pub fn may_match(&self, met: MatchedFilters) -> bool {
        self.plans.iter().any(|plan| plan.may_match(met))
    }

    pub fn has_comparison(&self) -> bool {
        self.compared.iter().any(Option::is_some)
    }

    async fn load_shared(&self, chunk: &mut dyn Chunk) -> Result<(), VisitError> {
        // A regrouped chunk has no columns of nested sets, and loads each column for all its traces anyway.
        if !self.shared.is_empty() && chunk.nested_sets().is_none() {
            chunk
                .load(&self.shared, None)
                .await
                .map_err(VisitError::load)?;
        }
        Ok(())
    }

    /// Returns those of some spans (None: all) that a leaf counts, and the parts of excluded traces that it has matched.
    async fn matches(
        &self,
        leaf: usize,
        chunk: &mut dyn Chunk,
        among: Option<&Bitmap>,
        excluded: Option<&ExcludedTraces>,
    ) -> Result<(Selection, Vec<Part>), VisitError> {
        let is_split = |id: TraceId| excluded.is_some_and(|excluded| excluded.contains(&id));
        let scope = Scope {
            window: None,
            enough: None,
            among,
            is_split: match excluded {
                Some(_) => Some(&is_split),
                None => None,
            },
        };
        let mut matches = find(&self.plans[leaf], chunk, &scope, vivace_shards::breathe).await?;
        if self.plans.len() > 1 {
            // What each plan has met is not kept apart.
            let parts = matches.split_parts.iter_mut();
            parts.for_each(|part| part.met = MatchedFilters::ANY);
        }
        Ok((matches.selection, matches.split_parts))
    }

    /// Loads what a leaf without `compare` reads of its matches.
    async fn load_counted(
        &self,
        number: usize,
        chunk: &mut dyn Chunk,
        selection: &Selection,
    ) -> Result<(), VisitError> {
        let (leaf, load) = (&self.metrics.leaves()[number], VisitError::load);
        let columns = columns_with_labels(leaf);
        if self.metrics.leaves().len() == 1 {
            let mut keep = Keep::all();
            keep.set(chunk, &selection.spans);
            let loaded = chunk.load_selected(&columns, keep.traces(), &selection.spans);
            loaded.await.map_err(load)?;
        } else {
            chunk.load(&columns, None).await.map_err(load)?;
        }
        load_members(chunk, &columns).await.map_err(load)?;
        if leaf.needs_trace_ids() {
            chunk.load_trace_ids().await.map_err(load)?;
        }
        Ok(())
    }
}

/// Of all fields that it names.
fn columns_of(leaf: &MetricsLeaf) -> Vec<Column> {
    leaf.fields().iter().flat_map(Column::of_field).collect()
}

/// Exemplars show the fields of a query that are loaded. Which ones a filter loads depends on dictionaries, so on where a span is stored,
/// and on the values of hidden spans.
fn columns_with_labels(leaf: &MetricsLeaf) -> Vec<Column> {
    let mut columns = leaf.columns();
    if leaf.needs_trace_ids() {
        for column in columns_of(leaf) {
            if !columns.contains(&column) {
                columns.push(column);
            }
        }
    }
    columns
}

/// Loads which events and links the spans have, if any of the columns are theirs.
async fn load_members(chunk: &mut dyn Chunk, columns: &[Column]) -> Result<(), LoadError> {
    let has = |level| columns.iter().any(|column| column.level() == level);
    if has(Level::Event) {
        chunk.load_events().await?;
    }
    if has(Level::Link) {
        chunk.load_links().await?;
    }
    Ok(())
}

/// Spans of one source, counted.
pub(super) struct Counting<'j> {
    plan: &'j CountPlan,
    /// Traces that are split, or are being redacted.
    excluded: Option<&'j ExcludedTraces>,
    pub partials: Partials,
    pub parts: Vec<Part>,
    sampler: Option<Sampler>,
    /// It is for a restricted reader or on live data, and has met no visible span.
    is_blank: bool,
    /// Unlike blocks, live data is not chosen by the range. So only a span in the range ends `is_blank`.
    is_live: bool,
    /// Of `partials` and `parts`.
    memory: FoundMemory,
}

impl<'j> Counting<'j> {
    /// Only parts of the data are sampled. Whole traces are few, and all are taken. A restricted reader's spans are never sampled:
    /// sidecars answer exactly, and whether a block has a usable one depends on hidden spans.
    pub fn new(plan: &'j CountPlan, excluded: Option<&'j ExcludedTraces>, is_part: bool) -> Self {
        let sampling = plan.metrics.sampling();
        let is_sampled = sampling != Sampling::None && is_part && !plan.is_masked;
        Self {
            plan,
            excluded,
            partials: plan.metrics.new_partials(),
            parts: Vec::new(),
            sampler: is_sampled.then(|| Sampler::new(sampling)),
            is_blank: plan.is_masked,
            is_live: false,
            memory: FoundMemory::default(),
        }
    }

    pub fn set_live(&mut self) {
        (self.is_live, self.is_blank) = (true, true);
    }

    pub fn answer(mut self) -> JobAnswer {
        if self.is_blank {
            // A job that has run makes series of zeros, which would tell of hidden spans, or hide that traces have stopped.
            self.partials = self.plan.metrics.no_partials();
        }
        if let Some(sampler) = &self.sampler {
            self.partials.multiply(sampler.factor());
        }
        JobAnswer {
            partial: Partial {
                found: JobOutput::Metrics(self.partials),
                split_parts: self.parts,
                cost: Cost::default(),
            },
            memory: self.memory,
        }
    }
}

#[async_trait(?Send)]
impl Visitor for Counting<'_> {
    async fn visit(&mut self, chunk: &mut dyn Chunk) -> Result<ControlFlow<()>, VisitError> {
        let sampled = self.sample(chunk);
        self.count_among(chunk, sampled.as_ref()).await
    }
}

#[async_trait(?Send)]
impl Shortcut for Counting<'_> {
    async fn in_place(
        &mut self,
        chunk: &mut dyn Chunk,
        visible: Bitmap,
    ) -> Result<InPlace, VisitError> {
        let flow = self.count_among(chunk, Some(&visible)).await?;
        Ok(InPlace::Done(flow))
    }
}

impl Counting<'_> {
    /// Counts those of some spans (None: all) that match.
    async fn count_among(
        &mut self,
        chunk: &mut dyn Chunk,
        among: Option<&Bitmap>,
    ) -> Result<ControlFlow<()>, VisitError> {
        self.note_spans(chunk, among).await?;
        self.plan.load_shared(chunk).await?;
        let mut all_matched = Bitmap::empty(chunk.shape().spans());
        for number in 0..self.plan.plans.len() {
            let (selection, parts) = self
                .plan
                .matches(number, chunk, among, self.excluded)
                .await?;
            self.parts.extend(parts);
            all_matched.or(&selection.spans);
            if !selection.spans.is_empty() {
                self.count(number, chunk, &selection).await?;
            }
        }
        if let Some(sampler) = &mut self.sampler {
            sampler.matched_spans(&all_matched, chunk.shape());
        }
        self.charge_memory()?;
        Ok(ControlFlow::Continue(()))
    }

    /// It has met some spans (None: all) of a chunk.
    async fn note_spans(
        &mut self,
        chunk: &mut dyn Chunk,
        among: Option<&Bitmap>,
    ) -> Result<(), VisitError> {
        self.is_blank =
            self.is_blank && self.is_live && !self.has_span_in_range(chunk, among).await?;
        Ok(())
    }

    fn charge_memory(&mut self) -> Result<(), VisitError> {
        let bytes = self.partials.memory_bytes() + size_of_val(&self.parts[..]);
        self.memory.is_now(bytes).map_err(VisitError::Other)
    }

    async fn has_span_in_range(
        &self,
        chunk: &mut dyn Chunk,
        among: Option<&Bitmap>,
    ) -> Result<bool, VisitError> {
        let loaded = chunk.load(&[Column::SpanStart], None).await;
        loaded.map_err(VisitError::load)?;
        let (request, starts) = (self.plan.metrics.request(), chunk.cells(&Column::SpanStart));
        Ok((0..chunk.shape().spans()).any(|span| {
            starts.is_some_and(|all| (request.start..=request.end).contains(&all.bits_of(span)))
                && among.is_none_or(|among| among.contains(span))
        }))
    }

    /// Spans of the chunk that are read; None: all.
    fn sample(&mut self, chunk: &dyn Chunk) -> Option<Bitmap> {
        let sampler = self.sampler.as_mut()?;
        let shape = chunk.shape();
        let mut traces = Bitmap::full(shape.traces());
        sampler.keep_traces(&mut traces);
        let mut spans = shape.spans_of_all(&traces);
        sampler.keep_spans(&mut spans);
        Some(spans)
    }

    async fn count(
        &mut self,
        number: usize,
        chunk: &mut dyn Chunk,
        selection: &Selection,
    ) -> Result<(), VisitError> {
        let (metrics, pause) = (&self.plan.metrics, vivace_shards::breathe);
        let partials = &mut self.partials;
        let (leaf, load) = (&metrics.leaves()[number], VisitError::load);
        if let Some(filter) = &self.plan.compared[number] {
            if leaf.needs_trace_ids() {
                let labels = columns_of(leaf);
                chunk.load(&labels, None).await.map_err(load)?;
                load_members(chunk, &labels).await.map_err(load)?;
            }
            // Columns that the filter needs and nobody has loaded yet are loaded for all traces: another leaf may need them.
            let mut keep = Keep::all();
            let selected = select(filter, chunk, &selection.spans, &mut keep, pause).await?;
            let counted = metrics.observe_compare(
                number,
                partials,
                chunk,
                selection,
                &selected.spans,
                1.0,
                pause,
            );
            return counted.await.map_err(|error| match error {
                CompareError::Chunk(error) => load(error),
                error => internal(&error),
            });
        }
        self.plan.load_counted(number, chunk, selection).await?;
        self.observe(number, chunk, selection).await
    }

    async fn observe(
        &mut self,
        number: usize,
        chunk: &dyn Chunk,
        selection: &Selection,
    ) -> Result<(), VisitError> {
        let (metrics, pause) = (&self.plan.metrics, vivace_shards::breathe);
        let counted = metrics.observe(number, &mut self.partials, chunk, selection, 1.0, pause);
        counted.await.map_err(|error| internal(&error))
    }
}

fn internal(error: &dyn std::fmt::Display) -> VisitError {
    VisitError::Other(Error::Internal {
        why: error.to_string(),
    })
}
