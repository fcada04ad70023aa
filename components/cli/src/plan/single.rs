//! One process.

use vivace_config::Config;

use crate::plan::deployment::{Component, GIB, whole};
use crate::plan::laws::{COMPACTION_CPU, QUERY_SHARE, SAMPLING_SHARE, SINGLE_CPU};
use crate::plan::workload::Workload;

pub const MOST_SHARDS: u64 = 1024;

/// Of a new ingest log.
pub fn partitions(process: &Component) -> u64 {
    process.cpus.div_ceil(8).max(process.cpus.min(2))
}

/// The process, and the size of its ingest log in GiB.
pub fn plan(load: &Workload) -> (Component, u64) {
    let ingest =
        load.cpus(load.spans_per_second, SINGLE_CPU - COMPACTION_CPU) + load.request_cpus();
    let busy = ingest + load.compaction_cpus() + load.query_cpus(load.query_seconds());
    let cpus = whole(load.with_headroom(busy));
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
        .busy(busy)
        .running_jobs()
        .holding(load.with_headroom(sampling), SAMPLING_SHARE)
        .holding(load.with_headroom(load.query_bytes()), QUERY_SHARE)
        // The log must reach its own limit before the disk is full.
        .with_disk(load.with_headroom(log_gib as f64 * GIB + recent + blocks) + GIB);
    (process, log_gib)
}
