//! Finds the traces that become exemplars in chunks without trace IDs. A block is sorted by ID, so they are the first two rows of
//! each time slot. The caller then reads the IDs of these rows, and counts their spans once more for `Partials::merge_exemplars`.

use crate::batch::Batch;
use crate::cursor::bounds;
use crate::{Partials, first_two_rows};

/// The request's range is divided into at most so many equal buckets, which are found by a shift.
const BUCKETS: usize = 1024;

/// The first rows of each time slot.
#[derive(Clone, Debug)]
pub(crate) struct FirstRows {
    /// `u32::MAX` stands for no row.
    slots: Vec<[u32; 2]>,
    /// The length of an interval.
    step: u64,
    shift: u32,
    /// By bucket: no row from this one on can enter a slot that overlaps the bucket.
    cutoffs: Box<[u32; BUCKETS]>,
}

impl FirstRows {
    /// `borders` are those of a reservoir with at least one slot.
    pub(crate) fn new(borders: &[u64], step: u64) -> Self {
        let length = borders[borders.len() - 1] - borders[0];
        Self {
            slots: vec![[u32::MAX; 2]; borders.len() - 1],
            step,
            shift: (length.max(1).ilog2() + 1).saturating_sub(BUCKETS.ilog2()),
            cutoffs: Box::new([u32::MAX; BUCKETS]),
        }
    }

    /// Offers the spans of a batch. `rows` has the row of each span in the chunk.
    pub(crate) fn scan(&mut self, batch: &Batch, rows: &[u32], borders: &[u64]) {
        if !self.may_enter(batch, rows, borders) {
            return;
        }
        let (first, shift) = (borders[0] + 1, self.shift);
        for (&span, &start) in batch.spans.iter().zip(&batch.starts) {
            let bucket = (start.wrapping_sub(first) >> shift) as usize % BUCKETS;
            if let Some(&row) = rows.get(span as usize)
                && row < self.cutoffs[bucket]
            {
                self.offer(row, start, bucket, borders);
            }
        }
    }

    /// Whether the batch's lowest row can enter any slot between its earliest and its latest start. Vector instructions tell that.
    fn may_enter(&self, batch: &Batch, rows: &[u32], borders: &[u64]) -> bool {
        let range = batch.spans.first().zip(batch.spans.last());
        let rows = range.and_then(|(first, last)| rows.get(*first as usize..=*last as usize));
        let Some(rows) = rows.filter(|rows| rows.len() <= 4 * batch.spans.len()) else {
            return true;
        };
        let (lowest, _) = bounds(rows);
        let (first, last) = bounds(&batch.intervals);
        let time =
            |intervals: u32| borders[0].saturating_add(self.step.saturating_mul(intervals.into()));
        let slots =
            &self.slots[slot_at(borders, time(first) + 1)..=slot_at(borders, time(last + 1))];
        slots.iter().any(|rows| lowest < rows[1])
    }

    #[cold]
    fn offer(&mut self, row: u32, start: u64, bucket: usize, borders: &[u64]) {
        let slot_at = |time: u64| slot_at(borders, time);
        let slot = &mut self.slots[slot_at(start)];
        *slot = first_two_rows(*slot, [row, u32::MAX]);
        let before = borders[0] + ((bucket as u64) << self.shift);
        let overlapping =
            &self.slots[slot_at(before + 1)..=slot_at(before.saturating_add(1 << self.shift))];
        self.cutoffs[bucket] = overlapping
            .iter()
            .fold(0, |cutoff, rows| cutoff.max(rows[1]));
    }
}

fn slot_at(borders: &[u64], time: u64) -> usize {
    borders[1..borders.len() - 1].partition_point(|border| *border < time)
}

impl Partials {
    /// Returns the rows whose traces are exemplars among the chunks without trace IDs so far, ascending.
    pub fn exemplar_rows(&self) -> Vec<u32> {
        let leaves = self
            .leaves
            .iter()
            .filter_map(|leaf| leaf.exemplars.first_rows.as_ref());
        let rows = leaves.flat_map(|first| first.slots.as_flattened()).copied();
        let mut rows: Vec<u32> = rows.filter(|row| *row != u32::MAX).collect();
        rows.sort_unstable();
        rows.dedup();
        rows
    }
}
