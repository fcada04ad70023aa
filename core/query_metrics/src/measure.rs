//! What a function takes of the values of its field (traceql.md §7.3, §7.5).

use vivace_columns::{CellKind, Chunk, Kinds, Level, Selection};
use vivace_traceql::{MetricsFunction, Static};

use crate::accumulate::Reading;
use crate::batch::{Batch, array, gather};
use crate::cursor::FieldCursor;
use crate::exponential::Step;
use crate::leaf::MetricsLeaf;
use crate::observe::ObserveError;
use crate::quantile::{bucket_of, exponent};

const NANOS: f64 = 1e9;

/// How a value becomes a word of a batch, and a word a reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Measure {
    /// Spans are counted, and have no words.
    Spans,
    /// Words are bits of an f64. Durations of spans, and their parts, are in seconds, other durations are in nanoseconds.
    Number { in_seconds: bool },
    /// Sums of those durations: words are nanoseconds.
    Nanos,
    /// Buckets of durations: words are nanoseconds. Shorter durations than `least` are skipped.
    Buckets { least: i64, is_fine: bool },
    /// Buckets of other numbers: words are bits of an f64.
    NumberBuckets { is_fine: bool },
}

impl Measure {
    pub(crate) fn of(leaf: &MetricsLeaf) -> Self {
        use MetricsFunction::*;
        let (is_duration, is_fine) = (leaf.takes_span_times(), leaf.scale.is_some());
        match leaf.function() {
            Rate | CountOverTime | Compare { .. } => Self::Spans,
            SumOverTime(_) | AvgOverTime(_) if is_duration => Self::Nanos,
            SumOverTime(_) | AvgOverTime(_) | MinOverTime(_) | MaxOverTime(_) => Self::Number {
                in_seconds: is_duration,
            },
            HistogramOverTime(_) | QuantileOverTime(..) if leaf.is_in_seconds() => Self::Buckets {
                least: leaf.least_duration(),
                is_fine,
            },
            HistogramOverTime(_) | QuantileOverTime(..) => Self::NumberBuckets { is_fine },
        }
    }

    /// None: the span is skipped.
    #[inline(always)]
    pub(crate) fn word(self, kind: CellKind, bits: u64) -> Option<u64> {
        let is_integer = matches!(kind, CellKind::Int | CellKind::Duration);
        match self {
            Self::Spans => None,
            Self::Nanos => is_integer.then_some(bits),
            Self::Buckets { least, .. } => {
                (is_integer && bits.cast_signed() >= least).then_some(bits)
            }
            Self::Number { in_seconds } if is_integer => Some(number(bits, in_seconds).to_bits()),
            Self::NumberBuckets { .. } if is_integer => Some(number(bits, false).to_bits()),
            Self::Number { .. } | Self::NumberBuckets { .. } => {
                (kind == CellKind::Float && !f64::from_bits(bits).is_nan()).then_some(bits)
            }
        }
    }

    #[inline(always)]
    pub(crate) fn reading(self, word: u64) -> Reading {
        match self {
            Self::Spans => Reading::Span,
            Self::Number { .. } => Reading::Number(f64::from_bits(word)),
            Self::Nanos => Reading::Nanos {
                sum: word.cast_signed().into(),
                spans: 1,
            },
            Self::NumberBuckets { is_fine: true } => Reading::Step(Step::of(f64::from_bits(word))),
            Self::Buckets { is_fine: true, .. } => Reading::Step(Step::of(number(word, false))),
            Self::NumberBuckets { .. } | Self::Buckets { .. } => {
                Reading::Bucket(self.power_of_two(word))
            }
        }
    }

    /// The power-of-two bucket of a word; 0 if the function has no buckets.
    #[inline(always)]
    pub(crate) fn power_of_two(self, word: u64) -> u8 {
        match self {
            Self::NumberBuckets { .. } => bucket_of(f64::from_bits(word)),
            Self::Buckets { .. } => exponent(word.cast_signed()).unwrap_or(1),
            _ => 0,
        }
    }

    /// The value as an exemplar shows it; NaN: it has none.
    pub(crate) fn value(self, word: u64) -> f64 {
        match self {
            Self::Spans => f64::NAN,
            Self::Number { .. } | Self::NumberBuckets { .. } => f64::from_bits(word),
            Self::Nanos | Self::Buckets { .. } => number(word, true),
        }
    }
}

#[inline(always)]
fn number(bits: u64, in_seconds: bool) -> f64 {
    let number = bits.cast_signed() as f64;
    if in_seconds { number / NANOS } else { number }
}

/// Reads the values of a function's field, batch by batch.
pub(crate) struct Values<'c> {
    cursor: FieldCursor<'c>,
    measure: Measure,
    /// The spans of the batch before those without a value are dropped.
    selected: Vec<u32>,
    /// By span of `selected`, of a field with several columns or a default.
    merged: Vec<(CellKind, u64)>,
    /// Spans of the last batch on which the attribute stands several times, or is an array. They were left out: see `read_several`.
    pub(crate) several: Vec<u32>,
}

impl<'c> Values<'c> {
    /// None: the function takes no values.
    pub(crate) fn new(
        chunk: &'c dyn Chunk,
        leaf: &MetricsLeaf,
    ) -> Result<Option<Self>, ObserveError> {
        let Some(field) = leaf.value_field() else {
            return Ok(None);
        };
        Ok(Some(Self {
            cursor: FieldCursor::new(chunk, field)?,
            measure: Measure::of(leaf),
            selected: array(chunk.shape().spans()),
            merged: Vec::new(),
            several: Vec::new(),
        }))
    }

    /// Fills `words`, and drops the spans without a value that the function takes.
    pub(crate) fn read(&mut self, batch: &mut Batch, selection: &Selection) {
        self.several.clear();
        if self.read_durations(batch) {
            return;
        }
        std::mem::swap(&mut self.selected, &mut batch.spans);
        let (selected, cursor) = (&self.selected[..], &mut self.cursor);
        if let ([column], None) = (&cursor.columns[..], &cursor.without) {
            let cells = column.cells;
            let found = cursor.locate(0, selected, selection);
            let values = found.iter().map(|(row, cell)| {
                let bits = cells.bits.get(cell);
                let value = bits.map_or((CellKind::Nil, 0), |&bits| (cells.kind(cell), bits));
                (selected[row], value)
            });
            return take(self.measure, values, batch, &mut self.several);
        }
        let default = match cursor.without {
            Some(Static::Duration(nanos)) => (CellKind::Duration, nanos.cast_unsigned()),
            _ => (CellKind::Nil, 0),
        };
        self.merged.clear();
        self.merged.resize(selected.len(), default);
        // The first column that has a value wins.
        for column in (0..cursor.columns.len()).rev() {
            let cells = cursor.columns[column].cells;
            for (row, cell) in cursor.locate(column, selected, selection).iter() {
                match (cells.kind(cell), cells.bits.get(cell)) {
                    (CellKind::Nil, _) | (_, None) => {}
                    (kind, Some(&bits)) => self.merged[row] = (kind, bits),
                }
            }
        }
        let values = selected.iter().copied().zip(self.merged.iter().copied());
        take(self.measure, values, batch, &mut self.several);
    }

    /// Of a column with a duration for every span. False: it is another one, or the function skips some of the batch's values.
    fn read_durations(&self, batch: &mut Batch) -> bool {
        let [column] = &self.cursor.columns[..] else {
            return false;
        };
        let cells = column.cells;
        let is_dense = cells.level == Level::Span && cells.at.is_none();
        let is_whole = (batch.spans.last()).is_some_and(|&last| (last as usize) < cells.len());
        if !(is_dense && is_whole && matches!(cells.kinds, Kinds::All(CellKind::Duration))) {
            return false;
        }
        gather(&cells.bits, &batch.spans, 0, &mut batch.words);
        vivace_simd::wide(
            #[inline(always)]
            || match self.measure {
                Measure::Spans | Measure::Nanos => true,
                Measure::Number { in_seconds } => {
                    for word in &mut batch.words {
                        *word = number(*word, in_seconds).to_bits();
                    }
                    true
                }
                Measure::NumberBuckets { .. } => false,
                Measure::Buckets { least, .. } => {
                    let mut skipped = 0u64;
                    for word in &batch.words {
                        skipped += u64::from(word.cast_signed() < least);
                    }
                    skipped == 0
                }
            },
        )
    }

    /// Makes a batch of one span, with a row for each of its values.
    #[cold]
    pub(crate) fn read_several(&mut self, span: u32, batch: &mut Batch, selection: &Selection) {
        batch.clear();
        let values = self.cursor.each(span, selection);
        let words = values.filter_map(|(kind, bits)| self.measure.word(kind, bits));
        batch.words.extend(words);
        batch.spans.resize(batch.words.len(), span);
    }
}

#[inline(always)]
fn take(
    measure: Measure,
    values: impl ExactSizeIterator<Item = (u32, (CellKind, u64))>,
    batch: &mut Batch,
    several: &mut Vec<u32>,
) {
    let count = values.len();
    batch.spans.resize(count, 0);
    batch.words.resize(count, 0);
    let (spans, words, mut kept) = (&mut batch.spans[..count], &mut batch.words[..count], 0);
    for (span, (kind, bits)) in values {
        match measure.word(kind, bits) {
            Some(word) => {
                (spans[kept], words[kept]) = (span, word);
                kept += 1;
            }
            None if matches!(
                kind,
                CellKind::Several | CellKind::IntArray | CellKind::FloatArray
            ) =>
            {
                several.push(span)
            }
            None => {}
        }
    }
    batch.spans.truncate(kept);
    batch.words.truncate(kept);
}
