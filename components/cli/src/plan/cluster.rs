//! Microservices, with two of whatever a request needs.

use vivace_config::Config;

use crate::plan::deployment::{Component, Kafka, whole};
use crate::plan::laws::{
    BLOCK_BUILDER_CPU, DISTRIBUTOR_CPU, INDEX_SHARE, KAFKA_CPU, LIVE_INDEX_BYTES, LIVE_SECONDS,
    LIVE_SPAN_BYTES, LIVE_STORES_CPU, MOST_PARTITIONS, PARTITION_RATE, QUERY_SHARE, SAMPLER_SHARE,
    SAMPLING_CPU,
};
use crate::plan::workload::Workload;

const ZONES: u64 = 2;
pub const KAFKA_REPLICAS: f64 = 3.0;

pub fn plan(load: &Workload) -> Result<(Vec<Component>, Kafka), String> {
    let (received, stored) = (load.spans_per_second, load.stored());
    let spread = |target, least, cpus| Component::spread(target, least, load.with_headroom(cpus));
    let (receiving, consuming) = (receiving_cpus(load), consuming_cpus(load));
    let partitions = partitions(load);

    let mut components = vec![spread("gateway", 2, receiving).like("distributor")];
    let mut adaptive_partitions = None;
    if load.is_sampled() {
        let sampler = sampler(load);
        let usual = Config::default().adaptive_traces.partitions.into();
        let by_rate = whole(received * load.size() / PARTITION_RATE).max(usual);
        // The same number for each shard.
        adaptive_partitions = Some(by_rate.next_multiple_of(sampler.replicas * sampler.cpus));
        components.extend([
            spread("sampler-gateway", 2, receiving).like("distributor"),
            sampler,
            spread("distributor", 2, load.cpus(stored, DISTRIBUTOR_CPU)),
        ]);
    } else {
        components.push(spread("distributor", 2, receiving));
    }
    let most = partitions.max(adaptive_partitions.unwrap_or(0));
    if most > MOST_PARTITIONS {
        return Err(format!(
            "this needs {most} partitions, and a cluster can have {MOST_PARTITIONS}; split the load over several clusters"
        ));
    }
    let query_bytes = load.with_headroom(load.query_bytes());
    components.extend([
        live_stores(load, partitions),
        Component::new("block-builder", partitions, 1).with_memory_gib(2),
        spread("metrics-generator", 1, consuming).like("live-store"),
        Component::new("query-frontend", 2, 1)
            .with_memory_gib(2)
            .holding(query_bytes, QUERY_SHARE),
        spread("querier", 2, load.query_cpus(load.query_seconds())).with_memory_gib(2),
        Component::new("backend-scheduler", 1, 1),
        Component::new("backend-worker", 2, 1).with_memory_gib(2),
        spread("compactor", 1, load.compaction_cpus()).with_memory_gib(2),
    ]);
    Ok((components, kafka(load, partitions, adaptive_partitions)))
}

/// Of all distributors.
pub fn receiving_cpus(load: &Workload) -> f64 {
    load.cpus(load.spans_per_second, DISTRIBUTOR_CPU) + load.request_cpus()
}

/// Of the live stores of one zone.
pub fn consuming_cpus(load: &Workload) -> f64 {
    load.cpus(load.stored(), LIVE_STORES_CPU) / ZONES as f64
}

/// One shard has a partition, so that one CPU has to be enough for it.
pub fn partitions(load: &Workload) -> u64 {
    let stored = load.stored();
    let recent_queries = load.query_cpus(load.query_seconds().min(LIVE_SECONDS));
    let busiest = (consuming_cpus(load) + recent_queries).max(load.cpus(stored, BLOCK_BUILDER_CPU));
    whole((stored * load.size() / PARTITION_RATE).max(load.with_headroom(busiest)))
}

pub fn kafka(load: &Workload, partitions: u64, adaptive_partitions: Option<u64>) -> Kafka {
    let received = load.spans_per_second;
    let written = load.stored() + if load.is_sampled() { received } else { 0.0 };
    let bytes = load.log_bytes(written);
    Kafka {
        partitions,
        adaptive_partitions,
        bytes_per_second: whole(bytes),
        disk_bytes: whole(bytes * load.kafka_retention.as_secs_f64() * KAFKA_REPLICAS),
        cpus: whole(load.cpus(written, KAFKA_CPU)),
    }
}

/// Memory of a live store's trace index for so many spans.
pub fn index_bytes(load: &Workload, spans: f64) -> f64 {
    // A trace comes in two requests, unless they are too small for that.
    let together = (load.spans_per_trace / 2.0).clamp(1.0, load.spans_per_request);
    spans / together * LIVE_INDEX_BYTES
}

fn live_stores(load: &Workload, partitions: u64) -> Component {
    let spans = load.with_headroom(load.stored() * LIVE_SECONDS) / partitions as f64;
    Component::new("live-store", partitions * ZONES, 1)
        .with_memory_gib(2)
        .holding(spans * LIVE_SPAN_BYTES, 1.0)
        .holding(index_bytes(load, spans), INDEX_SHARE)
        .with_disk(load.log_bytes(spans))
}

fn sampler(load: &Workload) -> Component {
    let cpus = load.with_headroom(load.cpus(load.spans_per_second, SAMPLING_CPU));
    let sampler = Component::spread("sampler", 2, cpus).like("all");
    let each = load.with_headroom(1.0) / sampler.replicas as f64;
    let (disk, memory) = load.sampling_bytes();
    sampler
        .holding(memory * each, SAMPLER_SHARE)
        .with_disk(disk * each)
}
