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

/// The ranges of spans that make one batch each.
pub(crate) fn batches(spans: &Bitmap) -> impl Iterator<Item = Range<u32>> + '_ {
    let from = |start: u32| {
        let first = spans.next_from(start)?;
        Some(first..first.saturating_add(BATCH_SPANS).min(spans.len()))
    };
    std::iter::successors(from(0), move |last| from(last.end))
}

/// An empty array with room for a batch of a chunk of so many spans.
pub(crate) fn array<T>(spans: u32) -> Vec<T> {
    Vec::with_capacity(spans.min(BATCH_SPANS) as usize)
}

/// Start times of a chunk's spans.
pub(crate) fn starts_of<C: Chunk>(chunk: &C) -> Result<&Cells, ObserveError> {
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

    /// Begins anew with the selected spans of a range.
    pub(crate) fn select(&mut self, selected: &Bitmap, range: Range<u32>) {
        self.clear();
        vivace_simd::wide(
            #[inline(always)]
            || match selected.count_of(range.clone()) as usize == range.len() {
                true => self.spans.extend(range),
                false => {
                    let spans = selected.iter_range(range);
                    spans.for_each(|span| self.spans.push(span));
                }
            },
        );
    }

    /// Fills `starts` and `intervals`, and drops spans that start outside of the request's range.
    pub(crate) fn place_in_time(&mut self, starts: &Cells, clock: &Clock) {
        let (Some(&first), Some(&last)) = (self.spans.first(), self.spans.last()) else {
            return;
        };
        let spans = self.spans.iter();
        let dense = starts.at.is_none().then_some(&starts.bits);
        match dense.and_then(|bits| bits.get(first as usize..=last as usize)) {
            // Only a batch of one span has repeats.
            Some(bits) if bits.len() == spans.len() => self.starts.extend_from_slice(bits),
            Some(bits) => (self.starts).extend(spans.map(|span| bits[(span - first) as usize])),
            None => self.starts.extend(spans.map(|&span| starts.bits_of(span))),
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
        self.keep.clear();
        let has_weight = |&weight: &f64| weight != 0.0;
        self.keep.extend(self.weights.iter().map(has_weight));
        if !self.keep.iter().fold(true, |all, keep| all & keep) {
            self.retain();
        }
    }

    fn retain(&mut self) {
        retain(&mut self.spans, &self.keep);
        retain(&mut self.words, &self.keep);
        retain(&mut self.starts, &self.keep);
        retain(&mut self.intervals, &self.keep);
        retain(&mut self.weights, &self.keep);
    }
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
