//! Counts the attributes of a chunk's spans for `compare`.

use std::ops::Range;

use thiserror::Error;
use vivace_boxed::boxed;
use vivace_columns::{
    AttributeTable, Bitmap, Chunk, Column, Level, LoadError, Looked, Selection, Shape,
};
use vivace_pause::{Pacer, Pause};
use vivace_traceql::{ComparedFields, Field, Intrinsic, MetricsFunction, Scope};

use crate::accumulate::Room;
use crate::batch::{Batch, batches, starts_of};
use crate::codes::NO_VALUE;
use crate::compare::Comparison;
use crate::compare_values::{FieldValues, SEVERAL, TableRows};
use crate::exemplar_scan::ExemplarScan;
use crate::labels::field_name;
use crate::leaf::MetricsLeaf;
use crate::limits::{BATCH_SPANS, PAUSE_EVERY};
use crate::observe::ObserveError;
use crate::partials::Partials;
use crate::plan::MetricsPlan;
use crate::weights::Weights;

/// Built-in fields that are compared: those that a span has by itself, and those that follow from its trace.
const SPAN_INTRINSICS: [Intrinsic; 6] = [
    Intrinsic::Name,
    Intrinsic::Status,
    Intrinsic::StatusMessage,
    Intrinsic::Kind,
    Intrinsic::InstrumentationName,
    Intrinsic::InstrumentationVersion,
];
const TRACE_INTRINSICS: [Intrinsic; 3] = [
    Intrinsic::ChildCount,
    Intrinsic::TraceRootName,
    Intrinsic::TraceRootService,
];
/// Levels whose attributes are compared.
const LEVELS: [Level; 3] = [Level::Span, Level::Resource, Level::Scope];

/// Every span has it, if only as `""`. So it is read from its column, and never from the table of attributes.
pub(crate) fn service_name() -> Field {
    Field::attribute(Scope::Resource, "service.name")
}

/// Why a chunk could not be compared.
#[derive(Debug, Error)]
pub enum CompareError {
    #[error(transparent)]
    Observe(#[from] ObserveError),
    #[error("failed to read spans for compare(): {0}")]
    Chunk(#[source] LoadError),
}

/// A span that counts, or several that have all but `span` in common.
#[derive(Clone, Copy, Default)]
struct Counted {
    span: u32,
    interval: u32,
    side: usize,
    weight: f64,
}

impl MetricsLeaf {
    fn compares(&self, fields: ComparedFields) -> bool {
        self.compared.is_none_or(|own| own == fields)
    }

    pub(crate) fn compared_intrinsics(&self) -> impl Iterator<Item = Intrinsic> {
        let of_spans = self
            .compares(ComparedFields::OfSpans)
            .then_some(SPAN_INTRINSICS);
        let of_traces = self
            .compares(ComparedFields::OfTraces)
            .then_some(TRACE_INTRINSICS);
        (of_spans.into_iter().flatten()).chain(of_traces.into_iter().flatten())
    }

    /// The levels whose attributes it compares.
    fn compared_levels(&self) -> &'static [Level] {
        match self.compares(ComparedFields::OfSpans) {
            true => &LEVELS,
            false => &[],
        }
    }
}

impl Partials {
    /// Returns whether the two parts of a divided `compare`, merged into these, have counted as many spans on each side.
    pub fn compared_parts_agree(&self) -> bool {
        /// Extrapolated counts are sums of fractions, which the parts add in different orders.
        const RELATIVE_TOLERANCE: f64 = 1e-12;
        self.leaves.iter().all(|leaf| {
            // Every span has both.
            let [of_spans, of_traces] = [Intrinsic::Name, Intrinsic::TraceRootName]
                .map(|one| leaf.comparison.totals(&field_name(&Field::Intrinsic(one))));
            let mut sides = of_spans.into_iter().zip(of_traces);
            sides.all(|(one, other)| (one - other).abs() <= one * RELATIVE_TOLERANCE)
        })
    }
}

impl MetricsPlan {
    /// Removes from a job's result what belongs to the other part of a divided `compare`. Release 0.5 ignores the hint, and counts all
    /// fields in both parts.
    pub fn keep_compared_part(&self, partials: &mut Partials) {
        for (leaf, part) in self.leaves().iter().zip(&mut partials.leaves) {
            let Some(fields) = leaf.compared else {
                continue;
            };
            let of_traces = TRACE_INTRINSICS.map(|one| field_name(&Field::Intrinsic(one)));
            let wants_traces = fields == ComparedFields::OfTraces;
            (part.comparison).retain(|name| of_traces.contains(name) == wants_traces);
            if wants_traces {
                part.exemplars.slots.iter_mut().for_each(Vec::clear);
            }
        }
    }

    /// What its pipelines and functions look at.
    pub fn looked(&self) -> Looked {
        let mut looked = Looked::default();
        for leaf in self.leaves() {
            let fields = [leaf.fields(), &leaf.fields_of_function()].concat();
            looked.columns.extend(
                fields
                    .iter()
                    .flat_map(Column::of_field)
                    .chain(leaf.columns()),
            );
            if leaf.compare_filter().is_some() && leaf.compares(ComparedFields::OfSpans) {
                looked.tables = LEVELS.into();
                looked.columns.extend(Column::of_field(&service_name()));
            }
        }
        looked
    }

    /// Adds the spans of a chunk to the partial results of a `compare`. `all` are those that the leaf's pipeline selects; `selected`
    /// those of them for which `MetricsLeaf::compare_filter` is true, the function's window not looked at. Loads what it needs.
    #[allow(
        clippy::too_many_arguments,
        reason = "as `observe`, with one set of spans more"
    )]
    #[boxed]
    pub async fn observe_compare(
        &self,
        leaf_index: usize,
        partials: &mut Partials,
        chunk: &mut dyn Chunk,
        all: &Selection,
        selected: &Bitmap,
        factor: f64,
        pause: Pause,
    ) -> Result<(), CompareError> {
        let wrong = ObserveError::NoLeaf { leaf: leaf_index };
        let leaf = self.leaves().get(leaf_index).ok_or(wrong.clone())?;
        let MetricsFunction::Compare { start, end, .. } = *leaf.function() else {
            return Err(ObserveError::WrongFunction { leaf: leaf_index }.into());
        };
        let room = &mut partials.room;
        let part = partials.leaves.get_mut(leaf_index).ok_or(wrong)?;
        if leaf.is_trivially_false() || all.spans.is_empty() {
            return Ok(());
        }
        let fields = load(chunk, leaf, &all.spans).await?;
        let chunk = &*chunk;
        let is_in_window = |unix_nano: u64| {
            let bound = |bound: i64| u64::try_from(bound).unwrap_or(0);
            (start == 0 && end == 0) || (unix_nano > bound(start) && unix_nano <= bound(end))
        };

        let (starts, clock) = (starts_of(chunk)?, self.clock());
        let mut weights = Weights::new(chunk, leaf.extrapolates, factor)?;
        let mut exemplars = ExemplarScan::new(chunk, leaf, all)?;
        let mut batch = Batch::new(chunk.shape().spans());
        let mut counted = Vec::new();
        for range in batches(&all.spans) {
            batch.select(&all.spans, range);
            if self.counted_after > self.request.start {
                batch
                    .spans
                    .retain(|&span| starts.bits_of(span) > self.counted_after);
            }
            batch.place_in_time(starts, &clock);
            weights.weigh(&mut batch);
            for (row, &span) in batch.spans.iter().enumerate() {
                let side = selected.contains(span) && is_in_window(batch.starts[row]);
                batch.groups.push(side.into());
                counted.push(Counted {
                    span,
                    interval: batch.intervals[row],
                    side: side.into(),
                    weight: batch.weights[row],
                });
            }
            exemplars.scan(&batch, &mut part.exemplars);
            pause().await;
        }

        part.comparison.lacks_child_counts |= !chunk.has_child_counts();
        let shared = Shared::new(chunk.shape(), &counted);
        let mut counting = Counting {
            shared: &shared,
            all,
            counted: &counted,
            comparison: &mut part.comparison,
            room,
            fits: true,
        };
        for field in &fields {
            match Column::of_field(field).first().map(Column::level) {
                Some(level @ (Level::Resource | Level::Scope)) => {
                    counting.shared_field(chunk, field, level, pause).await?;
                }
                _ => counting.field(chunk, field, pause).await?,
            }
        }
        for &level in leaf.compared_levels() {
            if let Some(table) = chunk.table(level) {
                counting.table(table, pause).await;
            }
        }
        part.is_cut |= !counting.fits;
        part.comparison
            .prune(room, &mut Pacer::new(pause, PAUSE_EVERY))
            .await;
        Ok(())
    }
}

/// Loads all that is compared; gives the fields that have columns.
async fn load(
    chunk: &mut dyn Chunk,
    leaf: &MetricsLeaf,
    spans: &Bitmap,
) -> Result<Vec<Field>, CompareError> {
    let has_children = chunk.has_child_counts();
    let is_stored = |one: &Intrinsic| has_children || *one != Intrinsic::ChildCount;
    let (intrinsics, levels) = (
        leaf.compared_intrinsics().filter(is_stored),
        leaf.compared_levels(),
    );
    let mut fields: Vec<Field> = intrinsics.map(Field::Intrinsic).collect();
    fields.extend(levels.iter().flat_map(|level| chunk.named(*level)));
    if levels.contains(&Level::Resource) && !fields.contains(&service_name()) {
        fields.push(service_name());
    }
    let mut columns = leaf.columns();
    columns.extend(fields.iter().flat_map(Column::of_field));
    let shape = chunk.shape();
    let traces = Bitmap::from_fn(shape.traces(), |trace| spans.any_of(shape.spans_of(trace)));
    let failed = CompareError::Chunk;
    chunk.load(&columns, Some(&traces)).await.map_err(failed)?;
    for &level in levels {
        chunk
            .load_selected_table(level, spans)
            .await
            .map_err(failed)?;
    }
    if leaf.needs_trace_ids() {
        chunk.load_trace_ids().await.map_err(failed)?;
    }
    Ok(fields)
}

/// Spans that count, by resource and by scope.
struct Shared {
    resources: ByOwner,
    scopes: ByOwner,
}

impl Shared {
    fn new(shape: &Shape, counted: &[Counted]) -> Self {
        Self {
            resources: ByOwner::new(shape.resources, &shape.resource_of_span, counted),
            scopes: ByOwner::new(shape.scopes, &shape.scope_of_span, counted),
        }
    }

    fn of(&self, level: Level) -> &ByOwner {
        match level {
            Level::Scope => &self.scopes,
            _ => &self.resources,
        }
    }
}

/// The spans of each owner, added up by interval and side. A block has an owner for every few spans, so none gets an allocation.
struct ByOwner {
    /// By owner, into `counts`.
    ranges: Vec<Range<u32>>,
    counts: Vec<Counted>,
}

impl ByOwner {
    fn new(owners: u32, of_span: &[u32], counted: &[Counted]) -> Self {
        let owned = counted.iter().filter_map(|one| {
            let owner = *of_span.get(one.span as usize)?;
            (owner < owners).then_some((owner as usize, one))
        });
        let mut ranges = vec![0..0; owners as usize];
        owned.clone().for_each(|(owner, _)| ranges[owner].end += 1);
        let mut total = 0;
        for range in &mut ranges {
            let first = total;
            total += range.end;
            *range = first..first;
        }
        let mut counts = vec![Counted::default(); total as usize];
        for (owner, one) in owned {
            counts[ranges[owner].end as usize] = *one;
            ranges[owner].end += 1;
        }
        let key = |one: &Counted| (one.interval, one.side);
        for range in ranges.iter_mut().filter(|range| range.len() > 1) {
            let own = &mut counts[range.start as usize..range.end as usize];
            own.sort_unstable_by_key(key);
            let mut last = 0;
            for next in 1..own.len() {
                if key(&own[next]) == key(&own[last]) {
                    own[last].weight += own[next].weight;
                } else {
                    last += 1;
                    own[last] = own[next];
                }
            }
            range.end = range.start + last as u32 + 1;
        }
        Self { ranges, counts }
    }

    fn of(&self, owner: u32) -> &[Counted] {
        let range = self.ranges.get(owner as usize);
        range.map_or(&[], |range| {
            &self.counts[range.start as usize..range.end as usize]
        })
    }
}

struct Counting<'a> {
    shared: &'a Shared,
    all: &'a Selection,
    counted: &'a [Counted],
    comparison: &'a mut Comparison,
    room: &'a mut Room,
    /// Everything had room.
    fits: bool,
}

impl Counting<'_> {
    /// A field that is looked up for each span.
    async fn field(
        &mut self,
        chunk: &dyn Chunk,
        field: &Field,
        pause: Pause,
    ) -> Result<(), ObserveError> {
        let Some(mut values) = FieldValues::new(chunk, field, self.comparison)? else {
            return Ok(());
        };
        let (mut spans, mut codes) = (Vec::new(), Vec::new());
        for batch in self.counted.chunks(BATCH_SPANS as usize) {
            spans.clear();
            spans.extend(batch.iter().map(|one| one.span));
            values.codes.codes(&spans, self.all, &mut codes);
            for (one, &code) in batch.iter().zip(&codes) {
                self.add_code(&mut values, code, std::slice::from_ref(one));
            }
            pause().await;
        }
        Ok(())
    }

    /// A field of a level whose owners many spans share.
    async fn shared_field(
        &mut self,
        chunk: &dyn Chunk,
        field: &Field,
        level: Level,
        pause: Pause,
    ) -> Result<(), ObserveError> {
        let Some(mut values) = FieldValues::new(chunk, field, self.comparison)? else {
            return Ok(());
        };
        let by_owner = self.shared.of(level);
        for owner in 0..by_owner.ranges.len() as u32 {
            if owner as usize % PAUSE_EVERY == PAUSE_EVERY - 1 {
                pause().await;
            }
            let counts = by_owner.of(owner);
            if !counts.is_empty() {
                let code = values.codes.code_of_owner(0, owner);
                self.add_code(&mut values, code, counts);
            }
        }
        Ok(())
    }

    #[inline]
    fn add_code(&mut self, values: &mut FieldValues<'_>, code: u32, counts: &[Counted]) {
        if code == NO_VALUE {
            return;
        }
        if code as usize >= values.by_code.len() {
            values.learn(self.comparison);
        }
        let mut add_value = |value: u32| {
            self.fits &= add(
                self.comparison,
                (values.attribute, value),
                counts,
                self.room,
            );
        };
        match values.by_code[code as usize] {
            SEVERAL => {
                let all = values.codes.several(code).unwrap_or_default();
                // `1` and `1.0` have two codes, but are one value.
                let distinct = &mut values.distinct;
                distinct.clear();
                distinct.extend(all.iter().map(|&code| values.by_code[code as usize]));
                distinct.sort_unstable();
                distinct.dedup();
                distinct.iter().copied().for_each(add_value);
            }
            value => add_value(value),
        }
    }

    /// Attributes without columns.
    async fn table(&mut self, table: &AttributeTable, pause: Pause) {
        let mut rows = TableRows::new(table);
        match table.level {
            Level::Span => self.span_table(table, &mut rows, pause).await,
            level => {
                let by_owner = self.shared.of(level);
                for (row, &owner) in table.owners.iter().enumerate() {
                    if row % PAUSE_EVERY == PAUSE_EVERY - 1 {
                        pause().await;
                    }
                    let counts = by_owner.of(owner);
                    if !counts.is_empty() {
                        rows.each(row, self.comparison, |comparison, of| {
                            self.fits &= add(comparison, of, counts, self.room);
                        });
                    }
                }
            }
        }
    }

    async fn span_table(&mut self, table: &AttributeTable, rows: &mut TableRows<'_>, pause: Pause) {
        let (mut row, mut until_pause) = (0, PAUSE_EVERY);
        for span in self.counted {
            let owner = span.span;
            row += table.owners[row..].partition_point_near(owner);
            while table.owners.get(row) == Some(&owner) {
                let at = (span.interval, span.weight);
                rows.each(row, self.comparison, |comparison, of| {
                    self.fits &= comparison.add(of, span.side, at, self.room);
                });
                row += 1;
                until_pause -= 1;
                if until_pause == 0 {
                    pause().await;
                    until_pause = PAUSE_EVERY;
                }
            }
        }
    }
}

/// Counts spans for an attribute and its value. False: some had no room.
#[inline]
fn add(comparison: &mut Comparison, of: (u32, u32), counts: &[Counted], room: &mut Room) -> bool {
    counts.iter().fold(true, |fits, one| {
        fits & comparison.add(of, one.side, (one.interval, one.weight), room)
    })
}

/// How many of ascending numbers are below one that is probably near.
trait PartitionPointNear {
    fn partition_point_near(&self, number: u32) -> usize;
}

impl PartitionPointNear for [u32] {
    fn partition_point_near(&self, number: u32) -> usize {
        const NEAR: usize = 16;
        let near = self.iter().take(NEAR).position(|&other| other >= number);
        near.unwrap_or_else(|| self.partition_point(|&other| other < number))
    }
}
