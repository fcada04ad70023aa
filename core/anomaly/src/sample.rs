//! The calls of one operation in one or more intervals. Samples add up exactly, over time and over samplers.

use crate::codec::{Parsed, Reader, Writer};
use crate::histogram::Counts;

/// Calls are also counted by the ten seconds of the minute in which they start, which tells a burst from a lasting change.
pub(crate) const SLOTS: usize = 6;

/// Slots differ by more than chance above these chi-squares, which 0.1 % and 5 % of even samples reach.
pub(crate) const UNEVEN: f64 = 20.0;
pub(crate) const SLIGHTLY_UNEVEN: f64 = 11.0;

#[inline]
pub(crate) fn slot(start_unix_nanos: u64) -> usize {
    (start_unix_nanos / 10_000_000_000 % SLOTS as u64) as usize
}

/// The calls that have some property.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Hits {
    pub slots: [u32; SLOTS],
    /// Pairs of them in one trace.
    pub pairs: u32,
}

impl Hits {
    #[inline]
    pub fn count(&mut self, slot: usize, earlier_in_trace: u8) {
        self.slots[slot] = self.slots[slot].saturating_add(1);
        self.pairs = self.pairs.saturating_add(earlier_in_trace.into());
    }

    pub fn total(&self) -> f64 {
        self.slots.iter().map(|count| f64::from(*count)).sum()
    }

    /// By how much retries and fan-out raise the variance of the count.
    pub fn clustering(&self) -> f64 {
        1.0 + 2.0 * f64::from(self.pairs) / self.total().max(1.0)
    }

    /// The part of their excess over a usual rate that is not a burst: that is also in the calm slots.
    pub fn sustained(&self, calls: &Self, usual: f64, uneven: f64) -> f64 {
        let rate = self.total() / calls.total();
        if rate <= usual || rate >= 1.0 || self.total() < 4.0 {
            return 1.0;
        }
        let mut slots: [(f64, f64); SLOTS] =
            std::array::from_fn(|at| (self.slots[at].into(), calls.slots[at].into()));
        let deviation = |(hits, calls): &(f64, f64)| (hits - rate * calls).powi(2) / calls.max(1.0);
        if slots.iter().map(deviation).sum::<f64>() < uneven * rate * (1.0 - rate) {
            return 1.0;
        }
        slots.sort_by(|one, other| {
            (one.0 / one.1.max(1.0)).total_cmp(&(other.0 / other.1.max(1.0)))
        });
        let mut calm = (0.0, 0.0_f64);
        for (hits, of) in slots {
            let expected = (calm.0 + 1.0) / calm.1.max(1.0) * of;
            if calm.1 >= 0.25 * calls.total()
                && hits > expected + 3.0 * (expected * (1.0 - rate)).sqrt()
            {
                break;
            }
            calm = (calm.0 + hits, calm.1 + of);
        }
        // The slots of a busy operation always differ, but little.
        match (calm.0 / calm.1 - usual) / (rate - usual) {
            part if part < 0.5 => part.max(0.0),
            _ => 1.0,
        }
    }

    fn add(&mut self, other: &Self) {
        for (own, other) in self.slots.iter_mut().zip(other.slots) {
            *own = own.saturating_add(other);
        }
        self.pairs = self.pairs.saturating_add(other.pairs);
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    pub calls: Hits,
    pub errors: Hits,
    /// From `Thresholds::high` and `Thresholds::slow` on.
    pub high: Hits,
    pub slow: Hits,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Sample {
    pub durations: Counts,
    pub tally: Tally,
}

impl Sample {
    pub fn add(&mut self, other: &Self) {
        self.durations.add(&other.durations);
        let (own, other) = (&mut self.tally, &other.tally);
        own.calls.add(&other.calls);
        own.errors.add(&other.errors);
        own.high.add(&other.high);
        own.slow.add(&other.slow);
    }

    pub fn write(&self, out: &mut Writer) {
        self.durations.write(out);
        let Tally {
            calls,
            errors,
            high,
            slow,
        } = &self.tally;
        for hits in [calls, errors, high, slow] {
            hits.slots.iter().for_each(|count| out.number(*count));
            out.number(hits.pairs);
        }
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        let (durations, mut tally) = (Counts::read(input)?, Tally::default());
        let Tally {
            calls,
            errors,
            high,
            slow,
        } = &mut tally;
        for hits in [calls, errors, high, slow] {
            for count in hits.slots.iter_mut().chain([&mut hits.pairs]) {
                *count = input.number()?;
            }
        }
        Ok(Self { durations, tally })
    }
}
