//! The durations and errors of each operation over time, from which `change` finds when something began.

use std::collections::BTreeMap;

use rkyv::{Archive, Deserialize, Serialize};

use crate::limits::{TABLE_ROWS, TIMELINE_CELLS};
use crate::summary::{Key as _, Operation, Table};
use crate::sums::Sum;

/// The weight of a span that stands only for itself. Units are coarse, so that sums fit 64 bits.
pub(crate) const UNIT: f64 = 16.0;
pub(crate) const LOG_UNIT: f64 = 256.0;
/// Before it gives up other detail, a timeline has at least about so many intervals.
const INTERVALS: u64 = 128;

/// Added to the kind of a series that has queue times in place of durations.
pub(crate) const QUEUE_TIME: u8 = 0x40;
/// Added to the kind of a series that has durations less those of the calls below. These show a fault where it begins.
pub(crate) const OWN_TIME: u8 = 0x20;

/// Of one observation for each trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) struct Moments {
    pub traces: u64,
    pub weight: u64,
    pub weight_squares: u64,
    /// Weighted sums of ln(1 + milliseconds).
    pub logs: u64,
    pub log_squares: u64,
    pub failed: u64,
    /// The encoded summary has it apart, since release 0.4 does not know it.
    #[rkyv(with = rkyv::with::Skip)]
    pub harm: HarmSums,
}

/// What the harm of a change is estimated from. It is all 0 in the dialects of earlier releases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) struct HarmSums {
    /// The weighted sum of microseconds.
    pub micros: u64,
    pub longest_millis: u32,
    /// The part of [`Moments::failed`] in whose traces a request has failed too.
    pub failed_requests: u32,
}

impl Sum for Moments {
    #[inline]
    fn add(&mut self, other: &Self) {
        self.traces.add(&other.traces);
        self.weight.add(&other.weight);
        self.weight_squares.add(&other.weight_squares);
        self.logs.add(&other.logs);
        self.log_squares.add(&other.log_squares);
        self.failed.add(&other.failed);
        let (own, other) = (&mut self.harm, other.harm);
        own.micros.add(&other.micros);
        own.longest_millis = own.longest_millis.max(other.longest_millis);
        own.failed_requests = own.failed_requests.saturating_add(other.failed_requests);
    }
}

/// Unix seconds. The sum of two is the earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) struct Earliest(pub u64);

impl Default for Earliest {
    fn default() -> Self {
        Self(u64::MAX)
    }
}

impl Sum for Earliest {
    fn add(&mut self, other: &Self) {
        self.0 = self.0.min(other.0);
    }
}

/// An operation, and the root operation of its traces.
pub(crate) type Series = (Operation, Operation);

/// By interval, ascending. An interval is the start of a trace in Unix seconds, shifted right by `Timeline::shift`.
pub(crate) type Cells = Vec<(u64, Moments)>;

pub(crate) fn traces_of(cells: &[(u64, Moments)]) -> u64 {
    cells
        .iter()
        .map(|cell| cell.1.traces)
        .fold(0, u64::saturating_add)
}

/// It has the most detail that fits. A part of the traces fits whenever all do, so the result is the same however they are divided.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Timeline {
    /// Up to `widest`, each level doubles the intervals, from a second on. The next four drop the roots, double the intervals once more,
    /// drop the names, and drop the services.
    pub level: u8,
    pub widest: u8,
    pub series: BTreeMap<Series, Cells>,
    /// When each version, as the name of an operation, first appears in its service within each [period](Self::version_shift).
    /// The kind is the low byte of the period.
    pub versions: Table<Operation, Earliest>,
    cells: usize,
    name_bytes: usize,
}

impl Timeline {
    const LEVELS_BEYOND: u8 = 4;

    /// Returns the cells of an endpoint in its own requests.
    pub fn requests(&self, endpoint: &Operation) -> Option<&Cells> {
        self.series.get(&(endpoint.clone(), endpoint.clone()))
    }

    /// For traces that start within so many seconds.
    pub fn new(seconds: u64) -> Self {
        let widest = (seconds / INTERVALS).next_power_of_two().ilog2() as u8;
        Self::empty(0, widest)
    }

    pub fn empty(level: u8, widest: u8) -> Self {
        let widest = widest.min(32);
        Self {
            level: level.min(widest + Self::LEVELS_BEYOND),
            widest,
            ..Self::default()
        }
    }

    /// Versions are noted once in 2^this seconds, which is a 16th to a 32nd of the range.
    pub fn version_shift(&self) -> u8 {
        self.widest + 2
    }

    /// An interval has 2^this seconds.
    pub fn shift(&self) -> u8 {
        self.level.min(self.widest) + u8::from(self.level >= self.widest + 2)
    }

    /// Adds cells, in any order, whose intervals have 2^`shift` seconds and are no longer than its own.
    pub fn add(&mut self, mut series: Series, cells: &[(u64, Moments)], shift: u8) {
        let beyond = self.level.saturating_sub(self.widest);
        if beyond >= 1 {
            series.1 = Operation::default();
        }
        if beyond >= 3 {
            series.0.name = Box::default();
        }
        if beyond >= Self::LEVELS_BEYOND {
            series.0.service = Box::default();
        }
        let (bytes, shift) = (
            series.0.name_bytes() + series.1.name_bytes(),
            self.shift().saturating_sub(shift),
        );
        let known = self.series.entry(series).or_insert_with(|| {
            self.name_bytes += bytes;
            Vec::new()
        });
        // Most intervals are known after the first few jobs, and cells mostly ascend.
        let (sorted, mut at) = (known.len(), 0);
        for (interval, moments) in cells.iter().map(|cell| (cell.0 >> shift, &cell.1)) {
            if known.get(at).is_none_or(|cell| cell.0 != interval) {
                at = known[..sorted].partition_point(|cell| cell.0 < interval);
            }
            match known.get_mut(at).filter(|cell| cell.0 == interval) {
                Some(cell) => cell.1.add(moments),
                None => {
                    if known.len() == sorted {
                        known.reserve_exact(cells.len());
                    }
                    known.push((interval, *moments));
                }
            }
            at += 1;
        }
        if known.len() == sorted {
            return;
        }
        known.sort_by_key(|(interval, _)| *interval);
        known.dedup_by(|later, first| {
            let is_same = later.0 == first.0;
            if is_same {
                first.1.add(&later.1);
            }
            is_same
        });
        known.shrink_to_fit();
        self.cells += known.len() - sorted;
    }

    /// Has to follow `add`.
    pub fn fit(&mut self) {
        while self.level < self.widest + Self::LEVELS_BEYOND {
            if self.series.len() > TABLE_ROWS {
                self.coarsen(self.level.max(self.widest) + 1);
            } else if self.cells > TIMELINE_CELLS {
                self.coarsen(self.level + 1);
            } else {
                break;
            }
        }
    }

    fn coarsen(&mut self, level: u8) {
        let shift = self.shift();
        (self.level, self.cells, self.name_bytes) = (level, 0, 0);
        for (series, cells) in std::mem::take(&mut self.series) {
            self.add(series, &cells, shift);
        }
    }

    pub fn merge(&mut self, other: &Self) {
        if other.series.is_empty() {
            return;
        }
        if self.series.is_empty() {
            (self.level, self.widest) = (other.level, other.widest);
        } else if other.level > self.level {
            self.coarsen(other.level.min(self.widest + Self::LEVELS_BEYOND));
        }
        for (series, cells) in &other.series {
            self.add(series.clone(), cells, other.shift());
        }
        self.versions.merge(&other.versions);
        self.fit();
    }

    pub fn rows(&self) -> usize {
        self.series.len() + self.cells / 16
    }

    pub fn memory_bytes(&self) -> usize {
        self.series.len() * size_of::<(Series, Cells)>() * 3 / 2
            + self.cells * size_of::<(u64, Moments)>()
            + self.name_bytes
            + self.versions.memory_bytes()
    }
}
