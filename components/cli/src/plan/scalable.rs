//! Three equal processes on one partition of Kafka.

use crate::plan::cluster;
use crate::plan::deployment::{Component, GIB, Kafka, whole};
use crate::plan::laws::{
    BLOCK_BUILDER_CPU, GENERATOR_CPU, LIVE_STORE_CPU, LOAD_SPAN_BYTES, QUERY_SHARE, SAMPLER_CPU,
    SAMPLING_SHARE, SERIAL_SHARE,
};
use crate::plan::quantity::grouped;
use crate::plan::workload::Workload;

pub const TARGET: &str = "scalable-single-binary";
const PROCESSES: u64 = 3;
/// Stored spans per second above which there is no plan. Fast CPUs carry this on one partition; for slower ones the plan warns.
const MAX_RATE: f64 = 125_000.0;
/// The live store has a shard of its own.
const LEAST_CPUS: u64 = 2;
/// How long a process of this target keeps a span, and the time between its polls of the bucket.
const LIVE_SECONDS: f64 = 10.0 * 60.0;
pub const POLL_SECONDS: f64 = 2.0 * 60.0;
/// Parts of the budget: for the index, and for all that the live store cannot evict.
const INDEX_SHARE: f64 = 1.0 / 4.0;
const SPANS_SHARE: f64 = 1.0 / 2.0;

/// Each is sized to build, compact and generate alone, and for half of the requests: one of the others may be down.
pub fn plan(load: &Workload) -> Result<(Component, Kafka), String> {
    let partitions = cluster::partitions(load);
    let most = MAX_RATE
        / (load.span_bytes / LOAD_SPAN_BYTES).max(1.0)
        / load.with_headroom(SERIAL_SHARE).max(1.0);
    if whole(load.stored() / most) > 1 {
        return Err(format!(
            "this needs {partitions} partitions, and three processes have one, for up to {} stored spans/s; use --mode distributed, or sample with --keep",
            grouped(most.floor())
        ));
    }
    let requests = cluster::receiving_cpus(load) + load.query_cpus(load.query_seconds());
    let consuming = load.cpus(load.stored(), LIVE_STORE_CPU);
    let alone =
        load.cpus(load.stored(), GENERATOR_CPU + BLOCK_BUILDER_CPU) + load.compaction_cpus();
    let sampling = match load.is_sampled() {
        true => load.cpus(load.spans_per_second, SAMPLER_CPU),
        false => 0.0,
    };
    let count = PROCESSES as f64;
    let cpus = requests / (count - 1.0) + consuming + alone + sampling / count;
    let cpus = whole(load.with_headroom(cpus)).max(LEAST_CPUS);

    let spans = load.with_headroom(load.stored() * LIVE_SECONDS);
    let third = load.with_headroom(1.0) / PROCESSES as f64;
    let (recent, sampling_bytes) = load.sampling_bytes();
    let process = Component::new(TARGET, PROCESSES, cpus)
        .with_memory_gib(2)
        .busy(requests + count * consuming + alone + sampling)
        .holding(cluster::index_bytes(load, spans), INDEX_SHARE)
        .holding(cluster::live_bytes(load, spans), SPANS_SHARE)
        .holding(sampling_bytes * third, SAMPLING_SHARE)
        .holding(load.with_headroom(load.query_bytes()), QUERY_SHARE)
        // One more for the block that is being built.
        .with_disk(load.log_bytes(spans) + recent * third + GIB);
    Ok((process, cluster::kafka(load, 1, None)))
}
