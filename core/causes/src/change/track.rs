//! One operation over time, and the stretch in which it is most clearly slower, or fails more often, than before.

use std::ops::{Add, Range, Sub};

use crate::statistics::{
    DRIFT, Events, LEAST_ADDED_ERRORS, LEAST_LOG_VARIANCE, LEAST_SHIFT, Sample, USUAL_VARIANCE,
    difference_of_logs,
};
use crate::timeline::{Cells, LOG_UNIT, Moments, UNIT};

/// Like `DRIFT`, for the logarithm of an error rate.
const ERROR_DRIFT: f64 = 0.1;
/// Of the operation, on each side.
const LEAST_TRACES: f64 = 5.0;
/// Twice the log-likelihood that a change has to gain by having ended.
const END_PENALTY: f64 = 14.0;

/// Like `Moments`, in real units. Logarithms are relative to the mean under their root operation, so another mix of requests is no change.
#[derive(Clone, Copy, Default)]
struct Totals {
    traces: f64,
    weight: f64,
    weight_squares: f64,
    logs: f64,
    log_squares: f64,
    failed: f64,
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
        }
    }

    fn mean(self) -> f64 {
        self.logs / self.weight
    }

    fn variance(self) -> f64 {
        (self.log_squares / self.weight - self.mean().powi(2)).max(LEAST_LOG_VARIANCE)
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

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Signal {
    Latency,
    Errors,
}

/// One operation over time. A stretch is a range of its intervals that have spans.
pub(super) struct Track {
    /// When each begins.
    seconds: Vec<u64>,
    /// Of the intervals before each, and of all.
    sums: Vec<Totals>,
    width: u64,
    least_seconds: u64,
    /// The variance of means beyond what chance explains.
    drift: f64,
}

impl Track {
    pub fn new<'t>(roots: impl Iterator<Item = &'t Cells>, shift: u8, least_seconds: u64) -> Self {
        let mut cells = Vec::new();
        let (common, rare): (Vec<_>, Vec<_>) =
            roots.partition(|cells| sum(&[cells], |one| one.traces) >= 4.0 * LEAST_TRACES);
        // The own mean of a rare root would take up most of a change.
        let strata = common.chunks(1).chain([&rare[..]]);
        for stratum in strata {
            let mean =
                sum(stratum, |one| one.logs) / sum(stratum, |one| one.weight).max(1.0) / LOG_UNIT;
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
                };
                (interval << shift, totals)
            }));
        }
        cells.sort_by_key(|(second, _)| *second);
        let (mut seconds, mut all) = (Vec::new(), Totals::default());
        let mut sums = vec![all];
        for same in cells.chunk_by(|a, b| a.0 == b.0) {
            all = same.iter().fold(all, |all, (_, totals)| all + *totals);
            seconds.push(same[0].0);
            sums.push(all);
        }
        let mut track = Self {
            seconds,
            sums,
            width: 1 << shift,
            least_seconds,
            drift: DRIFT * DRIFT,
        };
        track.drift += track.own_drift();
        track
    }

    fn len(&self) -> usize {
        self.seconds.len()
    }

    fn of(&self, stretch: Range<usize>) -> Totals {
        self.sums[stretch.end] - self.sums[stretch.start]
    }

    fn all(&self) -> Totals {
        self.sums[self.len()]
    }

    /// The effective number of observations. A stretch in which a sampler has kept only slow or failed traces has few.
    fn size(&self, side: Totals) -> f64 {
        let typical = |one: Totals| one.weight_squares / one.weight;
        side.weight / typical(side).max(typical(self.all()))
    }

    /// From the median difference between neighboring parts, which a change does not move.
    fn own_drift(&self) -> f64 {
        /// Of the square of a normal deviate.
        const MEDIAN: f64 = 0.455;
        let parts = self.len().min(self.all().traces as usize / 20).min(40);
        if parts < 10 {
            return 0.0;
        }
        let part =
            |number: usize| self.of(number * self.len() / parts..(number + 1) * self.len() / parts);
        let pairs = (1..parts).map(|number| {
            let pair = [part(number - 1), part(number)];
            let chance: f64 = pair
                .iter()
                .map(|one| one.variance() / self.size(*one))
                .sum();
            (pair[1].mean() - pair[0].mean()).powi(2) / MEDIAN - 1.5 * chance
        });
        let mut excess: Vec<f64> = pairs.collect();
        excess.sort_by(f64::total_cmp);
        excess[excess.len() / 2].max(0.0) / 2.0
    }

    /// Whether a stretch and the time before it are long enough to be compared.
    fn is_testable(&self, stretch: &Range<usize>) -> bool {
        let is_long = |side: Range<usize>| {
            side.start < side.end
                && self.seconds[side.end - 1] + self.width - self.seconds[side.start]
                    >= self.least_seconds
                && self.of(side).traces >= LEAST_TRACES
        };
        is_long(0..stretch.start) && is_long(stretch.clone())
    }

    /// Twice the log-likelihood ratio of an increase. 0 without one.
    fn likelihood(&self, signal: Signal, sides: [Totals; 2]) -> f64 {
        let sizes = sides.map(|side| self.size(side));
        match signal {
            Signal::Latency => {
                let (shift, size) = (
                    (sides[1].mean() - sides[0].mean()).max(0.0),
                    sizes[0] + sizes[1],
                );
                let within = sizes[0] * sides[0].variance() + sizes[1] * sides[1].variance();
                size * (shift * shift * sizes[0] * sizes[1] / size / within).ln_1p()
            }
            Signal::Errors => {
                let mut events = Events::default();
                events.add(sizes, sides.map(Totals::error_rate));
                events.z().powi(2)
            }
        }
    }

    /// The normal deviate of an increase, with margins for outliers and drift. 0 if it is too small to matter.
    fn deviate(&self, signal: Signal, sides: [Totals; 2]) -> f64 {
        let rates = sides.map(Totals::error_rate);
        match signal {
            Signal::Latency if sides[1].mean() >= sides[0].mean() + LEAST_SHIFT => {
                let samples = sides.map(|side| Sample {
                    size: self.size(side),
                    mean: side.mean(),
                    variance: side.variance(),
                });
                let found = difference_of_logs(&[samples], USUAL_VARIANCE);
                found.cautious_z / (1.0 + self.drift / found.error.powi(2)).sqrt()
            }
            Signal::Errors if rates[1] >= rates[0] + LEAST_ADDED_ERRORS => {
                let (square, shift) = (
                    self.likelihood(signal, sides),
                    (rates[1] / rates[0].max(1e-4)).ln(),
                );
                (square / (1.0 + square * (ERROR_DRIFT / shift).powi(2))).sqrt()
            }
            _ => 0.0,
        }
    }

    /// How sure it is that a stretch is worse than the time before it, and than all other time.
    fn evidence(&self, signal: Signal, stretch: &Range<usize>) -> f64 {
        if !self.is_testable(stretch) {
            return 0.0;
        }
        let inside = self.of(stretch.clone());
        let before = self.deviate(signal, [self.of(0..stretch.start), inside]);
        match stretch.end < self.len() && before > 0.0 {
            true => before.min(self.deviate(signal, [self.all() - inside, inside])),
            false => before,
        }
    }

    /// Those that it has.
    pub fn signals(&self) -> impl Iterator<Item = Signal> + use<> {
        let errors = (self.all().failed > 0.0).then_some(Signal::Errors);
        std::iter::once(Signal::Latency).chain(errors)
    }

    /// About so many of the stretches are independent.
    pub fn tests(&self) -> f64 {
        let seconds = self.seconds[self.len() - 1] - self.seconds[0];
        let shortest = (seconds as f64 / self.least_seconds.max(self.width) as f64)
            .min(self.all().traces / 10.0);
        8.0 * (shortest - 1.0).max(0.0)
    }

    /// Tries each stretch that lasts to the end. If it `may_end`, also stretches of growing lengths, a quarter of a length apart.
    pub fn strongest(&self, signal: Signal, may_end: bool) -> Option<Found> {
        let len = self.len();
        let lengths =
            std::iter::successors(Some(1_usize), |length| Some(length + length.div_ceil(3)));
        let inner = lengths
            .take_while(|length| may_end && *length < len)
            .flat_map(|length| {
                let starts = (1..len - length).step_by(length.div_ceil(4));
                starts.map(move |start| start..start + length)
            });
        let stretches = inner.chain((1..len).map(|start| start..len));
        let tested = stretches.map(|stretch| Found {
            evidence: self.evidence(signal, &stretch),
            signal,
            stretch,
        });
        tested
            .max_by(|a, b| a.evidence.total_cmp(&b.evidence))
            .filter(|found| found.evidence > 0.0)
    }

    /// Whether the time after a stretch is closer to the time before it than to the stretch, by far.
    fn has_recovered(&self, signal: Signal, stretch: &Range<usize>) -> bool {
        let levels =
            [0..stretch.start, stretch.clone(), stretch.end..self.len()].map(|side| match signal {
                Signal::Latency => self.of(side).mean(),
                Signal::Errors => self.of(side).error_rate(),
            });
        3.0 * (levels[2] - levels[0]) < levels[1] - levels[0]
    }

    /// When a change most likely began, and ended if it `may_end`, in Unix seconds.
    pub fn times(&self, found: &Found, may_end: bool) -> (u64, Option<u64>) {
        let (signal, least, len) = (found.signal, (0.7 * found.evidence).min(3.0), self.len());
        let likelihood = |stretch: Range<usize>| {
            let inside = self.of(stretch.clone());
            let bonus = match stretch.end == len {
                _ if self.evidence(signal, &stretch) < least => return f64::NEG_INFINITY,
                true => END_PENALTY,
                false if may_end && self.has_recovered(signal, &stretch) => 0.0,
                false => return f64::NEG_INFINITY,
            };
            self.likelihood(signal, [self.all() - inside, inside]) + bonus
        };
        let Range { mut start, mut end } = found.stretch;
        for _ in 0..2 {
            let ends: Vec<_> = (start + 1..=len)
                .map(|end| likelihood(start..end))
                .collect();
            let is_lasting = ends.iter().all(|other| *other <= ends[ends.len() - 1]);
            end = if is_lasting {
                len
            } else {
                start + 1 + median(&ends[..ends.len() - 1]).unwrap_or(0)
            };
            let starts: Vec<_> = (1..end).map(|start| likelihood(start..end)).collect();
            start = median(&starts).map_or(start, |place| place + 1);
        }
        (
            self.seconds[start],
            (end < len).then(|| self.seconds[end - 1] + self.width),
        )
    }
}

fn sum(cells: &[&Cells], of: fn(&Moments) -> u64) -> f64 {
    let all = cells.iter().copied().flatten();
    all.map(|(_, moments)| of(moments) as f64).sum()
}

/// A stretch of a track.
pub(super) struct Found {
    /// A normal deviate.
    pub evidence: f64,
    signal: Signal,
    stretch: Range<usize>,
}

/// The position that halves the probability, given twice the log-likelihood of each. It is closer to the truth than the likeliest.
fn median(likelihoods: &[f64]) -> Option<usize> {
    let most = likelihoods.iter().copied().fold(f64::MIN, f64::max);
    let weights = || likelihoods.iter().map(|one| ((one - most) / 2.0).exp());
    let (all, mut sum) = (weights().sum::<f64>(), 0.0);
    weights().position(|weight| {
        sum += weight;
        sum > all / 2.0
    })
}
