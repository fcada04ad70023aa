//! Chronic noise: excursions that a signal makes often or on a schedule. Another one of the same size and length is no episode.

use crate::codec::{Parsed, Reader, Writer};
use crate::limits::INTERVAL;

/// Seconds over which excursions are counted.
const MEMORY: f64 = 12.0 * 3600.0;

/// Excursions of up to this many samples are chronic if they are at most this many seconds apart on average. Longer ones may be
/// repeated incidents.
const SHORT: u32 = 8;
const FREQUENT: f64 = 90.0 * 60.0;

/// Minutes between the runs of a scheduled job.
const SCHEDULES: [u64; 10] = [10, 15, 20, 30, 60, 120, 180, 360, 720, 1440];

/// A time in which a signal was abnormal.
#[derive(Clone, Copy, Default)]
pub(crate) struct Excursion {
    /// Unix seconds.
    pub started: u64,
    pub samples: u32,
    pub effect: f64,
}

impl Excursion {
    pub fn write(&self, out: &mut Writer) {
        out.number(self.started);
        out.number(self.samples);
        out.floats(&[self.effect.max(0.0)]);
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        let (started, samples, [effect]) = (input.number()?, input.number()?, input.floats()?);
        Ok(Self {
            started,
            samples,
            effect,
        })
    }

    fn covers(&self, other: &Self) -> bool {
        other.samples <= self.samples.saturating_add(self.samples / 2)
            && (self.effect / 3.0..=self.effect * 1.5).contains(&other.effect)
    }
}

#[derive(Default)]
pub(crate) struct Recurrence {
    /// Unix seconds up to which `seconds` and `count` have decayed.
    advanced: u64,
    seconds: f64,
    count: f64,
    /// The largest effect and the longest time of the recent short ones.
    typical: Excursion,
    /// Of any length, and the seconds since the one before it.
    last: Excursion,
    gap: u64,
}

impl Recurrence {
    pub fn advance(&mut self, now: u64) {
        let since = std::mem::replace(&mut self.advanced, now);
        let elapsed = now.saturating_sub(since).min(15 * INTERVAL) as f64;
        let keep = 1.0 - elapsed / MEMORY;
        (self.seconds, self.count) = (self.seconds * keep + elapsed, self.count * keep);
    }

    pub fn record(&mut self, excursion: &Excursion) {
        self.gap = excursion.started.saturating_sub(self.last.started);
        self.last = *excursion;
        if excursion.samples > SHORT {
            return;
        }
        if self.count < 0.5 {
            self.typical = Excursion::default();
        }
        self.count += 1.0;
        self.typical.samples = self.typical.samples.max(excursion.samples);
        self.typical.effect = excursion
            .effect
            .max(0.9 * self.typical.effect + 0.1 * excursion.effect);
    }

    fn is_frequent(&self) -> bool {
        self.count >= 1.6 && self.count * FREQUENT >= self.seconds
    }

    pub fn expects(&self, excursion: &Excursion) -> bool {
        let gap = excursion.started.saturating_sub(self.last.started);
        let is_scheduled = SCHEDULES.iter().any(|minutes| {
            let fits = |gap: u64| gap.abs_diff(minutes * 60) <= INTERVAL * 3 / 2;
            fits(gap) && fits(self.gap)
        });
        is_scheduled && self.last.covers(excursion)
            || self.is_frequent() && self.typical.covers(excursion)
    }

    pub fn write(&self, out: &mut Writer) {
        out.number(self.advanced);
        out.number(self.gap);
        out.floats(&[self.seconds, self.count]);
        self.typical.write(out);
        self.last.write(out);
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        let (advanced, gap, [seconds, count]) = (input.number()?, input.number()?, input.floats()?);
        Ok(Self {
            advanced,
            seconds,
            count,
            typical: Excursion::read(input)?,
            last: Excursion::read(input)?,
            gap,
        })
    }
}
