//! The rate at which a stage would be busy all the time, if each thread had a CPU.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::load::Thread;

/// CPU time since the first span.
#[derive(Clone)]
pub struct Used {
    /// With the threads that have ended.
    pub process: Duration,
    pub threads: Vec<Thread>,
}

/// Work that `width` threads or partitions share.
pub struct Stage {
    pub name: String,
    pub width: usize,
    /// Of all of them together.
    pub seconds: f64,
}

impl Stage {
    pub fn new(name: &str, width: usize, seconds: f64) -> Self {
        let name = name.to_owned();
        Self {
            name,
            width,
            seconds,
        }
    }

    /// Spans per second. `spans` are those of the whole load, also if only some of them pass this stage.
    pub fn ceiling(&self, spans: u64) -> f64 {
        self.width as f64 * spans as f64 / self.seconds
    }
}

impl Used {
    pub fn since(mut self, before: &Self) -> Self {
        self.process = self.process.saturating_sub(before.process);
        for thread in &mut self.threads {
            let earlier = before.threads.iter().find(|other| other.id == thread.id);
            let earlier = earlier.map_or(Duration::ZERO, |earlier| earlier.cpu);
            thread.cpu = thread.cpu.saturating_sub(earlier);
        }
        self
    }

    /// The CPU time of threads that are not listed.
    pub fn unlisted(&self) -> Duration {
        let listed = self.threads.iter().map(|thread| thread.cpu);
        self.process.saturating_sub(listed.sum())
    }

    /// A shard's work can't move to another one, so each is a stage. This is the slowest.
    pub fn busiest_shard(&self) -> Stage {
        let shards = self.threads.iter().filter(|thread| thread.is_shard());
        match shards.max_by_key(|thread| thread.cpu) {
            Some(shard) => Stage::new(&shard.name, 1, shard.cpu.as_secs_f64()),
            None => Stage::new("shard", 1, 0.0),
        }
    }

    /// The whole process on a CPU for each shard, then the other threads. Those whose names differ only in a number are one pool.
    pub fn pools(&self) -> Vec<Stage> {
        let (shards, others): (Vec<_>, Vec<_>) =
            self.threads.iter().partition(|thread| thread.is_shard());
        let mut pools = BTreeMap::new();
        for thread in others {
            let name = thread
                .name
                .trim_end_matches(|c: char| c.is_ascii_digit() || c == '-');
            let pool = pools
                .entry(name)
                .or_insert_with(|| Stage::new(name, 0, 0.0));
            pool.width += 1;
            pool.seconds += thread.cpu.as_secs_f64();
        }
        let all = Stage::new("all CPUs", shards.len(), self.process.as_secs_f64());
        std::iter::once(all).chain(pools.into_values()).collect()
    }
}

/// The stages that took any time, with the lowest ceiling first.
pub fn slowest_first(mut stages: Vec<Stage>) -> Vec<Stage> {
    stages.retain(|stage| stage.seconds > 0.0);
    stages.sort_by(|one, other| one.ceiling(1).total_cmp(&other.ceiling(1)));
    stages
}

#[cfg(test)]
mod tests {
    use super::*;

    fn used(process: u64, threads: &[(&str, u64)]) -> Used {
        let threads = threads
            .iter()
            .zip(1..)
            .map(|(&(name, seconds), id)| Thread {
                id,
                name: name.into(),
                cpu: Duration::from_secs(seconds),
                waited: None,
            });
        Used {
            process: Duration::from_secs(process),
            threads: threads.collect(),
        }
    }

    #[test]
    fn a_shard_counts_alone_and_a_pool_together() {
        let before = used(6, &[("shard-0", 5), ("shard-1", 0), ("dns", 1)]);
        let threads = [
            ("shard-0", 7),
            ("shard-1", 4),
            ("dns", 1),
            ("side", 1),
            ("side", 1),
            ("disk-sync-0", 4),
            ("disk-sync-10", 0),
        ];
        let used = used(22, &threads).since(&before);
        assert_eq!(used.unlisted(), Duration::from_secs(4));
        let mut stages = used.pools();
        stages.extend([used.busiest_shard(), Stage::new("sections", 8, 40.0)]);
        let stages = slowest_first(stages);
        let ceilings = stages
            .iter()
            .map(|stage| (stage.name.as_str(), stage.ceiling(1_000)));
        let expected = [
            ("all CPUs", 125.0),
            ("sections", 200.0),
            ("shard-1", 250.0),
            ("disk-sync", 500.0),
            ("side", 1_000.0),
        ];
        assert_eq!(ceilings.collect::<Vec<_>>(), expected);
    }
}
