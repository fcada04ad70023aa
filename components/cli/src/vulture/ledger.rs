//! The traces that the server has acknowledged in full. No others are checked, so a failed write is never reported as a loss.

use std::collections::VecDeque;

use fastrand::Rng;

use super::probe::Probe;
use crate::limits::REMEMBERED_TRACES;

/// In nanoseconds.
#[derive(Clone, Copy)]
pub struct Ages {
    pub read_delay: u64,
    pub recent: u64,
    pub retention: u64,
}

pub struct Ledger {
    /// In the order of the acknowledgements, with their times.
    traces: VecDeque<(u64, Probe)>,
    ages: Ages,
    random: Rng,
}

impl Ledger {
    pub fn new(ages: Ages, seed: u64) -> Self {
        Self {
            traces: VecDeque::new(),
            ages,
            random: Rng::with_seed(seed),
        }
    }

    pub fn add(&mut self, probe: Probe, now: u64) {
        if self.traces.len() >= REMEMBERED_TRACES {
            self.traces.pop_front();
        }
        self.traces.push_back((now, probe));
    }

    /// A random trace that must be visible by now: a recent one if that is asked for and there is one.
    pub fn pick(&mut self, prefers_recent: bool, now: u64) -> Option<Probe> {
        // The margin covers the time that a check takes, and clocks that differ.
        let oldest = now.saturating_sub(self.ages.retention - self.ages.retention / 20);
        while self
            .traces
            .pop_front_if(|(_, probe)| probe.time < oldest)
            .is_some()
        {}
        let older_than = |age: u64| {
            self.traces
                .partition_point(|(at, _)| *at <= now.saturating_sub(age))
        };
        let (visible, old) = (
            older_than(self.ages.read_delay),
            older_than(self.ages.recent),
        );
        let first = if prefers_recent && old < visible {
            old
        } else {
            0
        };
        let probe = self.traces[self.random.choice(first..visible)?].1;
        // A long write is acknowledged after younger traces.
        (probe.time >= oldest).then_some(probe)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn picks_are_between_the_read_delay_and_the_retention() {
        let mut ledger = Ledger::new(
            Ages {
                read_delay: 10,
                recent: 20,
                retention: 40,
            },
            1,
        );
        (0..=100).for_each(|time| ledger.add(Probe { seed: 0, time }, time));
        let mut picked = |recent| {
            (0..1_000)
                .map(|_| ledger.pick(recent, 100).unwrap().time)
                .collect::<BTreeSet<_>>()
        };
        assert_eq!(
            (picked(false), picked(true)),
            ((62..=90).collect(), (81..=90).collect())
        );
        assert_eq!(ledger.pick(true, 200), None);
    }
}
