//! Finds the stretch of a timeline in which one operation is slower, or fails more often, than before.

use std::ops::{Add, Range, Sub};

use serde::{Deserialize, Serialize};

use crate::limits::{DEPLOYS, MIN_TRACES};
use crate::statistics::{Events, p_value};
use crate::summary::{Operation, Summary};
use crate::timeline::{Cells, LOG_UNIT, Moments, Timeline, UNIT};

/// The probability of finding a change where there is none, over all operations and stretches.
const FALSE_ALARMS: f64 = 0.02;
/// The standard deviations by which the logarithms of a healthy latency and error rate differ between two stretches.
const DRIFT: f64 = 0.035;
const ERROR_DRIFT: f64 = 0.1;
const LEAST_LOG_VARIANCE: f64 = 0.0025;
const LEAST_ADDED_ERRORS: f64 = 0.005;
/// A change and its baseline last this many seconds, or a tenth of the time that has data.
const LEAST_SECONDS: u64 = 30;
/// Twice the log-likelihood that a change has to gain by having ended.
const END_PENALTY: f64 = 14.0;
/// A version that first appears within these seconds before or after a change is named with it. Rollouts take minutes.
const DEPLOY_BEFORE: u64 = 300;
const DEPLOY_AFTER: u64 = 60;

/// Times are in Unix seconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub start: u64,
    /// The first second after it. None: it goes on.
    pub end: Option<u64>,
    /// The nearest first.
    pub deploys: Vec<Deploy>,
}

/// A new version of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Deploy {
    pub service: String,
    pub version: String,
    pub first_seen_at: u64,
}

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
enum Signal {
    Latency,
    Errors,
}

/// One operation over time. A stretch is a range of its intervals that have spans.
struct Track {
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
    fn new<'t>(roots: impl Iterator<Item = &'t Cells>, shift: u8, least_seconds: u64) -> Self {
        let mut cells = Vec::new();
        for of_root in roots {
            let sum = |of: fn(&Moments) -> u64| {
                of_root.iter().map(|(_, one)| of(one) as f64).sum::<f64>()
            };
            let mean = sum(|one| one.logs) / sum(|one| one.weight).max(1.0) / LOG_UNIT;
            cells.extend(of_root.iter().map(|(interval, one)| {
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
        let (mut seconds, mut sum) = (Vec::new(), Totals::default());
        let mut sums = vec![sum];
        for same in cells.chunk_by(|a, b| a.0 == b.0) {
            sum = same.iter().fold(sum, |sum, (_, totals)| sum + *totals);
            seconds.push(same[0].0);
            sums.push(sum);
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
                && self.of(side).traces >= MIN_TRACES as f64
        };
        is_long(0..stretch.start) && is_long(stretch.clone())
    }

    /// The normal deviate of an increase: by the likelihood alone, and with margins for outliers and drift. 0 without one.
    fn increase(&self, signal: Signal, sides: [Totals; 2]) -> (f64, f64) {
        let sizes = sides.map(|side| self.size(side));
        match signal {
            Signal::Latency => {
                let (shift, common) = (sides[1].mean() - sides[0].mean(), self.all().variance());
                let own = [0, 1].map(|side| sides[side].variance().max(common) / sizes[side]);
                let deviate = |variance: f64| (shift / variance.sqrt()).max(0.0);
                (
                    deviate(common / sizes[0] + common / sizes[1]),
                    deviate(own[0] + own[1] + self.drift),
                )
            }
            Signal::Errors => {
                let (rates, mut events) = (sides.map(Totals::error_rate), Events::default());
                if rates[1] < rates[0] + LEAST_ADDED_ERRORS {
                    return (0.0, 0.0);
                }
                events.add(sizes, rates);
                let (z, shift) = (events.z(), (rates[1] / rates[0].max(1e-4)).ln());
                (z, z / (1.0 + (z * ERROR_DRIFT / shift).powi(2)).sqrt())
            }
        }
    }

    /// How sure it is that a stretch is worse than the time before it, and than all other time.
    fn evidence(&self, signal: Signal, stretch: &Range<usize>) -> f64 {
        if !self.is_testable(stretch) {
            return 0.0;
        }
        let inside = self.of(stretch.clone());
        let against = |other: Totals| self.increase(signal, [other, inside]).1;
        against(self.of(0..stretch.start)).min(against(self.all() - inside))
    }

    /// Tries stretches of growing lengths, a quarter of a length apart, and each that lasts to the end.
    fn strongest(&self, signal: Signal) -> Option<(f64, Range<usize>)> {
        let len = self.len();
        let lengths =
            std::iter::successors(Some(1_usize), |length| Some(length + length.div_ceil(3)));
        let inner = lengths
            .take_while(|length| *length < len)
            .flat_map(|length| {
                let starts = (1..len - length).step_by(length.div_ceil(4));
                starts.map(move |start| start..start + length)
            });
        let stretches = inner.chain((1..len).map(|start| start..len));
        let tested = stretches.map(|stretch| (self.evidence(signal, &stretch), stretch));
        tested.max_by(|a, b| a.0.total_cmp(&b.0))
    }

    /// Moves the ends of a stretch to where the change is most likely, as long as there is this much evidence.
    fn refine(&self, signal: Signal, mut stretch: Range<usize>, least: f64) -> Range<usize> {
        let likelihood = |stretch: &Range<usize>| {
            if self.evidence(signal, stretch) < least {
                return 0.0;
            }
            let inside = self.of(stretch.clone());
            let deviate = self.increase(signal, [self.all() - inside, inside]).0;
            deviate * deviate
                + if stretch.end == self.len() {
                    END_PENALTY
                } else {
                    0.0
                }
        };
        let best = |candidates: &mut dyn Iterator<Item = Range<usize>>| {
            let rated = candidates.map(|stretch| (likelihood(&stretch), stretch));
            rated
                .max_by(|a, b| a.0.total_cmp(&b.0))
                .map(|(_, stretch)| stretch)
        };
        for _ in 0..3 {
            let Range { start, end } = stretch;
            let start = best(&mut (1..end).map(|start| start..end)).map_or(start, |one| one.start);
            stretch =
                best(&mut (start + 1..=self.len()).map(|end| start..end)).unwrap_or(start..end);
        }
        stretch
    }
}

/// The clearest change in the summary of [`Recorder::of_timeline`](crate::Recorder::of_timeline). None: chance explains all.
pub fn find_change(summary: &Summary) -> Option<Change> {
    let timeline = &summary.timeline;
    let (shift, all) = (timeline.shift(), || timeline.series.values());
    let first = all()
        .filter_map(|cells| cells.first())
        .map(|cell| cell.0)
        .min()?;
    let last = all()
        .filter_map(|cells| cells.last())
        .map(|cell| cell.0)
        .max()?;
    let least_seconds = LEAST_SECONDS.min(((last - first) << shift) / 10);
    let series: Vec<_> = timeline.series.iter().collect();
    let (mut best, mut tests) = (None::<(f64, Signal, Range<usize>, usize)>, 0.0);
    let operations: Vec<_> = series.chunk_by(|a, b| a.0.0 == b.0.0).collect();
    let track_of = |number: usize| {
        let roots = operations[number].iter().map(|(_, cells)| *cells);
        Track::new(roots, shift, least_seconds)
    };
    for number in 0..operations.len() {
        let track = track_of(number);
        let signals = [Signal::Latency, Signal::Errors].into_iter();
        for signal in
            signals.filter(|signal| *signal == Signal::Latency || track.all().failed > 0.0)
        {
            let found = track
                .strongest(signal)
                .filter(|(evidence, _)| *evidence > 0.0);
            let Some((evidence, stretch)) = found else {
                continue;
            };
            // About so many of the stretches are independent.
            let shortest = (track.all().traces / MIN_TRACES as f64)
                .min(((last - first + 1) << shift) as f64 / least_seconds.max(track.width) as f64);
            tests += 8.0 * shortest;
            if best.as_ref().is_none_or(|known| evidence > known.0) {
                best = Some((evidence, signal, stretch, number));
            }
        }
    }
    let (evidence, signal, stretch, number) =
        best.filter(|best| p_value(best.0) * tests < FALSE_ALARMS)?;
    let track = track_of(number);
    let stretch = track.refine(signal, stretch, (0.8 * evidence).min(4.0));
    let start = track.seconds[stretch.start];
    let end = (stretch.end < track.len()).then(|| track.seconds[stretch.end - 1] + track.width);
    let deploys = deploys(timeline, start);
    Some(Change {
        start,
        end,
        deploys,
    })
}

/// The versions that appear around a time, in services that have had enough traces before for that to be no accident.
fn deploys(timeline: &Timeline, time: u64) -> Vec<Deploy> {
    let shift = timeline.shift();
    let near = time.saturating_sub(DEPLOY_BEFORE)..=time + DEPLOY_AFTER + (1 << shift);
    let versions = timeline.versions.iter();
    let versions =
        versions.filter(|(version, first)| !version.name.is_empty() && near.contains(&first.0));
    let new = versions.filter(|(version, first)| {
        let from = Operation {
            service: version.service.clone(),
            ..Operation::default()
        };
        let series = timeline.series.range((from, Operation::default())..);
        let mut own = series.take_while(|(series, _)| series.0.service == version.service);
        own.any(|(_, cells)| {
            let before = cells
                .iter()
                .take_while(|(interval, _)| *interval < first.0 >> shift);
            before.map(|(_, moments)| moments.traces).sum::<u64>() >= MIN_TRACES
        })
    });
    let mut new: Vec<_> = new.collect();
    new.sort_by_key(|(_, first)| first.0.abs_diff(time));
    let named = new
        .into_iter()
        .take(DEPLOYS)
        .map(|(version, first)| Deploy {
            service: version.service.to_string(),
            version: version.name.to_string(),
            first_seen_at: first.0,
        });
    named.collect()
}
