//! Microservices, with two of whatever a request needs.

use std::ops::RangeInclusive;

use vivace_config::Config;

use crate::plan::deployment::{Component, Kafka, whole};
use crate::plan::laws::{
    BLOCK_BUILDER_CPU, CATCH_UP, DISTRIBUTOR_CPU, FINAL_SECTION, GENERATOR_CPU, INDEX_SHARE,
    KAFKA_CPU, LISTED_SECONDS, LIVE_INDEX_BYTES, LIVE_SECONDS, LIVE_SPAN_BYTES, LIVE_STORE_CPU,
    MOST_PARTITIONS, PARTITION_RATE, QUERY_SHARE, SAMPLER_CPU, SAMPLER_GATEWAY_CPU, SAMPLER_SHARE,
    SERIAL_SHARE,
};
use crate::plan::workload::Workload;

pub const ZONES: u64 = 2;
pub const KAFKA_REPLICAS: f64 = 3.0;
/// The memory of a block builder that has small sections, and of one that has the largest.
const BUILDER_GIB: RangeInclusive<u64> = 2..=11;

pub fn plan(load: &Workload) -> Result<(Vec<Component>, Kafka), String> {
    let (received, stored) = (load.spans_per_second, load.stored());
    let spread = |target, least, cpus| Component::spread(target, least, load, cpus);
    let receiving = receiving_cpus(load);
    let least = partitions(load);
    // Smaller machines need more of them.
    let fits =
        |count: &u64| live_stores(load, *count).fits(load) && builders(load, *count).fits(load);
    let partitions = (least..=MOST_PARTITIONS)
        .find(fits)
        .unwrap_or(least.max(MOST_PARTITIONS));

    let mut components = vec![spread("gateway", 2, receiving).like("distributor")];
    let mut adaptive_partitions = None;
    if load.is_sampled() {
        let sampler = samplers(load);
        let usual = Config::default().adaptive_traces.partitions.into();
        let by_rate = partitions_for(load, received).max(usual);
        // The same number for each shard.
        adaptive_partitions =
            Some(by_rate.next_multiple_of(sampler.replicas.saturating_mul(sampler.cpus)));
        components.extend([
            spread(
                "sampler-gateway",
                2,
                load.cpus(received, SAMPLER_GATEWAY_CPU) + load.request_cpus(),
            ),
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
    let builders = builders(load, partitions);
    let merging = match writes_once(load, &builders) {
        true => 0.0,
        false => load.compaction_cpus(),
    };
    components.extend([
        live_stores(load, partitions),
        builders,
        spread("metrics-generator", 1, load.cpus(stored, GENERATOR_CPU)),
        Component::new("query-frontend", 2, 1)
            .with_memory_gib(2)
            .holding(query_bytes, QUERY_SHARE),
        spread("querier", 2, load.query_cpus(load.query_seconds())).running_jobs(),
        Component::new("backend-scheduler", 1, 1),
        Component::new("backend-worker", 2, 1).running_jobs(),
        spread("compactor", 1, merging).running_jobs(),
    ]);
    Ok((components, kafka(load, partitions, adaptive_partitions)))
}

/// Of all distributors.
pub fn receiving_cpus(load: &Workload) -> f64 {
    load.cpus(load.spans_per_second, DISTRIBUTOR_CPU) + load.request_cpus()
}

/// Of the ingest topic.
pub fn partitions(load: &Workload) -> u64 {
    partitions_for(load, load.stored())
}

/// Their serial stages are half idle, which is headroom up to 100%.
fn partitions_for(load: &Workload, rate: f64) -> u64 {
    whole(rate * load.size() / PARTITION_RATE * load.with_headroom(SERIAL_SHARE).max(1.0))
}

/// Whether the sections of these block builders give each tenant final blocks.
pub fn writes_once(load: &Workload, builders: &Component) -> bool {
    let rate = load.log_bytes(load.stored()) / builders.replicas as f64;
    let cycle = Config::default().block_builder.consume_cycle_duration;
    let bytes = builders
        .section_bytes(1)
        .min(rate * cycle.as_std().as_secs_f64());
    let (least_bytes, least_seconds) = FINAL_SECTION;
    bytes / load.tenants >= least_bytes && bytes / rate >= least_seconds
}

/// With the least memory that gives final blocks, at a peak too, if any does.
fn builders(load: &Workload, partitions: u64) -> Component {
    let busy = load.cpus(load.stored(), BLOCK_BUILDER_CPU);
    let cpus = load.with_headroom(busy).max(busy / SERIAL_SHARE) / partitions as f64;
    let with = |gib| {
        Component::new("block-builder", partitions, whole(cpus))
            .with_memory_gib(gib)
            .busy(busy)
    };
    let peak = load.with_headroom(load.log_bytes(load.stored())) / partitions as f64;
    let mut all = BUILDER_GIB
        .map(with)
        .filter(|one| one.fits(load) && writes_once(load, one));
    let mut chosen = all.next();
    for larger in all {
        let section = chosen.as_ref().map_or(0.0, |one| one.section_bytes(1));
        if section < peak * FINAL_SECTION.1 {
            chosen = Some(larger);
        }
    }
    chosen.unwrap_or_else(|| with(*BUILDER_GIB.start()))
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

/// Memory of a live store for so many spans: their hashes, the index, and summaries of half its size.
pub fn live_bytes(load: &Workload, spans: f64) -> f64 {
    spans * LIVE_SPAN_BYTES + 1.5 * index_bytes(load, spans)
}

/// Each can catch up, and answer the queries of both zones.
fn live_stores(load: &Workload, partitions: u64) -> Component {
    let consuming = load.cpus(load.stored(), LIVE_STORE_CPU);
    let queries = load.query_cpus(load.query_seconds().min(LISTED_SECONDS));
    let cpus = load.with_headroom(CATCH_UP * consuming + queries) / partitions as f64;
    let spans = load.with_headroom(load.stored() * LIVE_SECONDS) / partitions as f64;
    Component::new("live-store", partitions * ZONES, whole(cpus))
        .busy(ZONES as f64 * consuming)
        .with_memory_gib(2)
        .holding(live_bytes(load, spans), QUERY_SHARE)
        .holding(index_bytes(load, spans), INDEX_SHARE)
        .with_disk(load.log_bytes(spans))
}

fn samplers(load: &Workload) -> Component {
    let busy = load.cpus(load.spans_per_second, SAMPLER_CPU);
    let (disk, memory) = load.sampling_bytes();
    let at_least = |replicas: u64| {
        let sampler = Component::spread("sampler", replicas, load, busy);
        let each = load.with_headroom(1.0) / sampler.replicas as f64;
        sampler
            .holding(memory * each, SAMPLER_SHARE)
            .with_disk(disk * each)
    };
    let fitting = (2..=MOST_PARTITIONS)
        .map(at_least)
        .find(|one| one.fits(load));
    fitting.unwrap_or_else(|| at_least(MOST_PARTITIONS))
}
