//! Three equal processes on one partition of Kafka.

use crate::plan::cluster;
use crate::plan::deployment::{Component, GIB, Kafka, whole};
use crate::plan::laws::{
    BLOCK_BUILDER_CPU, LIVE_SPAN_BYTES, PARTITION_RATE, QUERY_SHARE, SAMPLING_CPU, SAMPLING_SHARE,
};
use crate::plan::quantity::grouped;
use crate::plan::workload::Workload;

pub const TARGET: &str = "scalable-single-binary";
const PROCESSES: u64 = 3;
/// The live store, the block builder and the generator each run on one shard, and need not share it.
const LEAST_CPUS: u64 = 2;
/// How long a process of this target keeps a span, and the time between its polls of the bucket.
const LIVE_SECONDS: f64 = 10.0 * 60.0;
pub const POLL_SECONDS: f64 = 2.0 * 60.0;
/// Parts of the budget of the live store's shard: for its index, and what that and the live batches leave.
const INDEX_SHARE: f64 = 1.0 / 4.0;
const SPANS_SHARE: f64 = 1.0 / 2.0;

/// Each is sized to build, compact and generate alone, and for half of the requests: one of the others may be down.
pub fn plan(load: &Workload) -> Result<(Component, Kafka), String> {
    let partitions = cluster::partitions(load);
    if partitions > 1 {
        return Err(format!(
            "this needs {partitions} partitions, and three processes have one, for up to {} stored spans/s; use --mode distributed, or sample with --keep",
            grouped((PARTITION_RATE / load.size()).floor())
        ));
    }
    let requests = cluster::receiving_cpus(load) + load.query_cpus(load.query_seconds());
    // The generator is taken to cost what a live store does.
    let stored = 2.0 * cluster::consuming_cpus(load)
        + load.cpus(load.stored(), BLOCK_BUILDER_CPU)
        + load.compaction_cpus();
    let sampled = if load.is_sampled() {
        load.spans_per_second / PROCESSES as f64
    } else {
        0.0
    };
    let cpus = requests / (PROCESSES - 1) as f64 + stored + load.cpus(sampled, SAMPLING_CPU);
    let cpus = whole(load.with_headroom(cpus)).max(LEAST_CPUS);

    let spans = load.with_headroom(load.stored() * LIVE_SECONDS);
    let third = load.with_headroom(1.0) / PROCESSES as f64;
    let (recent, sampling) = load.sampling_bytes();
    let process = Component::new(TARGET, PROCESSES, cpus)
        .with_memory_gib(2)
        // Shards have equal budgets, and one has the live store.
        .holding(cluster::index_bytes(load, spans), INDEX_SHARE / cpus as f64)
        .holding(spans * LIVE_SPAN_BYTES, SPANS_SHARE / cpus as f64)
        .holding(sampling * third, SAMPLING_SHARE)
        .holding(
            load.with_headroom(load.query_bytes()),
            QUERY_SHARE / cpus as f64,
        )
        // One more for the block that is being built.
        .with_disk(load.log_bytes(spans) + recent * third + GIB);
    Ok((process, cluster::kafka(load, 1, None)))
}
