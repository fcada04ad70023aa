//! Exponential backoff: the delays between attempts. The caller waits, and brings the randomness.

use std::time::Duration;

/// Delays that start at `first`, double after each failure, and never exceed `max`.
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    failures: u32,
}

impl Backoff {
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self {
            first,
            max,
            failures: 0,
        }
    }

    /// Counts a failure, and returns the delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        self.delay_after(self.failures)
    }

    /// The delay after so many consecutive failures, for callers that keep the count. Zero after none.
    pub fn delay_after(&self, failures: u32) -> Duration {
        let Some(doublings) = failures.checked_sub(1) else {
            return Duration::ZERO;
        };
        let factor = 2_u32.saturating_pow(doublings);
        self.first.saturating_mul(factor).min(self.max)
    }

    /// Failures since the last reset.
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// After a success: the next delay is the first again.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

/// A random time from half of `delay` to all of it, so that clients that failed together do not retry together.
/// `below(n)` returns a random number below `n`.
pub fn jitter(delay: Duration, below: impl FnOnce(u64) -> u64) -> Duration {
    let half = delay / 2;
    let nanos = u64::try_from(half.as_nanos()).unwrap_or(u64::MAX);
    half + Duration::from_nanos(below(nanos.saturating_add(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn millis(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn delays_double_up_to_the_maximum_until_a_reset() {
        let mut backoff = Backoff::new(millis(100), millis(500));
        let delays = [(); 5].map(|()| backoff.next_delay());
        assert_eq!(delays, [100, 200, 400, 500, 500].map(millis));
        assert_eq!(backoff.failures(), 5);
        backoff.reset();
        assert_eq!(backoff.failures(), 0);
        assert_eq!(backoff.next_delay(), millis(100));
    }

    #[test]
    fn any_count_of_failures_has_a_bounded_delay() {
        let backoff = Backoff::new(millis(1), millis(60_000));
        let delays = [0, 1, 4, 33, u32::MAX].map(|failures| backoff.delay_after(failures));
        assert_eq!(delays, [0, 1, 8, 60_000, 60_000].map(millis));
        let first_above_max = Backoff::new(Duration::MAX, millis(5));
        assert_eq!(first_above_max.delay_after(1), millis(5));
        assert_eq!(first_above_max.delay_after(2), millis(5));
    }

    #[test]
    fn jitter_keeps_at_least_half_of_the_delay() {
        assert_eq!(jitter(millis(100), |_| 0), millis(50));
        assert_eq!(jitter(millis(100), |n| n - 1), millis(100));
        assert_eq!(jitter(Duration::ZERO, |n| n - 1), Duration::ZERO);
    }
}
