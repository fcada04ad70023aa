//! Adds the cells of a rollup to partial results, as `observe` would add their spans.

use std::ops::RangeInclusive;

use vivace_columns::{Bitmap, Chunk, Selection};
use vivace_pause::Pause;

use super::Aggregate;
use super::exemplars::{ExemplarSearch, Need};
use crate::accumulate::{Points, Reading, Room};
use crate::exponential::{Step, step_of_bucket};
use crate::group::Grouper;
use crate::histogram::{Histograms, TILE};
use crate::observe::ObserveError;
use crate::partials::Partials;
use crate::plan::MetricsPlan;
use crate::time::Clock;

const NANOS: f64 = 1e9;

/// The spans of one series that start in one interval of a rollup. Only what the leaf's `Aggregate` needs has to be filled in.
#[derive(Clone, Copy, Debug)]
pub struct RollupCell<'a> {
    pub series: u32,
    pub spans: u64,
    /// The exponent of the first of `buckets`, or the `fine_bucket` of the shortest span. 0: all of these spans last less than 2 ns.
    pub lowest_bucket: u16,
    /// Fine ones are whole powers of two, 16 each, of which the last has a multiple of 16 as its number.
    pub buckets: &'a [u32],
    /// The `fine_bucket` of the longest span.
    pub highest_bucket: (u16, bool),
    /// Of durations, in nanoseconds.
    pub least: u64,
    pub greatest: u64,
    pub sum: u128,
    /// The first two rows of the block that have one of these spans; `u32::MAX` if there is no second. None: not known.
    pub rows: Option<[u32; 2]>,
}

/// How the cells of a series count.
#[derive(Clone, Copy)]
struct Selected {
    weight: f64,
    /// None until a span of it counts: a group without spans must not exist.
    group: Option<u32>,
}

/// Counts the cells of one rollup for one leaf.
pub struct RollupAdder<'a> {
    leaf: usize,
    aggregate: Aggregate,
    /// Spans below 2 ns do not count.
    skips_short: bool,
    partials: &'a mut Partials,
    grouper: Grouper<'a>,
    selection: &'a Selection,
    clock: Clock,
    /// None: the spans of the series do not count.
    series: Vec<Option<Selected>>,
}

impl MetricsPlan {
    /// `series` has one span for each series of a rollup, and `selection` those that the leaf's pipeline matches. `weights`: their
    /// sampling weights.
    pub fn rollup_adder<'a>(
        &self,
        leaf_index: usize,
        partials: &'a mut Partials,
        series: &'a dyn Chunk,
        selection: &'a Selection,
        weights: &[f64],
    ) -> Result<RollupAdder<'a>, ObserveError> {
        let no_leaf = || ObserveError::NoLeaf { leaf: leaf_index };
        let leaf = self.leaves().get(leaf_index).ok_or_else(no_leaf)?;
        let selected = |(number, &weight): (u32, &f64)| {
            let weight = if leaf.extrapolates { weight } else { 1.0 };
            let group = None;
            (selection.spans.contains(number) && weight != 0.0)
                .then_some(Selected { weight, group })
        };
        let wrong_function = ObserveError::WrongFunction { leaf: leaf_index };
        partials.leaves.get(leaf_index).ok_or_else(no_leaf)?;
        Ok(RollupAdder {
            leaf: leaf_index,
            aggregate: leaf.aggregate().ok_or(wrong_function)?,
            skips_short: leaf.has_own_label() && leaf.least_duration() > 0,
            partials,
            grouper: Grouper::new(series, leaf)?,
            selection,
            clock: self.clock(),
            series: (0..).zip(weights).map(selected).collect(),
        })
    }
}

impl RollupAdder<'_> {
    /// Adds the cells of one interval of the rollup, whose spans begin within `starts`, and notes them in `search`. The plan must be
    /// aligned with the rollup (`MetricsPlan::is_aligned_with`).
    #[inline(never)]
    pub fn add<'c>(
        &mut self,
        starts: RangeInclusive<u64>,
        cells: impl Iterator<Item = RollupCell<'c>>,
        search: &mut ExemplarSearch,
    ) {
        match self.aggregate {
            // Counts get their own copy of the loop, which loads no other part of a cell.
            Aggregate::Count => self.add_as(Aggregate::Count, starts, cells, search),
            aggregate => self.add_as(aggregate, starts, cells, search),
        }
    }

    #[inline(always)]
    fn add_as<'c>(
        &mut self,
        aggregate: Aggregate,
        starts: RangeInclusive<u64>,
        cells: impl Iterator<Item = RollupCell<'c>>,
        search: &mut ExemplarSearch,
    ) {
        let Some(interval) = self.clock.interval(*starts.end()) else {
            return;
        };
        let mut need = Need::NONE;
        let (part, room) = (
            &mut self.partials.leaves[self.leaf],
            &mut self.partials.room,
        );
        for cell in cells {
            let Some(Some(Selected { weight, group })) = self.series.get_mut(cell.series as usize)
            else {
                continue;
            };
            if self.skips_short && cell.lowest_bucket == 0 {
                continue;
            }
            let group = *group.get_or_insert_with(|| {
                (self.grouper).group(cell.series, self.selection, &mut part.groups)
            });
            let Some((_, points)) = part.groups.all.get_mut(group as usize) else {
                continue;
            };
            need.add(cell.spans, cell.rows);
            let seconds = |nanos: u64| Reading::Number(nanos as f64 / NANOS);
            let (reading, weight) = match aggregate {
                Aggregate::Count => (Reading::Span, cell.spans as f64 * *weight),
                Aggregate::Min => (seconds(cell.least), *weight),
                Aggregate::Max => (seconds(cell.greatest), *weight),
                Aggregate::Sum => {
                    let (sum, spans) = (cell.sum.cast_signed(), cell.spans);
                    (Reading::Nanos { sum, spans }, *weight)
                }
                Aggregate::Histogram => {
                    let buckets = (cell.lowest_bucket as u8..64).zip(cell.buckets);
                    for (exponent, &count) in buckets.filter(|(_, count)| **count > 0) {
                        let weight = f64::from(count) * *weight;
                        part.is_cut |=
                            !points.add(interval, Reading::Bucket(exponent), weight, room);
                    }
                    continue;
                }
                Aggregate::FineHistogram => {
                    if let Points::Histograms(histograms) = points {
                        part.is_cut |= !add_fine(histograms, interval, &cell, *weight, room);
                    }
                    continue;
                }
            };
            part.is_cut |= !points.add(interval, reading, weight, room);
        }
        search.note(self.leaf, &part.exemplars, &starts, need);
    }

    /// The series whose cells may count.
    pub fn selected(&self) -> &Bitmap {
        &self.selection.spans
    }

    /// Has to follow each page, so that histograms stay within their limit. Returns the memory of the partial results.
    pub async fn end_page(&mut self, pause: Pause) -> usize {
        self.partials.fit_scale(pause).await;
        self.partials.memory_bytes()
    }
}

/// False: some of it had no room.
#[inline]
fn add_fine(
    into: &mut Histograms,
    interval: u32,
    cell: &RollupCell<'_>,
    weight: f64,
    room: &mut Room,
) -> bool {
    let (highest, is_upper) = cell.highest_bucket;
    let longest = step_of_bucket(highest.into(), is_upper);
    let (mut octave, mut fits) = (longest.octave(), true);
    for counts in cell.buckets.as_chunks::<TILE>().0.iter().rev() {
        let filled =
            (counts.iter().rev()).fold(0u32, |bits, &count| bits << 1 | u32::from(count > 0));
        if let Some(last_bucket) = filled.checked_ilog2() {
            // A cell knows the step of its longest span. In lower octaves, the upper step of the last filled bucket stands for it.
            let top = Step::new(octave, 2 * last_bucket as u8 + 1).min(longest);
            fits &= into.add_tile((interval, top), counts, weight, room);
        }
        octave -= 1;
    }
    fits
}
