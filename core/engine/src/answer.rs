//! Answers of a search out of what passed (traceql.md §6.3).

use std::sync::Arc;

use vivace_boxed::boxed;
use vivace_columns::{Bitmap, CellKind, Cells, Chunk, Column, Level, Selection};
use vivace_model::SpanId;
use vivace_pause::Pause;
use vivace_traceql::{Field, Intrinsic, Static};

use crate::dedicated::MISSING;
use crate::error::EngineError;
use crate::filter::{Test, without_member};
use crate::order::{Order, SortPosition};
use crate::pipeline::{Matches, Plan, Spanset, Visible};
use crate::result::{SpanResult, SpanSetResult, TraceResult};
use crate::root::root_names;
use crate::value::Val;

/// What of the matches becomes an answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AnswerOptions {
    /// Spans listed of a set; 0: all.
    pub spans_per_set: u32,
    /// Traces; 0: all.
    pub limit: u32,
    /// Which ones, if there are more.
    pub order: Order,
    /// Only those that have this place in the order, or come after it.
    pub from: Option<SortPosition>,
}

impl AnswerOptions {
    /// Whether the first traces of an order are wanted.
    pub fn is_top_k(&self) -> bool {
        self.order != Order::Any && self.limit > 0
    }

    /// After how many matching traces no other one needs to be looked at.
    pub fn enough(&self) -> Option<usize> {
        (self.limit > 0 && self.order == Order::Any).then_some(self.limit as usize)
    }
}

/// A field of listed spans.
struct Listed<'c> {
    name: Arc<str>,
    /// What spans without an event or link have.
    without: Option<Static>,
    /// With whether they are dedicated.
    columns: Vec<(&'c Cells, bool)>,
    values: &'c Visible,
}

/// The traces of a chunk's matches, in the order of the chunk or in that of the options. `until`: those that come later in it are of no use.
#[boxed]
pub async fn answer(
    plan: &Plan,
    chunk: &mut dyn Chunk,
    matches: Matches,
    options: AnswerOptions,
    until: Option<SortPosition>,
    pause: Pause,
) -> Result<Vec<TraceResult>, EngineError> {
    let Matches {
        selection, sets, ..
    } = matches;
    let sets = match sets {
        Some(sets) => sets,
        None => {
            let traces = chunk.shape().traces_with(&selection.spans);
            let traces = traces.take(options.enough().unwrap_or(usize::MAX));
            traces.map(|trace| (trace, Vec::new())).collect()
        }
    };
    let mut sets = chosen(chunk, sets, options, until).await?;
    // The passing spans of a simple query are listed only for the traces that are chosen.
    for (trace, sets) in sets.iter_mut().filter(|(_, sets)| sets.is_empty()) {
        sets.push(Spanset {
            spans: selection
                .spans
                .iter_range(chunk.shape().spans_of(*trace))
                .collect(),
            attributes: Vec::new(),
        });
    }
    if sets.is_empty() {
        return Ok(Vec::new());
    }
    let mut keep = Bitmap::empty(chunk.shape().traces());
    for (trace, _) in &sets {
        keep.insert(*trace);
    }
    let columns = load(plan, chunk, &keep).await?;
    let mut services = Vec::with_capacity(sets.len());
    for (trace, _) in &sets {
        let of_trace = chunk.service_stats(*trace).await;
        services.push(of_trace.map_err(EngineError::Load)?);
        pause().await;
    }
    let numbers: Vec<u32> = sets.iter().map(|(trace, _)| *trace).collect();
    let roots = root_names(chunk, &numbers).await?;
    let view = View::new(plan, &*chunk, &selection, &columns);
    let mut traces = Vec::with_capacity(sets.len());
    for (((trace, sets), services), root) in sets.into_iter().zip(services).zip(roots) {
        let ids = chunk.trace_ids().unwrap_or_default();
        let Some(&trace_id) = ids.get(trace as usize) else {
            continue;
        };
        traces.push(TraceResult {
            trace_id,
            root_service: root.service,
            root_name: root.name,
            start_unix_nano: view.number(&columns.trace_start, trace),
            duration_nano: view.number(&columns.trace_duration, trace),
            services,
            span_sets: sets
                .into_iter()
                .map(|set| view.set(set, options.spans_per_set))
                .collect(),
            sort_key_block: None,
            extent: Default::default(),
        });
        pause().await;
    }
    Ok(traces)
}

/// At most as many traces as are wanted.
async fn chosen(
    chunk: &mut dyn Chunk,
    mut sets: Vec<(u32, Vec<Spanset>)>,
    options: AnswerOptions,
    until: Option<SortPosition>,
) -> Result<Vec<(u32, Vec<Spanset>)>, EngineError> {
    let limit = match options.limit {
        0 => usize::MAX,
        limit => limit as usize,
    };
    let key = match options.order {
        Order::Any => None,
        Order::Newest => Some(Column::TraceStart),
        Order::Slowest => Some(Column::Intrinsic(Intrinsic::TraceDuration)),
    };
    let is_bounded = options.from.is_some() || until.is_some();
    let Some(key) = key.filter(|_| is_bounded || sets.len() > limit) else {
        sets.truncate(limit);
        return Ok(sets);
    };
    let mut keep = Bitmap::empty(chunk.shape().traces());
    for (trace, _) in &sets {
        keep.insert(*trace);
    }
    let loaded = chunk.load(std::slice::from_ref(&key), Some(&keep)).await;
    loaded.map_err(EngineError::Load)?;
    chunk.load_trace_ids().await.map_err(EngineError::Load)?;
    let (nanos, ids) = (chunk.cells(&key), chunk.trace_ids().unwrap_or_default());
    let place = |trace: u32| SortPosition {
        nanos: nanos.map_or(0, |nanos| nanos.get(trace).1),
        trace: ids.get(trace as usize).copied().unwrap_or_default(),
    };
    let mut placed: Vec<_> = sets
        .into_iter()
        .map(|set| (place(set.0), set))
        .filter(|(place, _)| options.from.is_none_or(|from| *place >= from))
        .filter(|(place, _)| until.is_none_or(|until| *place <= until))
        .collect();
    if placed.len() > limit {
        placed.select_nth_unstable_by_key(limit, |(place, _)| *place);
        placed.truncate(limit);
    }
    placed.sort_unstable_by_key(|(place, _)| *place);
    Ok(placed.into_iter().map(|(_, set)| set).collect())
}

/// Columns that every answer has.
struct Common {
    trace_start: Column,
    trace_duration: Column,
    span_id: Column,
    span_start: Column,
    duration: Column,
    name: Column,
}

async fn load(plan: &Plan, chunk: &mut dyn Chunk, keep: &Bitmap) -> Result<Common, EngineError> {
    let intrinsic = Column::Intrinsic;
    let common = Common {
        trace_start: Column::TraceStart,
        trace_duration: intrinsic(Intrinsic::TraceDuration),
        span_id: intrinsic(Intrinsic::SpanId),
        span_start: Column::SpanStart,
        duration: intrinsic(Intrinsic::Duration),
        name: intrinsic(Intrinsic::Name),
    };
    let mut columns = Vec::from([
        intrinsic(Intrinsic::TraceRootService),
        intrinsic(Intrinsic::TraceRootName),
        common.trace_start.clone(),
        common.trace_duration.clone(),
        common.span_id.clone(),
        common.span_start.clone(),
        common.duration.clone(),
    ]);
    if plan.names().is_some() {
        columns.push(common.name.clone());
    }
    for one in listed_fields(plan) {
        columns.extend(Column::of_field(&one.field));
    }
    chunk.expect_summaries();
    let loaded = chunk.load_picked(&columns, keep).await;
    loaded.map_err(EngineError::Load)?;
    let has = |level| columns.iter().any(|column| column.level() == level);
    if has(Level::Event) {
        chunk.load_events().await.map_err(EngineError::Load)?;
    }
    if has(Level::Link) {
        chunk.load_links().await.map_err(EngineError::Load)?;
    }
    chunk.load_trace_ids().await.map_err(EngineError::Load)?;
    Ok(common)
}

/// Fields that stand among the attributes of spans.
fn listed_fields(plan: &Plan) -> impl Iterator<Item = &crate::pipeline::VisibleField> {
    let elsewhere = |field: &Field| {
        matches!(
            field,
            Field::Intrinsic(
                Intrinsic::Name
                    | Intrinsic::Duration
                    | Intrinsic::TraceDuration
                    | Intrinsic::TraceRootName
                    | Intrinsic::TraceRootService
                    | Intrinsic::TraceId
                    | Intrinsic::SpanId
                    | Intrinsic::Parent
            )
        )
    };
    plan.visible
        .iter()
        .filter(move |one| !elsewhere(&one.field))
}

struct View<'c> {
    chunk: &'c dyn Chunk,
    selection: &'c Selection,
    listed: Vec<Listed<'c>>,
    common: &'c Common,
    names: Option<&'c Visible>,
}

impl<'c> View<'c> {
    fn new(
        plan: &'c Plan,
        chunk: &'c dyn Chunk,
        selection: &'c Selection,
        common: &'c Common,
    ) -> Self {
        let listed = listed_fields(plan).map(|one| Listed {
            // The span may have an attribute with the key of its parent's.
            name: match one.field.is_of_parent() {
                true => one.field.to_string().into(),
                false => one.field.bare_key().into(),
            },
            without: match without_member(&one.field) {
                Val::Nil => None,
                value => Some(value.to_static()),
            },
            columns: Column::of_field(&one.field)
                .iter()
                .filter_map(|column| {
                    let cells = chunk.cells(column)?;
                    Some((cells, plan.dedicated.has_column(column)))
                })
                .collect(),
            values: &one.values,
        });
        Self {
            listed: listed.collect(),
            chunk,
            selection,
            common,
            names: plan.names(),
        }
    }

    fn number(&self, column: &Column, owner: u32) -> u64 {
        let cells = self.chunk.cells(column);
        cells.map_or(0, |cells| cells.get(owner).1)
    }

    fn set(&self, set: Spanset, limit: u32) -> SpanSetResult {
        let wanted = match limit {
            0 => set.spans.len(),
            limit => limit as usize,
        };
        SpanSetResult {
            matched: set.spans.len() as u32,
            spans: set
                .spans
                .iter()
                .take(wanted)
                .map(|&span| self.span(span))
                .collect(),
            attributes: set
                .attributes
                .into_iter()
                .map(|(name, value)| match value {
                    Static::Nil => (name, Static::String("nil".into())),
                    value => (name, value),
                })
                .collect(),
        }
    }

    fn span(&self, span: u32) -> SpanResult {
        let mut attributes = Vec::new();
        for listed in &self.listed {
            let before = attributes.len();
            for (cells, is_dedicated) in &listed.columns {
                let value = self.value(cells, span, listed.values);
                let missing = || match listed.values {
                    Visible::All if self.has_no_member(cells.level, span) => listed.without.clone(),
                    Visible::All => (*is_dedicated && self.is_nil(cells, span, true))
                        .then(|| Static::String(MISSING.into())),
                    Visible::Passing { nil, .. } => (*nil && self.is_nil(cells, span, false))
                        .then(|| Static::String(MISSING.into())),
                };
                if let Some(value) = value.or_else(missing) {
                    attributes.push((listed.name.clone(), value));
                }
            }
            if matches!(listed.values, Visible::Passing { or_any: true, .. })
                && attributes.len() == before
            {
                // Resources and scopes are those of many spans: of them only what was asked for is told.
                let own = |cells: &&Cells| !matches!(cells.level, Level::Resource | Level::Scope);
                let mut columns = listed.columns.iter().map(|(cells, _)| *cells).filter(own);
                let any = columns.find_map(|cells| self.value(cells, span, &Visible::All));
                attributes.extend(any.map(|value| (listed.name.clone(), value)));
            }
        }
        SpanResult {
            span_id: SpanId(self.number(&self.common.span_id, span).to_be_bytes()),
            name: self.names.and_then(|names| self.name(span, names)),
            start_unix_nano: self.number(&self.common.span_start, span),
            duration_nano: self.number(&self.common.duration, span),
            attributes,
        }
    }

    /// The name, if the query's conditions let it through.
    fn name(&self, span: u32, names: &Visible) -> Option<Box<str>> {
        let cells = self.chunk.cells(&self.common.name)?;
        match self.value(cells, span, names)? {
            Static::String(name) => Some((&*name).into()),
            _ => None,
        }
    }

    /// Whether a span has no event, or no link.
    fn has_no_member(&self, level: Level, span: u32) -> bool {
        let members = match level {
            Level::Event => self.chunk.events(),
            Level::Link => self.chunk.links(),
            _ => return false,
        };
        members.is_none_or(|members| members.of_span(span).is_empty())
    }

    /// Whether a span has no value at all, which can be told for columns with one owner a span. `hidden`: what queries can't see is
    /// none.
    fn is_nil(&self, cells: &Cells, span: u32, hidden: bool) -> bool {
        let shape = self.chunk.shape();
        let owner = match cells.level {
            Level::Span => Some(span),
            Level::Resource => shape.resource_of_span.get(span as usize).copied(),
            Level::Scope => shape.scope_of_span.get(span as usize).copied(),
            Level::Trace | Level::Event | Level::Link => None,
        };
        owner.is_some_and(|owner| {
            cells.get(owner).0 == CellKind::Nil
                && (hidden || cells.hidden.binary_search(&owner).is_err())
        })
    }

    /// The value that is listed for a span; of events and links the last one that met the conditions, else the last with a value.
    fn value(&self, cells: &Cells, span: u32, values: &Visible) -> Option<Static> {
        let shape = self.chunk.shape();
        let of_owner = |owner: u32| {
            let (kind, bits) = cells.get(owner);
            visible(Val::of_cell(cells, kind, bits), values)
        };
        let of_span = |owners: &[u32]| owners.get(span as usize).copied();
        let owner = match cells.level {
            Level::Span => Some(span),
            Level::Resource => of_span(&shape.resource_of_span),
            Level::Scope => of_span(&shape.scope_of_span),
            Level::Trace => {
                let after = shape.trace_starts.partition_point(|&start| start <= span);
                after.checked_sub(1).map(|trace| trace as u32)
            }
            Level::Event => {
                let members = self.chunk.events().map(|events| events.of_span(span));
                let chosen = self.selection.last_event_of_span.get(&span).copied();
                let mut all = chosen.into_iter().chain(members.unwrap_or(0..0).rev());
                return all.find_map(of_owner);
            }
            Level::Link => {
                let members = self.chunk.links().map(|links| links.of_span(span));
                let chosen = self.selection.last_link_of_span.get(&span).copied();
                let mut all = chosen.into_iter().chain(members.unwrap_or(0..0).rev());
                return all.find_map(of_owner);
            }
        };
        owner.and_then(of_owner)
    }
}

/// The part of a value that the query's comparisons let through; of arrays the elements that pass.
fn visible(value: Val<'_>, values: &Visible) -> Option<Static> {
    if value.is_nil() {
        return None;
    }
    let Visible::Passing { tests, .. } = values else {
        return Some(value.to_static());
    };
    let Val::Array(array) = value else {
        let passes = tests.iter().any(|test| test.accepts(value));
        return passes.then(|| value.to_static());
    };
    let passes = |one: &Val<'_>| tests.iter().any(|test: &Test| test.accepts_element(*one));
    let mut elements: Vec<Static> = array.iter().filter(passes).map(Val::to_static).collect();
    match elements.len() {
        0 => None,
        1 => elements.pop(),
        _ => Some(Static::array(elements)),
    }
}
