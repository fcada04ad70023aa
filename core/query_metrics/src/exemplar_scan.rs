//! Chooses exemplars among the spans of a chunk. Traces come in the order of their IDs and the smallest IDs win, so a time slot is closed
//! after its first two traces: most batches cost one check that none of their spans lies in an open slot.

use std::sync::Arc;

use vivace_columns::{Chunk, FieldReader, Selection, SpanOrder, leading};
use vivace_model::TraceId;
use vivace_traceql::{Attribute, Field, Intrinsic, MetricsFunction, Scope, Static};

use crate::batch::Batch;
use crate::exemplar_rows::FirstRows;
use crate::exemplars::{Chosen, Reservoir, span_rank, trace_rank};
use crate::group::SEVERAL;
use crate::labels::{field_name, label_value};
use crate::leaf::MetricsLeaf;
use crate::measure::Measure;
use crate::observe::ObserveError;
use crate::series::Labels;

pub(crate) struct ExemplarScan<'c> {
    chunk: &'c dyn Chunk,
    leaf: &'c MetricsLeaf,
    selection: &'c Selection,
    order: SpanOrder<'c>,
    /// By trace; empty if no exemplars are wanted.
    ids: &'c [TraceId],
    /// The trace that was looked up last.
    trace: usize,
    /// Rows of one trace that lie in open slots.
    rows: Vec<usize>,
    /// What exemplars show, with names; made for the first one.
    readers: Option<Vec<(Arc<str>, FieldReader<'c>)>>,
    id_name: Option<Arc<str>>,
}

impl<'c> ExemplarScan<'c> {
    pub(crate) fn new(
        chunk: &'c dyn Chunk,
        leaf: &'c MetricsLeaf,
        selection: &'c Selection,
    ) -> Result<Self, ObserveError> {
        let (order, ids) = match leaf.has_exemplars.then(|| chunk.order()) {
            None => (SpanOrder::ByTrace, &[][..]),
            Some(order @ SpanOrder::FlatWithRows(_)) => (order, &[][..]),
            Some(order) => (order, chunk.trace_ids().ok_or(ObserveError::NoTraceIds)?),
        };
        Ok(Self {
            chunk,
            leaf,
            selection,
            order,
            ids,
            trace: 0,
            rows: Vec::new(),
            readers: None,
            id_name: None,
        })
    }

    /// Offers the spans of a batch that has been through all stages.
    pub(crate) fn scan(&mut self, batch: &Batch, reservoir: &mut Reservoir) {
        match self.order {
            SpanOrder::ByTrace => self.scan_in_order(batch, reservoir),
            SpanOrder::Flat => {
                let mut row = 0;
                while row < batch.spans.len() {
                    row = self.offer_trace(batch, row, reservoir, &mut 0);
                }
            }
            SpanOrder::FlatWithRows(rows) => {
                let borders = &reservoir.borders;
                let first = reservoir
                    .first_rows
                    .get_or_insert_with(|| FirstRows::new(borders, reservoir.step));
                first.scan(batch, rows, borders);
            }
        }
    }

    fn scan_in_order(&mut self, batch: &Batch, reservoir: &mut Reservoir) {
        let Some(&first) = batch.spans.first().filter(|_| !self.ids.is_empty()) else {
            return;
        };
        let Some(lowest) = self.ids.get(self.trace_of(first)) else {
            return;
        };
        let mut open = 0;
        let is_hit = |(start, end): (u64, u64)| {
            let (first, len) = (start.wrapping_add(1), end - start);
            vivace_simd::wide(
                #[inline(always)]
                || {
                    let mut inside = 0u64;
                    for at in &batch.starts {
                        inside += u64::from(at.wrapping_sub(first) < len);
                    }
                    inside > 0
                },
            )
        };
        for (slots, range) in reservoir.open_runs(trace_rank(lowest)) {
            if is_hit(range) {
                open |= slots;
            }
        }
        if open == 0 {
            return;
        }
        let mut row = 0;
        while let Some(&at) = batch.starts.get(row) {
            row = match open >> reservoir.slot(at) & 1 {
                0 => row + 1,
                _ => self.offer_trace(batch, row, reservoir, &mut open),
            };
        }
    }

    /// Mostly a little behind the last one.
    fn trace_of(&mut self, span: u32) -> usize {
        let starts = &self.chunk.shape().trace_starts;
        let is_ahead = starts.get(self.trace).is_some_and(|&start| start <= span);
        let passed = if is_ahead { self.trace } else { 0 };
        let begun = passed + leading(&starts[passed..], |&start| start <= span);
        self.trace = begun.saturating_sub(1);
        self.trace
    }

    /// Offers the rows from one on that are of its trace, closes slots that no later trace can enter, and gives the next row.
    fn offer_trace(
        &mut self,
        batch: &Batch,
        first: usize,
        reservoir: &mut Reservoir,
        open: &mut u64,
    ) -> usize {
        let trace = self.trace_of(batch.spans[first]);
        let Some(id) = self.ids.get(trace) else {
            return batch.spans.len();
        };
        let end = self.chunk.shape().spans_of(trace as u32).end;
        let behind = batch.spans[first + 1..].iter();
        let end = first + 1 + behind.take_while(|&&span| span < end).count();
        let mut rows = std::mem::take(&mut self.rows);
        rows.clear();
        rows.extend((first..end).filter(|&row| batch.groups[row] < SEVERAL));
        // The best first, so that labels are made for winners only.
        rows.sort_unstable_by_key(|&row| (span_rank(batch.starts[row]), row));
        let (rank, measure) = (trace_rank(id), Measure::of(self.leaf));
        // Of an exponential histogram, the value tells the bucket once the scale is known.
        let shows_sample = matches!(self.leaf.function(), MetricsFunction::HistogramOverTime(_))
            && self.leaf.scale.is_none();
        let mut touched = 0u64;
        for &row in &rows {
            let unix_nano = batch.starts[row];
            touched |= 1 << reservoir.slot(unix_nano);
            if !reservoir.wants(rank, unix_nano) {
                continue;
            }
            let word = batch.words.get(row).copied().unwrap_or(0);
            reservoir.offer(Chosen {
                rank: rank.0,
                trace: rank.1,
                unix_nano,
                interval: batch.intervals[row],
                series: batch.groups[row],
                bucket: measure.power_of_two(word),
                value: if shows_sample {
                    f64::NAN
                } else {
                    measure.value(word)
                },
                labels: self.labels(batch.spans[row], id),
            });
        }
        self.rows = rows;
        while touched != 0 {
            let slot = touched.trailing_zeros() as usize;
            touched &= touched - 1;
            if reservoir.worst(slot).is_some_and(|worst| worst <= rank) {
                *open &= !(1 << slot);
            }
        }
        end
    }

    #[cold]
    fn labels(&mut self, span: u32, id: &TraceId) -> Labels {
        let (chunk, leaf) = (self.chunk, self.leaf);
        let readers = self.readers.get_or_insert_with(|| {
            let fields = leaf.fields().iter().flat_map(scoped);
            let reader = |field: Field| {
                let reader = FieldReader::new(chunk, &field, chunk.events(), chunk.links());
                (field_name(&field), reader)
            };
            fields.map(reader).collect()
        });
        let mut labels = Labels::new();
        for (name, reader) in readers {
            let value = reader.value(span, self.selection);
            // A test for roots runs on the parts of a trace, in which other spans have other numbers.
            let is_of_part = matches!(value, Static::Int(0..))
                && &**name == "nestedSetParent"
                && !leaf
                    .fields_of_function()
                    .contains(&Field::Intrinsic(Intrinsic::NestedSetParent));
            if !is_of_part && value != Static::Nil && !labels.iter().any(|(known, _)| known == name)
            {
                labels.push((name.clone(), label_value(value)));
            }
        }
        let text = id.to_string();
        let text = match text.trim_start_matches('0') {
            "" => "0",
            text => text,
        };
        let name =
            (self.id_name).get_or_insert_with(|| field_name(&Field::Intrinsic(Intrinsic::TraceId)));
        labels.retain(|(known, _)| known != name);
        labels.push((name.clone(), Static::String(text.into())));
        labels
    }
}

/// An unscoped attribute as those of the span and of the resource.
fn scoped(field: &Field) -> Vec<Field> {
    match field {
        Field::Attribute(attribute) if attribute.scope == Scope::Unscoped && !attribute.parent => {
            [Scope::Span, Scope::Resource]
                .into_iter()
                .map(|scope| {
                    Field::Attribute(Attribute {
                        scope,
                        ..attribute.clone()
                    })
                })
                .collect()
        }
        field => vec![field.clone()],
    }
}
