//! Which shards ingest keeps busy, so that other work can avoid them. In the simulator a task takes no time, and no shard is busy.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use crate::context;
use crate::limits::{BUSY_MARGIN, BUSY_MEMORY, BUSY_PART};

/// With fewer shards, the work of one that is avoided would be too much for the others.
const LEAST_SHARDS: usize = 4;

/// A leaky bucket, as the time when it will be empty. Only its shard writes it.
/// Relaxed: other shards take it as a hint.
#[derive(Default)]
pub(crate) struct Load(AtomicU64);

impl Load {
    /// Ingest has run for `nanos`, until `now`.
    pub(crate) fn add(&self, nanos: u64, now: u64) {
        let empty = self.0.load(Relaxed).max(now - nanos) + nanos * BUSY_PART;
        self.0
            .store(empty.min(now + BUSY_MEMORY.as_nanos() as u64), Relaxed);
    }

    fn is_busy(&self, now: u64) -> bool {
        self.0.load(Relaxed) > now + BUSY_MARGIN.as_nanos() as u64
    }
}

/// Whether work that can run on any shard should go to another one: ingest keeps this one busy, and at most half of all.
pub fn is_avoided(shard: usize) -> bool {
    context::with(|here| {
        let (all, now) = (here.run.pulses(), here.clock.now_nanos());
        all.len() >= LEAST_SHARDS
            && all.get(shard).is_some_and(|one| one.load.is_busy(now))
            && all.iter().filter(|one| one.load.is_busy(now)).count() <= all.len() / 2
    })
}

/// Returns the time that the first `shards` shards together have spent in tasks.
pub fn busy_time(shards: usize) -> std::time::Duration {
    context::with(|here| {
        let pulses = here.run.pulses().iter().take(shards);
        pulses
            .map(|pulse| std::time::Duration::from_nanos(pulse.busy_nanos.load(Relaxed)))
            .sum()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLI: u64 = 1_000_000;

    #[test]
    fn a_shard_is_busy_under_sustained_ingest_and_not_for_long_after() {
        let after_ten_seconds = |percent: u64| {
            let load = Load::default();
            (1..=10_000).for_each(|milli| load.add(MILLI * percent / 100, milli * MILLI));
            [10_000, 11_000].map(|milli| load.is_busy(milli * MILLI))
        };
        assert_eq!(after_ten_seconds(20), [false, false]);
        assert_eq!(after_ten_seconds(30), [true, false]);
        assert_eq!(after_ten_seconds(100), [true, false]);
    }
}
