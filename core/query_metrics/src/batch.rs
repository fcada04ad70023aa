//! Selected spans as parallel arrays that fit the CPU's cache. Each stage of a scan fills one array in a loop of its own.

use std::ops::Range;

use vivace_columns::{Bitmap, Cells, Chunk, Column};

use crate::limits::BATCH_SPANS;
use crate::observe::ObserveError;
use crate::time::{Clock, OUTSIDE};

/// An array is either empty, before its stage, or as long as `spans`.
pub(crate) struct Batch {
    /// Ascending. A span with several values stands once for each.
    pub(crate) spans: Vec<u32>,
    /// What `Measure::word` makes of their values.
    pub(crate) words: Vec<u64>,
    pub(crate) starts: Vec<u64>,
    pub(crate) intervals: Vec<u32>,
    pub(crate) weights: Vec<f64>,
    pub(crate) groups: Vec<u32>,
    keep: Vec<bool>,
}

/// The ranges of spans that make one batch each: whole words of the bitmap, with at most `BATCH_SPANS` selected.
pub(crate) fn batches(spans: &Bitmap) -> impl Iterator<Item = Range<u32>> + '_ {
    let from = |start: u32| {
        let (first, mut selected) = (spans.next_from(start)? / 64, 0);
        let fitting = spans.words()[first as usize..].iter().take_while(|word| {
            selected += word.count_ones();
            selected <= BATCH_SPANS
        });
        let end = first + fitting.count() as u32;
        Some(first * 64..end.saturating_mul(64).min(spans.len()))
    };
    const { assert!(BATCH_SPANS.is_multiple_of(64)) };
    std::iter::successors(from(0), move |last| from(last.end))
}

/// An empty array with room for a batch of a chunk of so many spans.
pub(crate) fn array<T>(spans: u32) -> Vec<T> {
    Vec::with_capacity(spans.min(BATCH_SPANS) as usize)
}

/// Start times of a chunk's spans.
pub(crate) fn starts_of(chunk: &dyn Chunk) -> Result<&Cells, ObserveError> {
    let column = Column::SpanStart;
    let starts = chunk.cells(&column);
    starts.ok_or(ObserveError::NotLoaded { column })
}

impl Batch {
    /// For a chunk of so many spans.
    pub(crate) fn new(spans: u32) -> Self {
        Self {
            spans: array(spans),
            words: array(spans),
            starts: array(spans),
            intervals: array(spans),
            weights: array(spans),
            groups: array(spans),
            keep: array(spans),
        }
    }

    pub(crate) fn clear(&mut self) {
        self.spans.clear();
        self.words.clear();
        self.starts.clear();
        self.intervals.clear();
        self.weights.clear();
        self.groups.clear();
    }

    /// Begins anew with the selected spans of one of the `batches`.
    pub(crate) fn select(&mut self, selected: &Bitmap, range: Range<u32>) {
        self.clear();
        let words = &selected.words()[range.start as usize / 64..range.end.div_ceil(64) as usize];
        vivace_simd::wide(
            #[inline(always)]
            || {
                let mut count = 0;
                for word in words {
                    count += word.count_ones() as usize;
                }
                self.spans.resize(count, 0);
                let (spans, mut row) = (&mut self.spans[..], 0);
                if count == range.len() {
                    for (span, number) in spans.iter_mut().zip(range) {
                        *span = number;
                    }
                    return;
                }
                for (number, &word) in (range.start / 64..).zip(words) {
                    let (mut word, end) = (word, row + word.count_ones() as usize);
                    for span in &mut spans[row..end] {
                        *span = number * 64 + word.trailing_zeros();
                        word &= word - 1;
                    }
                    row = end;
                }
            },
        );
    }

    /// Fills `starts` and `intervals`, and drops spans that start outside of the request's range.
    pub(crate) fn place_in_time(&mut self, starts: &Cells, clock: &Clock) {
        match starts.at {
            None => gather(&starts.bits, &self.spans, 0, &mut self.starts),
            Some(_) => (self.starts).extend(self.spans.iter().map(|&span| starts.bits_of(span))),
        }
        if !clock.intervals(&self.starts, &mut self.intervals) {
            self.keep.clear();
            let is_inside = |&interval: &u32| interval != OUTSIDE;
            self.keep.extend(self.intervals.iter().map(is_inside));
            self.retain();
        }
    }

    /// Spans of weight 0 must make neither a series nor an exemplar.
    pub(crate) fn drop_weightless(&mut self) {
        if !self.weights.contains(&0.0) {
            return;
        }
        self.keep.clear();
        let has_weight = |&weight: &f64| weight != 0.0;
        self.keep.extend(self.weights.iter().map(has_weight));
        self.retain();
    }

    fn retain(&mut self) {
        retain(&mut self.spans, &self.keep);
        retain(&mut self.words, &self.keep);
        retain(&mut self.starts, &self.keep);
        retain(&mut self.intervals, &self.keep);
        retain(&mut self.weights, &self.keep);
    }
}

/// Replaces `gathered` by the values of a batch's spans; `missing` for those behind the end.
pub(crate) fn gather<T: Copy>(values: &[T], spans: &[u32], missing: T, gathered: &mut Vec<T>) {
    gathered.clear();
    // Only a batch of one span has repeats, so as many spans as their range has are all of it.
    if let (Some(&first), Some(&last)) = (spans.first(), spans.last())
        && let Some(all) = values.get(first as usize..=last as usize)
        && all.len() == spans.len()
    {
        return gathered.extend_from_slice(all);
    }
    // Choosing between two references needs no branch.
    let value = |&span: &u32| *values.get(span as usize).unwrap_or(&missing);
    gathered.extend(spans.iter().map(value));
}

/// Without a branch on `keep`, which is as good as random.
fn retain<T: Copy>(values: &mut Vec<T>, keep: &[bool]) {
    let (all, mut kept) = (&mut values[..], 0);
    for (row, &keep) in (0..all.len()).zip(keep) {
        all[kept] = all[row];
        kept += usize::from(keep);
    }
    values.truncate(kept);
}
