//! Requests and intervals: arithmetic only (traceql.md §7.1, §7.2). All times are unix nanoseconds.

const SECOND: u64 = 1_000_000_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
/// Points that an answer without a `step` has, about.
const DEFAULT_POINTS: u64 = 240;
/// Steps of ranges below a minute.
const FINE_STEP: u64 = 50_000_000;
/// What other default steps are multiples of, the coarsest first.
const GRAINS: [u64; 6] = [HOUR, 5 * MINUTE, MINUTE, 15 * SECOND, 5 * SECOND, SECOND];

/// The step of a range query without one, for a range of that many nanoseconds.
pub fn default_step(range: u64) -> u64 {
    let step = range / DEFAULT_POINTS;
    if range < MINUTE {
        return (step - step % FINE_STEP).max(FINE_STEP);
    }
    let grain = GRAINS.into_iter().find(|&grain| grain < step);
    let grain = grain.unwrap_or(SECOND);
    (step - step % grain).max(SECOND)
}

/// Start and end on multiples of the step: one step before the last multiple that is not behind `start`, and the first that is not
/// before `end`. A step of 0 changes nothing.
pub fn align_range(start: u64, end: u64, step: u64) -> (u64, u64) {
    if step == 0 {
        return (start, end);
    }
    let floored = start - start % step;
    let aligned = if floored > step {
        floored - step
    } else {
        floored
    };
    let end = end.checked_next_multiple_of(step).unwrap_or(end);
    (aligned, end)
}

/// How many intervals (start, end] has; 0 if it is empty or the step is 0.
pub fn count_intervals(start: u64, end: u64, step: u64) -> u64 {
    match step {
        0 => 0,
        _ => end.saturating_sub(start).div_ceil(step),
    }
}

/// In place of the interval of a time outside of the range.
pub(crate) const OUTSIDE: u32 = u32::MAX;

/// Tells the interval of a time. Neighbours are mostly in the same one, which needs no division.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    start: u64,
    end: u64,
    step: u64,
    intervals: u32,
    /// The last answer: (low, high] has number `last`.
    low: u64,
    high: u64,
    last: u32,
}

impl Clock {
    pub(crate) fn new(start: u64, end: u64, step: u64, intervals: u32) -> Self {
        Self {
            start,
            end,
            step: step.max(1),
            intervals,
            low: 0,
            high: 0,
            last: 0,
        }
    }

    /// None: outside of (start, end].
    #[inline]
    pub(crate) fn interval(&mut self, at: u64) -> Option<u32> {
        if at > self.low && at <= self.high {
            return Some(self.last);
        }
        if at <= self.start || at > self.end {
            return None;
        }
        let number = (at - self.start - 1) / self.step;
        self.last = (number as u32).min(self.intervals.saturating_sub(1));
        self.low = self.start + number * self.step;
        self.high = self.low.saturating_add(self.step).min(self.end);
        Some(self.last)
    }

    /// Appends the interval of each time, or `OUTSIDE`. True: all are inside.
    pub(crate) fn intervals(&self, times: &[u64], intervals: &mut Vec<u32>) -> bool {
        /// The bits of a smaller integer, in the mantissa of this, add that integer to it.
        const SHIFT: f64 = (1u64 << 52) as f64;
        /// Thirteen days.
        const LONGEST_EXACT: u64 = 1 << 50;
        let (first, len) = (self.start.wrapping_add(1), self.end - self.start);
        let step = self.step.min(len).max(1);
        let from = intervals.len();
        intervals.resize(from + times.len(), 0);
        let rows = intervals[from..].iter_mut().zip(times);
        if len > LONGEST_EXACT {
            for (interval, time) in rows {
                let into = time.wrapping_sub(first);
                *interval = if into < len {
                    (into / step) as u32
                } else {
                    OUTSIDE
                };
            }
            return !intervals[from..].contains(&OUTSIDE);
        }
        // Measured from the middle of the first interval, a time is at least 0.5 / step intervals away from being rounded to a wrong
        // one. The product is off by less: two roundings of 2^-53 each, of less than 2^50 / step intervals.
        let (middle, per_nano) = ((step - 1) as f64 / 2.0, 1.0 / step as f64);
        vivace_simd::wide(
            #[inline(always)]
            || {
                let mut highest = 0;
                for (interval, time) in rows {
                    let into = time.wrapping_sub(first);
                    let nanos = f64::from_bits(into | SHIFT.to_bits()) - SHIFT;
                    let rounded = ((nanos - middle) * per_nano + 1.5 * SHIFT).to_bits() as u32;
                    *interval = if into < len { rounded } else { OUTSIDE };
                    highest = highest.max(*interval);
                }
                highest != OUTSIDE
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn default_steps() {
        let cases = [
            (HOUR, 15 * SECOND),
            (12 * HOUR, 3 * MINUTE),
            (24 * HOUR, 5 * MINUTE),
            (10 * MINUTE, 2 * SECOND),
            (MINUTE, SECOND),
            (59 * SECOND, 200_000_000),
            (30 * SECOND, 100_000_000),
            (10 * SECOND, FINE_STEP),
            (1, FINE_STEP),
            (0, FINE_STEP),
            // 240 steps of exactly a grain take the next finer one, which divides it.
            (4 * HOUR, MINUTE),
            (3 * HOUR, 45 * SECOND),
            (7 * 24 * HOUR, 40 * MINUTE),
            (30 * 24 * HOUR, 3 * HOUR),
        ];
        for (range, step) in cases {
            assert_eq!(default_step(range), step, "of {range} ns");
        }
    }

    #[test]
    fn the_example_of_the_specification() {
        let base = 1_700_000_010 * SECOND;
        let step = 30 * SECOND;
        assert_eq!(base % step, 0);
        let (start, end) = align_range(base + 5 * SECOND, base + 65 * SECOND, step);
        assert_eq!((start, end), (base - step, base + 3 * step));
        let stamps: Vec<_> = (0..count_intervals(start, end, step))
            .map(|number| start + (number + 1) * step - base)
            .collect();
        assert_eq!(stamps, [0, step, 2 * step, 3 * step]);
    }

    #[test]
    fn aligned_bounds_stay_and_early_starts_are_not_moved_below_zero() {
        assert_eq!(align_range(600, 900, 100), (500, 900));
        assert_eq!(align_range(150, 901, 100), (100, 1000));
        assert_eq!(align_range(50, 60, 100), (0, 100));
        assert_eq!(align_range(250, 251, 100), (100, 300));
        assert_eq!(align_range(5, 6, 0), (5, 6));
        assert_eq!(align_range(5, u64::MAX, 10), (0, u64::MAX));
        assert_eq!(count_intervals(5, 6, 0), 0);
        assert_eq!(count_intervals(6, 5, 1), 0);
    }

    #[test]
    fn a_boundary_belongs_to_the_interval_that_ends_there() {
        let mut clock = Clock::new(100, 400, 100, 3);
        let asked = [100, 101, 200, 201, 300, 150, 400, 401, 0, u64::MAX, 399];
        let found: Vec<_> = asked.into_iter().map(|at| clock.interval(at)).collect();
        let want = [
            None,
            Some(0),
            Some(0),
            Some(1),
            Some(1),
            Some(0),
            Some(2),
            None,
            None,
            None,
            Some(2),
        ];
        assert_eq!(found, want);
    }

    proptest! {
        #[test]
        fn intervals_of_a_batch_are_those_of_a_division(
            start in prop_oneof![0..10u64, 0..u64::MAX / 2],
            step in prop_oneof![1..10u64, (0..41u32, any::<u64>()).prop_map(|(bits, any)| (any >> (63 - bits)) + 1)],
            count in prop_oneof![1..2000u64, 1..2_000_000u64],
            missing in any::<u64>(),
            borders in prop::collection::vec(any::<u64>(), 0..40),
        ) {
            let end = start + step * count - missing % step;
            let borders = borders.iter().map(|any| start + any % count * step);
            let borders = borders.chain([0, start, start + (count - 1) * step, end, u64::MAX]);
            let near = |at: u64| [at.wrapping_sub(1), at, at.wrapping_add(1)];
            let times: Vec<u64> = borders.flat_map(near).collect();
            let mut clock = Clock::new(start, end, step, count as u32);
            let mut found = Vec::new();
            prop_assert!(!clock.intervals(&times, &mut found));
            let want = times.iter().map(|&at| clock.interval(at).unwrap_or(OUTSIDE));
            prop_assert_eq!(found, want.collect::<Vec<_>>());
            prop_assert!(clock.intervals(&[start + 1, end], &mut Vec::new()));
        }
    }

    #[test]
    fn a_last_interval_may_be_shorter() {
        let mut clock = Clock::new(0, 250, 100, 3);
        assert_eq!(clock.interval(250), Some(2));
        assert_eq!(clock.interval(251), None);
        assert_eq!(clock.interval(201), Some(2));
    }
}
