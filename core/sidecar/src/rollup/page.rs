//! The encoding of pages. Cells are sorted by interval and series. Each stream is three [lanes](crate::lanes):
//!
//! | stream | lanes |
//! |---|---|
//! | counts | per interval: distance from the last, and twice its cells plus whether it has rows; per cell: series skipped; spans - 1 |
//! | histograms | lowest bucket - the series' typical one, zigzag; from 2 spans on, buckets - 1; counts of all buckets but the last. Fine tiers have [their own](super::fine) |
//! | durations | minimum; from 2 spans on, maximum - minimum; from 3 on, sum - maximum - (spans - 1) x minimum |
//! | rows | first row; from 2 spans on, second - first or 0; empty |

use std::ops::{Range, RangeInclusive};

use vivace_columns::Bitmap;
use vivace_query_metrics::RollupCell;

use super::cells::{Cell, NO_ROW};
use super::fine;
use super::limits::{PAGE_CELLS, SERIES};
use super::summary::{Summary, Tier};
use crate::lanes::{
    MALFORMED, Packer, Unpacker, put, put_signed, take, take_counts, take_up_to, unzigzag,
};
use crate::section::Damaged;

const BUCKETS: usize = 64;

/// What a page stores about its cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// Every tier has it, and the others cannot be decoded without it.
    Counts,
    /// Histograms of durations.
    Histograms,
    /// Their minimum, maximum and sum.
    Durations,
    /// The first two rows of the block with a span of the cell, for the intervals with the fewest cells. Every tier has it.
    Rows,
}

impl Stream {
    pub const ALL: [Self; 4] = [Self::Counts, Self::Histograms, Self::Durations, Self::Rows];
}

/// All spans of one series in one interval.
#[derive(Default)]
pub(super) struct Merged {
    pub spans: u64,
    pub counts: Vec<u32>,
    pub lowest: usize,
    pub highest: usize,
    least: u64,
    pub greatest: u64,
    sum: u128,
    rows: [u32; 2],
    is_fine: bool,
}

impl Merged {
    pub fn new(is_fine: bool) -> Self {
        Self {
            counts: vec![0; if is_fine { fine::BUCKETS } else { BUCKETS }],
            is_fine,
            ..Self::default()
        }
    }

    /// Becomes the sum of some cells, at least one. None: a count overflows.
    pub fn replace<'c>(&mut self, cells: impl Iterator<Item = &'c Cell>) -> Option<()> {
        self.counts[self.lowest..=self.highest].fill(0);
        (self.spans, self.lowest, self.highest) = (0, usize::MAX, 0);
        (self.least, self.greatest, self.sum) = (u64::MAX, 0, 0);
        self.rows = [NO_ROW; 2];
        for cell in cells {
            for (bucket, count) in cell.buckets() {
                self.counts[bucket] = self.counts[bucket].checked_add(count as u32)?;
                self.spans += count;
                (self.lowest, self.highest) = (self.lowest.min(bucket), self.highest.max(bucket));
            }
            self.least = self.least.min(cell.least);
            self.greatest = self.greatest.max(cell.greatest);
            self.sum += u128::from(cell.sum);
            self.rows = vivace_query_metrics::first_two_rows(self.rows, cell.rows);
        }
        Some(())
    }
}

/// Encodes one page after the other.
#[derive(Default)]
pub(super) struct PageWriter {
    /// By stream.
    lanes: [[Vec<u8>; 3]; 4],
    interval: u32,
    has_rows: bool,
    next_series: u16,
    pub cells: usize,
    /// A sum did not fit, so the stream of durations is invalid.
    pub has_overflown: bool,
}

impl PageWriter {
    pub fn begin_interval(&mut self, interval: u32, cells: usize, has_rows: bool) {
        let lane = &mut self.lanes[Stream::Counts as usize][0];
        put(lane, u64::from(interval - self.interval));
        put(lane, 2 * cells as u64 + u64::from(has_rows));
        (self.interval, self.has_rows, self.next_series) = (interval, has_rows, 0);
    }

    pub fn add(&mut self, series: u16, typical_bucket: u8, cell: &Merged) {
        let [counts, histograms, durations, rows] = &mut self.lanes;
        put(&mut counts[1], u64::from(series - self.next_series));
        put(&mut counts[2], cell.spans - 1);
        self.next_series = series + 1;
        self.cells += 1;
        if cell.is_fine {
            fine::put_cell(histograms, typical_bucket, cell);
        } else {
            put_signed(
                &mut histograms[0],
                cell.lowest as i64 - i64::from(typical_bucket),
            );
            if cell.spans > 1 {
                put(&mut histograms[1], (cell.highest - cell.lowest) as u64);
                for &count in &cell.counts[cell.lowest..cell.highest] {
                    put(&mut histograms[2], count.into());
                }
            }
        }
        put(&mut durations[0], cell.least);
        if cell.spans > 1 {
            put(&mut durations[1], cell.greatest - cell.least);
        }
        if cell.spans > 2 {
            let rest = cell.sum - least_sum(cell.spans, cell.least, cell.greatest);
            self.has_overflown |= rest > u128::from(u64::MAX);
            put(&mut durations[2], rest as u64);
        }
        if self.has_rows {
            let [first, second] = cell.rows;
            put(&mut rows[0], first.into());
            if cell.spans > 1 {
                let distance = if second == NO_ROW { 0 } else { second - first };
                put(&mut rows[1], distance.into());
            }
        }
    }

    /// Appends the page to those streams that are there, and begins a new one.
    pub fn end_page(&mut self, packer: &mut Packer, streams: &mut [Option<Vec<u8>>; 4]) {
        for (lanes, stream) in self.lanes.iter_mut().zip(streams) {
            for lane in lanes {
                if let Some(stream) = stream {
                    packer.pack(lane, stream);
                }
                lane.clear();
            }
        }
        (self.interval, self.cells) = (0, 0);
    }
}

/// The smallest sum that so many spans, at least one, can have with these extremes.
fn least_sum(spans: u64, least: u64, greatest: u64) -> u128 {
    u128::from(spans - 1) * u128::from(least) + u128::from(greatest)
}

struct Interval {
    number: u32,
    cells: Range<usize>,
    has_rows: bool,
}

/// A decoded page. It keeps its buffers from one page to the next.
#[derive(Default)]
pub struct PageCells {
    unpacker: Unpacker,
    lanes: [Vec<u8>; 3],
    intervals: Vec<Interval>,
    /// Series and spans of each cell.
    counts: Vec<(u32, u64)>,
    /// Of each cell the lowest bucket, the highest fine one, and a range of `buckets`. Like those that follow, empty unless its stream was read.
    histograms: Vec<(u16, (u16, bool), Range<u32>)>,
    buckets: Vec<u32>,
    durations: Vec<(u64, u64, u128)>,
    rows: Vec<Option<[u32; 2]>>,
    /// None: all series.
    wanted: Option<Bitmap>,
}

impl PageCells {
    /// The cells of other series may lack their fine buckets.
    pub fn of_series(wanted: Bitmap) -> Self {
        Self {
            wanted: Some(wanted),
            ..Self::default()
        }
    }

    /// Decodes one stream of a page. `Stream::Counts` begins a new page.
    pub fn read(
        &mut self,
        (summary, tier): (&Summary, &Tier),
        stream: Stream,
        mut bytes: &[u8],
    ) -> Result<(), Damaged> {
        let mut lanes = std::mem::take(&mut self.lanes);
        for lane in &mut lanes {
            self.unpacker.unpack(&mut bytes, lane)?;
        }
        let unread = &mut lanes.each_ref().map(|lane| &lane[..]);
        match stream {
            Stream::Counts => self.read_counts(summary, unread),
            Stream::Histograms if tier.is_fine() => self.read_fine_histograms(summary, unread),
            Stream::Histograms => self.read_histograms(summary, unread),
            Stream::Durations => self.read_durations(unread),
            Stream::Rows => self.read_rows(unread),
        }?;
        if !bytes.is_empty() || unread.iter().any(|lane| !lane.is_empty()) {
            return Err(MALFORMED);
        }
        self.lanes = lanes;
        Ok(())
    }

    #[inline(never)]
    fn read_counts(&mut self, summary: &Summary, lanes: &mut [&[u8]; 3]) -> Result<(), Damaged> {
        let [intervals, skipped, spans] = lanes;
        self.intervals.clear();
        self.counts.clear();
        self.histograms.clear();
        self.durations.clear();
        self.rows.clear();
        let (mut number, all_series) = (0, summary.weights().len());
        while !intervals.is_empty() {
            number += take_up_to(intervals, (u32::MAX - number) as usize)? as u32;
            let header = take_up_to(intervals, 2 * SERIES + 1)?;
            let first = self.counts.len();
            if first >= PAGE_CELLS || header < 2 {
                return Err(MALFORMED);
            }
            let mut series = 0;
            for _ in 0..header / 2 {
                series += take_up_to(skipped, SERIES)?;
                let spans = take(spans)?.checked_add(1).filter(|_| series < all_series);
                self.counts.push((series as u32, spans.ok_or(MALFORMED)?));
                series += 1;
            }
            self.intervals.push(Interval {
                number,
                cells: first..self.counts.len(),
                has_rows: header % 2 == 1,
            });
        }
        Ok(())
    }

    fn read_histograms(
        &mut self,
        summary: &Summary,
        [distances, widths, counts]: &mut [&[u8]; 3],
    ) -> Result<(), Damaged> {
        self.histograms.clear();
        self.buckets.clear();
        for &(series, spans) in &self.counts {
            let distance = unzigzag(take_up_to(distances, 2 * BUCKETS)?);
            let typical = summary.typical_buckets.get(series as usize);
            let lowest = i64::from(*typical.ok_or(MALFORMED)?) + distance;
            if !(0..BUCKETS as i64).contains(&lowest) {
                return Err(MALFORMED);
            }
            let (first, mut rest) = (self.buckets.len() as u32, spans);
            if spans > 1 {
                let width = take_up_to(widths, BUCKETS - 1 - lowest as usize)?;
                let sum = take_counts(counts, width, &mut self.buckets)?;
                rest = spans.checked_sub(sum).ok_or(MALFORMED)?;
            }
            self.buckets.push(rest.try_into().map_err(|_| MALFORMED)?);
            let buckets = first..self.buckets.len() as u32;
            self.histograms.push((lowest as u16, (0, false), buckets));
        }
        Ok(())
    }

    fn read_fine_histograms(
        &mut self,
        summary: &Summary,
        lanes: &mut [&[u8]; 3],
    ) -> Result<(), Damaged> {
        self.histograms.clear();
        self.buckets.clear();
        for &(series, spans) in &self.counts {
            let typical = summary.typical_buckets.get(series as usize);
            let (first, cell) = (
                self.buckets.len() as u32,
                (
                    *typical.ok_or(MALFORMED)?,
                    spans,
                    self.wanted
                        .as_ref()
                        .is_none_or(|wanted| wanted.contains(series)),
                ),
            );
            let (lowest, highest) = fine::take_cell(lanes, cell, &mut self.buckets)?;
            let buckets = first..self.buckets.len() as u32;
            self.histograms.push((lowest, highest, buckets));
        }
        Ok(())
    }

    fn read_durations(&mut self, [minima, ranges, rests]: &mut [&[u8]; 3]) -> Result<(), Damaged> {
        self.durations.clear();
        for &(_, spans) in &self.counts {
            let least = take(minima)?;
            let range = if spans > 1 { take(ranges)? } else { 0 };
            let rest = if spans > 2 { take(rests)? } else { 0 };
            let greatest = least.checked_add(range).ok_or(MALFORMED)?;
            let sum = least_sum(spans, least, greatest) + u128::from(rest);
            self.durations.push((least, greatest, sum));
        }
        Ok(())
    }

    #[inline(never)]
    fn read_rows(&mut self, [firsts, distances, _]: &mut [&[u8]; 3]) -> Result<(), Damaged> {
        self.rows.clear();
        self.rows.resize(self.counts.len(), None);
        let intervals = self.intervals.iter().filter(|interval| interval.has_rows);
        for cell in intervals.flat_map(|interval| interval.cells.clone()) {
            let first = take_up_to(firsts, NO_ROW as usize)? as u32;
            let distance = match self.counts[cell].1 {
                1 => 0,
                _ => take_up_to(distances, (NO_ROW - first) as usize)? as u32,
            };
            let second = if distance > 0 {
                first + distance
            } else {
                NO_ROW
            };
            self.rows[cell] = Some([first, second]);
        }
        Ok(())
    }

    /// For each interval, when its spans may start, and its cells.
    pub fn intervals<'p>(
        &'p self,
        tier: &'p Tier,
    ) -> impl Iterator<Item = (RangeInclusive<u64>, impl Iterator<Item = RollupCell<'p>>)> {
        self.intervals.iter().map(move |interval| {
            let cells = interval.cells.clone().map(move |cell| self.cell(cell));
            (tier.starts_of(interval.number), cells)
        })
    }

    #[inline(always)]
    fn cell(&self, cell: usize) -> RollupCell<'_> {
        let (series, spans) = self.counts[cell];
        let (lowest_bucket, highest_bucket, buckets) =
            self.histograms.get(cell).cloned().unwrap_or_default();
        let (least, greatest, sum) = self.durations.get(cell).copied().unwrap_or_default();
        RollupCell {
            series,
            spans,
            lowest_bucket,
            highest_bucket,
            buckets: (self
                .buckets
                .get(buckets.start as usize..buckets.end as usize))
            .unwrap_or_default(),
            least,
            greatest,
            sum,
            rows: self.rows.get(cell).copied().flatten(),
        }
    }

    pub fn memory_bytes(&self) -> usize {
        /// What all vectors together hold for a cell, and for an interval.
        const CELL_BYTES: usize = 104;
        let lanes: usize = self.lanes.iter().map(Vec::capacity).sum();
        lanes + self.counts.capacity() * CELL_BYTES + self.buckets.capacity() * size_of::<u32>()
    }
}
