//! One process.

use vivace_config::Config;

use crate::plan::deployment::{Component, GIB, whole};
use crate::plan::laws::{QUERY_SHARE, SAMPLING_SHARE, SINGLE_CPU};
use crate::plan::workload::Workload;

pub const MOST_SHARDS: u64 = 1024;

/// The process, and the size of its ingest log in GiB.
pub fn plan(load: &Workload) -> (Component, u64) {
    let ingest = load.cpus(load.spans_per_second, SINGLE_CPU[0].1) + load.request_cpus();
    let cpus = ingest + load.compaction_cpus() + load.query_cpus(load.query_seconds());
    let cpus = whole(load.with_headroom(cpus));
    let (outage, blocks) = match load.object_store {
        true => (
            load.log_bytes(load.stored()) * load.outage.as_secs_f64(),
            0.0,
        ),
        false => (0.0, load.bucket_bytes()),
    };
    let usual = Config::default().ingest_log.embedded.max_bytes.0 as f64;
    let log_gib = whole(outage.max(usual) / GIB);
    let (recent, sampling) = load.sampling_bytes();
    let process = Component::new("all", 1, cpus)
        .with_memory_gib(2)
        .holding(load.with_headroom(sampling), SAMPLING_SHARE)
        // A query has the budget of one shard.
        .holding(
            load.with_headroom(load.query_bytes()),
            QUERY_SHARE / cpus as f64,
        )
        // The log must reach its own limit before the disk is full.
        .with_disk(load.with_headroom(log_gib as f64 * GIB + recent + blocks) + GIB);
    (process, log_gib)
}
