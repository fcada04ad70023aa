//! Finds the stretches in which a track is worse than before.

use std::f64::consts::LN_2;
use std::ops::Range;

use vivace_sort::ColdSort;

use super::segments::median;
use super::track::{Totals, Track};
use super::{Period, Signal};
use crate::sides::Sides;
use crate::thresholds::*;

/// A stretch of a track that is above the level before it.
#[derive(Clone)]
pub(crate) struct Rise {
    pub signal: Signal,
    pub stretch: Range<usize>,
    /// The time before it and its own, both without further rises.
    pub sides: Sides<Totals>,
    /// The seconds of the further rises within it.
    nested_seconds: u64,
    is_nested: bool,
    /// A normal deviate.
    pub evidence: f64,
}

impl Rise {
    pub fn new(signal: Signal, stretch: Range<usize>, sides: Sides<Totals>) -> Self {
        Self {
            signal,
            stretch,
            sides,
            nested_seconds: 0,
            is_nested: false,
            evidence: 0.0,
        }
    }

    /// Returns by how much some traces are above its baseline.
    pub fn excess(&self, totals: Totals) -> f64 {
        totals.level(self.signal) - self.sides.baseline.level(self.signal)
    }

    pub fn height(&self) -> f64 {
        self.excess(self.sides.observed)
    }

    /// Returns whether some traces have a third of its height.
    pub fn shows_in(&self, totals: Totals) -> bool {
        3.0 * self.excess(totals) >= self.height()
    }

    /// Returns the logarithm of the factor by which it has grown, which compares among signals.
    pub fn shift(&self) -> f64 {
        match self.signal {
            Signal::Errors => (self.height()
                / (self.sides.baseline.level(self.signal) + ERROR_RATIO_OFFSET))
                .ln_1p(),
            Signal::Latency | Signal::QueueTime => self.height(),
        }
    }
}

impl Track {
    /// Returns all rises. One that begins abruptly during another is measured from that one's level.
    pub fn rises(&self, signal: Signal) -> Vec<Rise> {
        let least = match signal {
            Signal::Errors => LEAST_ADDED_ERRORS,
            Signal::Latency | Signal::QueueTime => LEAST_SHIFT,
        };
        let (mut open, mut ended): (Vec<Rise>, Vec<Rise>) = Default::default();
        let mut normal = Totals::default();
        for &[start, end] in self.borders(signal).array_windows() {
            let segment = self.of(start..end);
            let has_ended = |rise: &mut Rise| {
                3.0 * rise.excess(segment) < rise.height()
                    && self.likelihood(signal, Sides::new(segment, rise.sides.observed))
                        >= RISE_ENDS
            };
            while let Some(rise) = open.pop_if(has_ended) {
                self.end_rise(rise, start, &mut open, &mut ended);
            }
            let before = open.last().map_or(normal, |outer| outer.sides.observed);
            let is_higher = start > 0
                && segment.level(signal) - before.level(signal) >= least
                && self.likelihood(signal, Sides::new(before, segment)) >= RISE_BEGINS;
            let is_nested = !open.is_empty();
            match open.last_mut() {
                Some(outer) if !(is_higher && self.is_step(outer, start, segment)) => {
                    outer.sides.observed = before + segment
                }
                None if !(is_higher && self.is_long(0..start)) => normal = normal + segment,
                _ => {
                    let mut rise = Rise::new(signal, start..end, Sides::new(before, segment));
                    rise.is_nested = is_nested;
                    if let Some(last) = ended.pop_if(|last| self.continues(last, &rise)) {
                        rise = last;
                        rise.sides.observed = rise.sides.observed + self.of(rise.stretch.end..end);
                    }
                    open.push(rise);
                }
            }
        }
        while let Some(rise) = open.pop() {
            self.end_rise(rise, self.len(), &mut open, &mut ended);
        }
        self.join_flapping(&mut ended, normal);
        // The foot of a larger rise is none.
        ended.retain(|rise| {
            rise.sides.observed.traces >= LEAST_TRACES
                && (rise.nested_seconds == 0
                    || self.own_seconds(rise) > self.least_seconds.max(2 * self.width))
        });
        let faults = ended.iter().filter(|rise| rise.height() > BEYOND_DRIFT);
        let drift = self.drift(&Vec::from_iter(faults.map(|rise| rise.stretch.clone())));
        for rise in &mut ended {
            // The time after it confirms the baseline, which may be short.
            let is_above_normal = rise.is_nested && -rise.excess(normal) > rise.height() / 2.0;
            let others = match is_above_normal {
                true => rise.sides.baseline,
                false => normal,
            };
            if rise.is_nested && rise.sides.baseline.traces < rise.sides.observed.traces {
                rise.sides.baseline = others;
            }
            rise.evidence = self.deviate(signal, Sides::new(others, rise.sides.observed), drift);
        }
        ended
    }

    /// Makes one rise of those that begin to follow each other closely, as in a crash loop.
    fn join_flapping(&self, rises: &mut Vec<Rise>, normal: Totals) {
        let lull = |one: &Rise, next: &Rise| {
            self.seconds[next.stretch.start].saturating_sub(self.seconds[one.stretch.end - 1])
        };
        let is_large = |rise: &&Rise| {
            (!rise.is_nested || -4.0 * rise.excess(normal) < rise.height())
                && rise.shift() > LN_2
                && 4 * self.duration(rise.stretch.clone()) >= self.least_seconds
        };
        let mut large = Vec::from_iter(rises.iter().filter(is_large).cloned());
        large.cold_sort_by_key(|rise| rise.stretch.start);
        for chain in large.chunk_by(|one, next| lull(one, next) <= 3 * self.least_seconds) {
            let [first, _, .., last] = chain else {
                continue;
            };
            let mut stretch = first.stretch.start..last.stretch.end;
            let lulls = chain.array_windows().map(|[one, next]| lull(one, next));
            let longest = lulls.max().unwrap_or(0);
            let lengths = || chain.iter().map(|rise| self.duration(rise.stretch.clone()));
            let short = lengths().filter(|seconds| *seconds < 2 * self.least_seconds);
            if short.count() < FLAPS
                || 4 * lengths().sum::<u64>() < self.duration(stretch.clone())
                || self.duration(0..stretch.start) < 3 * longest
            {
                continue;
            }
            if 2 * self.duration(stretch.end - 1..self.len()) <= 3 * longest {
                stretch.end = self.len();
            }
            rises.retain(|rise| !stretch.contains(&rise.stretch.start));
            let sides = Sides::new(normal, self.of(stretch.clone()));
            rises.push(Rise::new(first.signal, stretch, sides));
        }
    }

    /// Returns twice the log-likelihood by which the traces between two seconds are more like one side of a rise than the other.
    pub fn preference(&self, rise: &Rise, one: u64, other: u64) -> f64 {
        let (start, end) = (one.min(other), one.max(other));
        let between = self.during(&[Period { start, end }]);
        if between.traces < 1.0 {
            return 0.0;
        }
        let above = self.likelihood(rise.signal, Sides::new(rise.sides.baseline, between));
        let below = self.likelihood(rise.signal, Sides::new(between, rise.sides.observed));
        (above - below).abs()
    }

    fn end_rise(&self, mut rise: Rise, end: usize, open: &mut [Rise], ended: &mut Vec<Rise>) {
        rise.stretch.end = end;
        if let Some(outer) = open.last_mut() {
            outer.nested_seconds += self.duration(rise.stretch.clone());
        }
        ended.push(rise);
    }

    /// Returns whether a rise goes on with the last one, after a lull that is short for both.
    fn continues(&self, last: &Rise, next: &Rise) -> bool {
        let lull = self.seconds[next.stretch.start] - self.seconds[last.stretch.end];
        let both = self.duration(last.stretch.clone()) + self.duration(next.stretch.clone());
        !last.is_nested
            && !next.is_nested
            && lull < self.least_seconds.min(both / 4)
            && (0.5..2.0).contains(&(next.height() / last.height()))
    }

    /// Returns whether a segment is a new rise within an `outer` one, rather than its further growth.
    fn is_step(&self, outer: &Rise, start: usize, segment: Totals) -> bool {
        let is_old =
            |second: &u64| second + 2 * self.least_seconds.max(self.width) < self.seconds[start];
        let recent = self.seconds.partition_point(is_old).min(start - 1);
        let step =
            outer.excess(segment) - outer.excess(self.of(recent.max(outer.stretch.start)..start));
        let large = match outer.signal {
            Signal::Latency => LN_2,
            Signal::Errors => 0.2,
            // A backlog keeps growing.
            Signal::QueueTime => f64::INFINITY,
        };
        step >= 2.0 * outer.height() || step >= large && recent >= outer.stretch.start
    }

    fn own_seconds(&self, rise: &Rise) -> u64 {
        self.duration(rise.stretch.clone())
            .saturating_sub(rise.nested_seconds)
    }

    /// Returns whether a rise lasts until `now`, the last second with any trace.
    pub fn is_lasting(&self, rise: &Rise, now: u64) -> bool {
        let seconds = self.duration(rise.stretch.clone());
        // The slowest of the last traces are not complete yet.
        let typical = self.value(rise.signal, rise.sides.observed);
        let last_fifth = rise.stretch.end - rise.stretch.len().div_ceil(5)..rise.stretch.end;
        let unfinished = match rise.signal {
            Signal::Errors => 0.0,
            Signal::Latency => typical,
            // The last messages of a backlog that has drained have hardly waited.
            Signal::QueueTime => typical.min(self.value(rise.signal, self.of(last_fifth))),
        };
        let end = self.seconds[rise.stretch.end - 1] + self.width;
        let since = now.saturating_sub(end) as f64 - 3.0 * unfinished;
        if rise.stretch.end < self.len() {
            let least = self.least_seconds.min(seconds / 2) as f64;
            return since < least / 3.0 || self.is_still_arriving(rise, now);
        }
        let ten_gaps = 10.0 * seconds as f64 / rise.stretch.len() as f64;
        rise.signal == Signal::QueueTime || since < 2.0 * self.least_seconds as f64 + ten_gaps
    }

    /// Returns whether the late spans of a rise have kept ending until `now`. Then the newest traces only look healthy, because
    /// their late spans have not been exported yet.
    fn is_still_arriving(&self, rise: &Rise, now: u64) -> bool {
        let later_half = rise.stretch.start.midpoint(rise.stretch.end)..rise.stretch.end;
        let longest = |at: usize| u64::from(self.longest_millis[at] / 1000);
        let delay = later_half.map(longest).max().unwrap_or(0);
        let late = (rise.stretch.start..self.len()).filter(|at| {
            2 * longest(*at) > delay
                && self.seconds[*at] <= self.seconds[rise.stretch.end - 1] + delay
        });
        let gap = self.duration(rise.stretch.clone()) / late.clone().count().max(1) as u64;
        let last_end = late
            .map(|at| self.seconds[at] + self.width + longest(at))
            .max();
        last_end.is_some_and(|end| end + delay.min(5 * gap + self.least_seconds / 3) >= now)
    }

    /// Returns what a rise adds to an error ratio, or to mean seconds. One pause within it does not count.
    pub fn added(&self, rise: &Rise) -> f64 {
        let overall = rise.sides.map(|side| self.mean_value(rise.signal, side));
        let parts = self.parts(rise.stretch.clone(), rise.stretch.len().min(3));
        let mut means =
            Vec::from_iter(parts.map(|part| self.mean_value(rise.signal, self.of(part))));
        means.cold_sort_by(f64::total_cmp);
        let typical = rise.sides.map(|side| self.value(rise.signal, side));
        (overall.observed.min(means[means.len() / 2]) - overall.baseline)
            .max(typical.growth())
            .max(0.0)
    }

    /// Returns whether most of a stretch shows the rise.
    pub fn is_sustained(&self, rise: &Rise) -> bool {
        let is_sparse = rise.sides.observed.traces < 30.0;
        let count = rise.stretch.len().min(if is_sparse { 3 } else { 5 });
        let parts = self.parts(rise.stretch.clone(), count);
        2 * (parts.filter(|part| rise.shows_in(self.of(part.clone())))).count() > count
    }

    /// Returns whether a pause or a burst could explain a rise. The smaller it is, the longer it has to last.
    pub fn is_brief(&self, rise: &Rise, now: u64) -> bool {
        let is_lasting = self.is_lasting(rise, now);
        let (mut seconds, least) = (self.own_seconds(rise) as f64, self.least_seconds as f64);
        let shift = match rise.signal {
            Signal::Errors if rise.height() >= 0.5 => {
                return seconds < if is_lasting { least / 3.0 } else { least };
            }
            Signal::Errors | Signal::Latency => rise.shift().clamp(0.4, 1.4),
            Signal::QueueTime => {
                let wait = self.value(rise.signal, rise.sides.observed);
                // The messages that are still waiting have no spans.
                if is_lasting {
                    let silence = now.saturating_sub(self.seconds[rise.stretch.end - 1]) as f64;
                    seconds += silence.min(10.0 * wait);
                }
                (wait / least).clamp(0.6, 1.4)
            }
        };
        let is_sparse =
            rise.stretch.len() < 5 && (rise.stretch.len() as u64 * self.width) < self.least_seconds;
        seconds < least
            || shift * seconds < least * if is_lasting { 0.8 } else { 2.0 }
            || is_sparse
            || !self.is_sustained(rise)
    }

    /// Returns the likeliest rise that lasts to the end, if it has more than the `least` evidence.
    pub fn likeliest_rise(&self, signal: Signal, least: f64) -> Option<Rise> {
        let (end, drift) = (self.len(), self.drift(&[]));
        let sides = |start: usize| Sides::new(self.of(0..start), self.of(start..end));
        let deviates = Vec::from_iter((0..end).map(|start| {
            match self.is_long(0..start) && self.is_long(start..end) {
                true => self.deviate(signal, sides(start), drift),
                false => 0.0,
            }
        }));
        let best = deviates.iter().copied().reduce(f64::max);
        let evidence = best.filter(|best| *best > least)?;
        let start = median(&Vec::from_iter((0..end).map(|start| {
            match deviates[start] >= (0.7 * evidence).min(3.0) {
                true => self.likelihood(signal, sides(start)),
                false => f64::NEG_INFINITY,
            }
        })))?;
        Some(Rise {
            evidence,
            ..Rise::new(signal, start..end, sides(start))
        })
    }
}
