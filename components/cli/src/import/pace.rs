//! Limits the rate of new traces. They count toward `max_traces_per_user`, and at that limit the server drops those of other writers too.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use crate::limits::{PACED_SECONDS, PACED_TRACES};

pub struct Pace {
    /// Traces per second; 0 is unlimited.
    rate: u32,
    /// Those that are probably still live.
    recent: HashSet<[u8; 16]>,
    not_before: Instant,
}

impl Pace {
    pub fn new(rate: u32) -> Self {
        Self {
            rate,
            recent: HashSet::new(),
            not_before: Instant::now(),
        }
    }

    /// How long to wait before spans with these trace IDs are sent.
    pub fn delay<'i>(&mut self, ids: impl Iterator<Item = &'i [u8]>, now: Instant) -> Duration {
        if self.rate == 0 {
            return Duration::ZERO;
        }
        if self.recent.len() >= (self.rate as usize * PACED_SECONDS).min(PACED_TRACES) {
            self.recent.clear();
        }
        let before = self.recent.len();
        self.recent
            .extend(ids.filter_map(|id| <[u8; 16]>::try_from(id).ok()));
        let new = (self.recent.len() - before) as u64;
        let start = self.not_before.max(now);
        self.not_before = start + Duration::from_secs(new) / self.rate;
        start - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_traces_delay_the_next_request() {
        let ids: Vec<_> = (0..3_000u128).map(u128::to_be_bytes).collect();
        let delays = |rate| {
            let (mut pace, mut now) = (Pace::new(rate), Instant::now());
            [0..2_000, 0..2_000, 1_500..2_500, 0..0].map(|range| {
                let delay = pace.delay(ids[range].iter().map(|id| &id[..]), now);
                now += delay;
                delay.as_millis()
            })
        };
        assert_eq!(delays(1_000), [0, 2_000, 0, 500]);
        assert_eq!(delays(0), [0; 4]);
    }
}
