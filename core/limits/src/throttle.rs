//! A rate limit for log lines that outside data can trigger, with a count of those suppressed.

use std::time::Duration;

/// Lets `count` events through in each `period`. A period starts with the first event after the last one has ended.
#[derive(Clone, Debug)]
pub struct Throttle {
    count: u32,
    period: Duration,
    /// When the current period started.
    started: Option<u64>,
    used: u32,
    suppressed: u64,
}

impl Throttle {
    pub const fn new(count: u32, period: Duration) -> Self {
        Self {
            count,
            period,
            started: None,
            used: 0,
            suppressed: 0,
        }
    }

    pub const fn per_second(count: u32) -> Self {
        Self::new(count, Duration::from_secs(1))
    }

    /// `now` is in nanoseconds of a monotonic clock. `Some(n)`: write the line; `n` were suppressed since the last one.
    pub fn pass(&mut self, now: u64) -> Option<u64> {
        let has_ended = |started| Duration::from_nanos(now.saturating_sub(started)) >= self.period;
        if self.started.is_none_or(has_ended) {
            self.started = Some(now);
            self.used = 0;
        }
        if self.used >= self.count {
            self.suppressed += 1;
            return None;
        }
        self.used += 1;
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn so_many_a_second() {
        let mut throttle = Throttle::per_second(2);
        let answers: Vec<_> = [0, 1, 2, 3, 1_000_000_000, 1_000_000_001]
            .map(|now| throttle.pass(now))
            .into();
        assert_eq!(answers, [Some(0), Some(0), None, None, Some(2), Some(0)]);
    }

    #[test]
    fn a_period_starts_with_its_first_event() {
        let mut throttle = Throttle::new(1, Duration::from_secs(60));
        let answers = [59, 61, 118, 119, 500].map(|second| throttle.pass(second * 1_000_000_000));
        assert_eq!(answers, [Some(0), None, None, Some(2), Some(0)]);
    }
}
