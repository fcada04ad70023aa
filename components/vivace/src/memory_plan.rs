//! What of the memory each part of the process may have.
//!
//! | share | for |
//! |---|---|
//! | 1/8 of the process, at least 56 MiB, at most half | what no budget counts: code, stacks, tables, what the allocator keeps |
//! | the rest | the budgets of the shards, in equal parts |
//! | 3/8 of a shard; 40 MiB at most without `memory.limit` | live batches; older ones are read back from the log |
//! | 1/8 of a shard | the index of live traces; when it is full, ingest is refused. Summaries of runs take up to half as much |
//! | 1/4 and 1/4 of a shard | those two in a replica of `scalable-single-binary`, where one shard has all live data |
//! | 1/32 of a shard, `live_store.max_block_bytes` at most; 24 MiB without both | a section that becomes blocks. Building takes three times its size |
//! | 1/8 of a shard; 1/2 in a sampler | summaries of recent traces, the decision index and the index of the recent store |
//! | 1/16 of a shard | series that are made of its spans; then new labels share one series |
//! | 1/16 of all budgets, 512 MiB at most, or `memory.block_cache` | bloom filters, footers and columns of blocks |
//! | 1/16 of all budgets, 512 MiB at most | counters and baselines of anomaly detection; then rare operations share one |
//! | what is left | requests and queries; queries get 3/4 of a shard at most, and above 80 % ingest is refused (`shards::memory`) |

use vivace_config::Config;
use vivace_config::blocks::live_store::LiveStore;
use vivace_shards::cgroup;

const MIB: u64 = 1 << 20;
/// Of a shard's budget that nobody has limited or could find out.
const SHARD_WITHOUT_BUDGET: u64 = 512 * MIB;
/// A server beside others should not take what it can. More than a section has, so that one which becomes a block is in memory while the
/// next one grows.
const LIVE_WITHOUT_LIMIT: u64 = 40 * MIB;
/// Smaller ones take less memory, but make more blocks, each with its own bloom filter and footer, and a merge takes memory for each.
const SECTION_WITHOUT_LIMIT: u64 = 24 * MIB;
const ANOMALIES_MOST: u64 = 512 * MIB;
const BLOCK_CACHE_MOST: u64 = 512 * MIB;
const UNCOUNTED_LEAST: u64 = 56 * MIB;

/// Bytes.
#[derive(Clone, Copy, Debug)]
pub struct MemoryPlan {
    /// What the process may have in all; 0: nobody knows.
    pub process: u64,
    /// Whether that comes from `memory.limit`, not from what the machine has.
    pub is_configured: bool,
    /// What the budgets of all shards share.
    pub budgets: u64,
    /// Live batches of a shard.
    pub live: u64,
    /// The trace index of a shard.
    pub index: u64,
    /// A section of a partition.
    pub section: u64,
    /// Series of the metrics generator on a shard.
    pub generator: u64,
    /// The samplers of a shard.
    pub sampler: u64,
    /// Anomaly detection, for the whole process.
    pub anomalies: u64,
    /// What is kept of blocks, for all shards.
    pub block_cache: u64,
}

impl MemoryPlan {
    /// By the configured limit, or a part of what the cgroup or the machine has. Reads files: called before the shards start.
    pub fn of_process(config: &Config, shards: usize) -> Self {
        let process = match config.memory.limit.0 {
            0 => {
                let ratio = config.memory.automemlimit_ratio.clamp(0.0, 1.0);
                let group = cgroup::Limits::of_process().memory;
                let available = group.into_iter().chain(machine_memory()).min();
                // Exact enough: a float holds sizes of memory to the byte up to 8 PiB.
                available.map_or(0, |bytes| (bytes as f64 * ratio) as u64)
            }
            limit => limit,
        };
        Self::new(config, process, shards)
    }

    fn new(config: &Config, process: u64, shards: usize) -> Self {
        let budgets = process - UNCOUNTED_LEAST.max(process / 8).min(process / 2);
        let shard = budgets / shards.max(1) as u64;
        let is_configured = config.memory.limit.0 > 0;
        let known = if shard == 0 {
            SHARD_WITHOUT_BUDGET
        } else {
            shard
        };
        let (live, index) = match config.is_scalable_single_binary() {
            true => (known / 4, known / 4),
            false => (known / 8 * 3, known / 8),
        };
        Self {
            process,
            is_configured,
            budgets,
            live: if is_configured {
                live
            } else {
                live.min(LIVE_WITHOUT_LIMIT)
            },
            index,
            section: section(config, shard),
            generator: known / 16,
            anomalies: (known * shards as u64 / 16).min(ANOMALIES_MOST),
            sampler: known / if config.target == "sampler" { 2 } else { 8 },
            block_cache: block_cache(config, budgets),
        }
    }

    /// What of the process no budget counts.
    pub fn set_aside(&self) -> u64 {
        self.process - self.budgets
    }
}

fn section(config: &Config, shard: u64) -> u64 {
    let mut bytes = config.live_store.max_block_bytes;
    if shard > 0 {
        bytes = bytes.min((shard / 32).max(1));
    }
    let is_set = config.live_store.max_block_bytes != LiveStore::default().max_block_bytes;
    if config.memory.limit.0 == 0 && !is_set {
        bytes = bytes.min(SECTION_WITHOUT_LIMIT);
    }
    bytes
}

fn block_cache(config: &Config, budgets: u64) -> u64 {
    match config.memory.block_cache.0 {
        0 if budgets == 0 => BLOCK_CACHE_MOST,
        0 => (budgets / 16).min(BLOCK_CACHE_MOST),
        // More than half would leave nothing to work with.
        bytes if budgets > 0 => bytes.min(budgets / 2),
        bytes => bytes,
    }
}

/// Of the whole machine.
fn machine_memory() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = line.trim().trim_end_matches(" kB").parse().ok()?;
    Some(kib * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(limit: u64, max_block_bytes: u64) -> Config {
        let mut config = Config::default();
        config.memory.limit.0 = limit;
        if max_block_bytes > 0 {
            config.live_store.max_block_bytes = max_block_bytes;
        }
        config
    }

    #[test]
    fn sections_are_as_large_as_configured_and_as_memory_allows() {
        // Of one of two shards that share a limit, or 16 GiB.
        let section = |limit, max_block_bytes| {
            let budgets = if limit > 0 { limit } else { 16 << 30 };
            section(&config(limit, max_block_bytes), budgets / 2)
        };
        assert_eq!(section(0, 0), SECTION_WITHOUT_LIMIT);
        assert_eq!(section(0, 100 * MIB), 100 * MIB);
        assert_eq!(section(0, MIB), MIB);
        assert_eq!(section(0, 1 << 40), 256 * MIB);
        assert_eq!(section(512 * MIB, 1 << 40), 8 * MIB);
        assert_eq!(section(512 * MIB, MIB), MIB);
        assert_eq!(section(16 << 30, 0), 50 * MIB);
    }

    #[test]
    fn shares_fit_into_the_whole() {
        for limit in [0, 64 * MIB, 256 * MIB, 2 << 30, 64 << 30] {
            for shards in [1, 2, 16] {
                let plan = MemoryPlan::new(&config(limit, 0), limit, shards);
                let shard =
                    plan.live + plan.index + 3 * plan.section + plan.generator + plan.sampler;
                let all = plan.block_cache + plan.anomalies + shard * shards as u64;
                assert!(limit == 0 || all <= plan.budgets, "{limit}: {plan:?}");
                assert_eq!(plan.budgets + plan.set_aside(), limit);
            }
        }
    }

    #[test]
    fn a_machine_that_does_not_tell_what_it_has() {
        let plan = MemoryPlan::new(&config(0, 0), 0, 2);
        assert_eq!(plan.live, LIVE_WITHOUT_LIMIT);
        assert_eq!(plan.section, SECTION_WITHOUT_LIMIT);
        assert_eq!(plan.block_cache, BLOCK_CACHE_MOST);
        assert_eq!(section(&config(0, 100 * MIB), 0), 100 * MIB);
    }
}
