//! One operation over time, and the tests of whether one part of it is worse than another.

use std::ops::{Add, Range, Sub};

use super::search::least_seconds;
use super::{Period, Signal};
use crate::limits::CHART_POINTS;
use crate::sides::Sides;
use crate::statistics::{Events, Sample, difference_of_logs};
use crate::thresholds::*;
use crate::timeline::{Cells, LOG_UNIT, Moments, OWN_TIME, QUEUE_TIME, Timeline, UNIT, traces_of};

/// Like `Moments`, in real units. Logarithms are relative to the mean under their root operation, so another mix of requests is no change.
#[derive(Clone, Copy, Default)]
pub(crate) struct Totals {
    pub traces: f64,
    pub weight: f64,
    weight_squares: f64,
    logs: f64,
    log_squares: f64,
    pub failed: f64,
    failed_requests: f64,
    /// Relative like the logarithms.
    seconds: f64,
}

impl Totals {
    fn plus(self, other: Self, sign: f64) -> Self {
        Self {
            traces: self.traces + sign * other.traces,
            weight: self.weight + sign * other.weight,
            weight_squares: self.weight_squares + sign * other.weight_squares,
            logs: self.logs + sign * other.logs,
            log_squares: self.log_squares + sign * other.log_squares,
            failed: self.failed + sign * other.failed,
            failed_requests: self.failed_requests + sign * other.failed_requests,
            seconds: self.seconds + sign * other.seconds,
        }
    }

    fn mean(self) -> f64 {
        self.logs / self.weight
    }

    fn variance(self) -> f64 {
        (self.log_squares / self.weight - self.mean().powi(2)).max(LEAST_LOG_VARIANCE)
    }

    /// Returns the error ratio, or the mean of the logarithms.
    pub fn level(self, signal: Signal) -> f64 {
        match signal {
            Signal::Errors => self.error_rate(),
            Signal::Latency | Signal::QueueTime => self.mean(),
        }
    }

    fn error_rate(self) -> f64 {
        (self.failed / self.weight).clamp(0.0, 1.0)
    }
}

impl Add for Totals {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.plus(other, 1.0)
    }
}

impl Sub for Totals {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.plus(other, -1.0)
    }
}

/// Removes and returns the roots that stop early and those that begin late, if there are both.
fn extract_renamed<'t>(roots: &mut Vec<&'t Cells>) -> Vec<&'t Cells> {
    let extent =
        |cells: &Cells| [cells.first(), cells.last()].map(|cell| cell.map_or(0, |cell| cell.0));
    let first = roots.iter().map(|cells| extent(cells)[0]).min();
    let last = roots.iter().map(|cells| extent(cells)[1]).max();
    let (first, last) = first.zip(last).unwrap_or_default();
    // At the start, and at the end.
    let absences = |cells: &Cells| {
        let [from, to] = extent(cells);
        let limit = ABSENT_GAPS * (to - from + 1) / traces_of(cells).max(1) + 1;
        [from - first > limit, last - to > limit]
    };
    let kinds = [[true, false], [false, true]];
    let has_both = (kinds.iter()).all(|kind| roots.iter().any(|cells| absences(cells) == *kind));
    Vec::from_iter(roots.extract_if(.., |cells| has_both && kinds.contains(&absences(cells))))
}

/// One operation over time. A stretch is a range of its intervals that have spans.
#[derive(Clone)]
pub(crate) struct Track {
    /// When each begins.
    pub seconds: Vec<u64>,
    /// Of the intervals before each, and of all.
    sums: Vec<Totals>,
    pub width: u64,
    pub least_seconds: u64,
    /// The mean of all logarithms, before they were made relative.
    offset: f64,
    /// The same for the seconds themselves. 0 in the dialects of earlier releases.
    mean_seconds: f64,
    /// The longest observation in each interval.
    pub longest_millis: Vec<u32>,
}

impl Track {
    pub fn new<'t>(
        roots: impl Iterator<Item = &'t Cells>,
        timeline: &Timeline,
        data: Period,
    ) -> Self {
        let (mut cells, shift) = (Vec::new(), timeline.shift());
        let (mut common, rare): (Vec<_>, Vec<_>) =
            roots.partition(|cells| sum(&[cells], |one| one.traces) >= 4.0 * LEAST_TRACES);
        let all = [&common[..], &rare].concat();
        let offset = mean_log(&all);
        // The own mean of a rare or renamed root would take up most of a change.
        let renamed = extract_renamed(&mut common);
        let strata = common.chunks(1).chain([&rare[..], &renamed]);
        for stratum in strata {
            let (mean, usual) = (mean_log(stratum), mean_seconds(stratum));
            cells.extend(stratum.iter().copied().flatten().map(|(interval, one)| {
                let (weight, logs) = (one.weight as f64 / UNIT, one.logs as f64 / UNIT / LOG_UNIT);
                let squares = one.log_squares as f64 / UNIT / (LOG_UNIT * LOG_UNIT);
                let totals = Totals {
                    traces: one.traces as f64,
                    weight,
                    weight_squares: one.weight_squares as f64 / (UNIT * UNIT),
                    logs: logs - mean * weight,
                    log_squares: squares - 2.0 * mean * logs + mean * mean * weight,
                    failed: one.failed as f64 / UNIT,
                    failed_requests: f64::from(one.harm.failed_requests) / UNIT,
                    seconds: one.harm.micros as f64 / UNIT / 1e6 - usual * weight,
                };
                (interval << shift, totals, one.harm.longest_millis)
            }));
        }
        cells.sort_by_key(|(second, ..)| *second);
        let (mean_seconds, mut longest) = (mean_seconds(&all), Vec::new());
        let (mut seconds, mut all) = (Vec::new(), Totals::default());
        let mut sums = vec![all];
        for same in cells.chunk_by(|a, b| a.0 == b.0) {
            all = same.iter().fold(all, |all, (_, totals, _)| all + *totals);
            seconds.push(same[0].0);
            sums.push(all);
            longest.extend(same.iter().map(|cell| cell.2).max());
        }
        Self {
            seconds,
            sums,
            width: 1 << shift,
            least_seconds: least_seconds(data),
            offset,
            mean_seconds,
            longest_millis: longest,
        }
    }

    /// Returns a copy with another error ratio in each interval.
    pub fn with_error_ratios(&self, ratio: impl Fn(usize, Totals) -> f64) -> Self {
        let mut copy = self.clone();
        for at in 0..self.len() {
            let totals = self.of(at..at + 1);
            copy.sums[at + 1].failed = copy.sums[at].failed + ratio(at, totals) * totals.weight;
        }
        copy
    }

    pub fn len(&self) -> usize {
        self.seconds.len()
    }

    pub fn of(&self, stretch: Range<usize>) -> Totals {
        self.sums[stretch.end] - self.sums[stretch.start]
    }

    pub fn all(&self) -> Totals {
        self.sums[self.len()]
    }

    /// The effective number of observations. A stretch in which a sampler has kept only slow or failed traces has few.
    fn size(&self, side: Totals) -> f64 {
        let typical = |one: Totals| one.weight_squares / one.weight;
        side.weight / typical(side).max(typical(self.all()))
    }

    /// Returns the sum of the intervals that overlap some periods.
    pub fn during(&self, periods: &[Period]) -> Totals {
        let stretch = |period: &Period| {
            let first =
                (self.seconds).partition_point(|second| second + self.width <= period.start);
            first..self.seconds.partition_point(|second| *second < period.end)
        };
        let totals = periods.iter().map(|period| self.of(stretch(period)));
        totals.fold(Totals::default(), Add::add)
    }

    /// Returns the seconds of a stretch that is not empty.
    pub fn duration(&self, stretch: Range<usize>) -> u64 {
        self.seconds[stretch.end - 1] + self.width - self.seconds[stretch.start]
    }

    /// Returns the error ratio, or typical seconds.
    pub fn value(&self, signal: Signal, totals: Totals) -> f64 {
        match signal {
            Signal::Errors => totals.error_rate(),
            Signal::Latency | Signal::QueueTime => {
                (self.offset + totals.mean()).exp_m1().max(0.0) / 1000.0
            }
        }
    }

    /// Returns the error ratio, or mean seconds, which unlike typical ones show a slow tail.
    pub fn mean_value(&self, signal: Signal, totals: Totals) -> f64 {
        match signal {
            Signal::Errors => totals.error_rate(),
            Signal::Latency | Signal::QueueTime => {
                (self.mean_seconds + totals.seconds / totals.weight).max(self.value(signal, totals))
            }
        }
    }

    /// Returns the share of some traces in which an error begins here and fails a request.
    pub fn failed_requests(&self, totals: Totals) -> f64 {
        if self.mean_seconds > 0.0 {
            totals.failed_requests / totals.weight
        } else {
            totals.error_rate()
        }
    }

    /// Divides a stretch into so many parts, which it must have.
    pub fn parts(&self, stretch: Range<usize>, count: usize) -> impl Iterator<Item = Range<usize>> {
        let border = move |number: usize| stretch.start + number * stretch.len() / count;
        (0..count).map(move |number| border(number)..border(number + 1))
    }

    /// Returns Unix seconds with their [`Track::value`] or [`Track::mean_value`].
    pub fn chart(
        &self,
        signal: Signal,
        value: fn(&Self, Signal, Totals) -> f64,
    ) -> Vec<(u64, f64)> {
        let traces_per_point = if signal == Signal::Errors { 25.0 } else { 2.0 };
        let count = ((self.all().traces / traces_per_point) as usize)
            .clamp(10, CHART_POINTS)
            .min(self.len());
        let point = |part: Range<usize>| {
            let middle = self.seconds[part.start] + self.duration(part.clone()) / 2;
            (
                middle,
                (value(self, signal, self.of(part)) * 1e6).round() / 1e6,
            )
        };
        self.parts(0..self.len(), count).map(point).collect()
    }

    /// Returns the variance of means beyond what chance explains, outside some `faults`. It comes from the median difference between
    /// near parts, which one change does not move.
    pub fn drift(&self, faults: &[Range<usize>]) -> f64 {
        /// Of the square of a normal deviate.
        const MEDIAN: f64 = 0.455;
        let count = self.len().min(self.all().traces as usize / 20).min(40);
        let parts = self.parts(0..self.len(), count).filter(|part| {
            (faults.iter()).all(|fault| fault.end <= part.start || part.end <= fault.start)
        });
        let parts: Vec<Totals> = parts.map(|part| self.of(part)).collect();
        if parts.len() < 10 {
            return DRIFT * DRIFT;
        }
        let chance = |part: Totals| part.variance() / self.size(part);
        let pairs = parts.iter().zip(&parts[parts.len() / 10..]);
        let mut excess = Vec::from_iter(pairs.map(|(&one, &next)| {
            (next.mean() - one.mean()).powi(2) / MEDIAN - 1.5 * (chance(one) + chance(next))
        }));
        excess.sort_by(f64::total_cmp);
        DRIFT * DRIFT + excess[excess.len() / 2].max(0.0) / 2.0
    }

    /// Returns whether a stretch is long enough to be compared.
    pub fn is_long(&self, stretch: Range<usize>) -> bool {
        !stretch.is_empty()
            && self.duration(stretch.clone()) >= self.least_seconds
            && self.of(stretch).traces >= LEAST_TRACES
    }

    /// Twice the log-likelihood ratio of an increase. 0 without one.
    pub fn likelihood(&self, signal: Signal, sides: Sides<Totals>) -> f64 {
        let sizes = sides.map(|side| self.size(side));
        match signal {
            Signal::Latency | Signal::QueueTime => {
                let (shift, size) = (sides.map(Totals::mean).growth().max(0.0), sizes.sum());
                let within = sizes.zip(sides, |size, side| size * side.variance()).sum();
                size * (shift * shift * sizes.baseline * sizes.observed / size / within).ln_1p()
            }
            Signal::Errors => {
                let mut events = Events::default();
                events.add(sizes, sides.map(Totals::error_rate));
                events.z().powi(2)
            }
        }
    }

    /// The normal deviate of an increase, with margins for outliers and drift. 0 if it is too small to matter.
    pub fn deviate(&self, signal: Signal, sides: Sides<Totals>, drift: f64) -> f64 {
        let rates = sides.map(Totals::error_rate);
        match signal {
            Signal::Latency | Signal::QueueTime
                if sides.observed.mean() >= sides.baseline.mean() + LEAST_SHIFT =>
            {
                let samples = sides.map(|side| Sample {
                    size: self.size(side),
                    mean: side.mean(),
                    variance: side.variance(),
                });
                let found = difference_of_logs(&[samples], USUAL_VARIANCE);
                found.significance.cautious_z / (1.0 + drift / found.error.powi(2)).sqrt()
            }
            Signal::Errors if rates.observed >= rates.baseline + LEAST_ADDED_ERRORS => {
                let square = self.likelihood(signal, sides);
                let shift = (rates.observed / rates.baseline.max(1e-4)).ln();
                (square / (1.0 + square * (ERROR_DRIFT / shift).powi(2))).sqrt()
            }
            _ => 0.0,
        }
    }

    /// Returns those that it has, as a track of this span kind.
    pub fn signals(&self, kind: u8) -> &'static [Signal] {
        match kind {
            _ if kind & QUEUE_TIME != 0 => &[Signal::QueueTime],
            _ if self.all().failed > 0.0 && kind & OWN_TIME == 0 => {
                &[Signal::Latency, Signal::Errors]
            }
            _ => &[Signal::Latency],
        }
    }

    /// About so many of the stretches are independent.
    pub fn tests(&self) -> f64 {
        let seconds = self.seconds[self.len() - 1] - self.seconds[0];
        let shortest = (seconds as f64 / self.least_seconds.max(self.width) as f64)
            .min(self.all().traces / 10.0);
        8.0 * (shortest - 1.0).max(0.0)
    }
}

fn mean_log(cells: &[&Cells]) -> f64 {
    sum(cells, |one| one.logs) / sum(cells, |one| one.weight).max(1.0) / LOG_UNIT
}

fn mean_seconds(cells: &[&Cells]) -> f64 {
    sum(cells, |one| one.harm.micros) / sum(cells, |one| one.weight).max(1.0) / 1e6
}

fn sum(cells: &[&Cells], of: fn(&Moments) -> u64) -> f64 {
    let all = cells.iter().copied().flatten();
    all.map(|(_, moments)| of(moments) as f64).sum()
}
