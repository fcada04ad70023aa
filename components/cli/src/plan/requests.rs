//! Requests to the object store in a day, counted from what the code does with its default settings. Queries and the data that
//! compaction reads are left out.

use serde::Serialize;
use vivace_config::Config;

use crate::plan::deployment::{Component, Kafka, whole};
use crate::plan::laws::{COMPACTIONS, MIB};
use crate::plan::scalable::{POLL_SECONDS, TARGET};
use crate::plan::workload::Workload;
use crate::plan::{cluster, single};

const DAY: f64 = 86_400.0;

/// Dollars for 1,000 requests to S3 Standard in us-east-1. Deletes are free.
pub const WRITE_PRICE: f64 = 0.005;
pub const READ_PRICE: f64 = 0.0004;

/// A part of an upload, and the keys of a page of a listing.
const PART_BYTES: f64 = 8.0 * MIB;
const PAGE_KEYS: f64 = 1000.0;
/// A compacted block is full with so many traces, and then has so many objects. Any block has the third number.
const FULL_BLOCK: (f64, f64, f64) = (6e6, 70.0, 5.0);
/// The fewest and the most inputs of a merge.
const INPUTS: (f64, f64) = (4.0, 32.0);
/// Seconds after which new blocks are merged anyway, and for which a new block's objects stay.
const MERGE_WAIT: f64 = 600.0;
const NEW_BLOCK_STAYS: f64 = 2.0 * 3600.0;
/// Seconds between two reads of a small document, and between two looks for a truncated log.
const DOCUMENT_PERIOD: f64 = 5.0;
const COMMITS_PERIOD: f64 = 10.0;

/// In a day.
#[derive(Debug, Serialize)]
pub struct Requests {
    /// With COPY and POST.
    pub put: u64,
    pub list: u64,
    /// With HEAD.
    pub get: u64,
    pub dollars: f64,
}

impl Requests {
    pub fn new(load: &Workload, components: &[Component], kafka: Option<&Kafka>) -> Self {
        let config = Config::default();
        let replicas = |targets: &[&str]| -> f64 {
            let some = components.iter();
            let some = some.filter(|one| targets.contains(&one.target));
            some.map(|one| one.replicas as f64).sum()
        };
        let builders = components.iter().find(|one| one.target == "block-builder");
        let builder = builders.unwrap_or(&components[0]);
        let (partitions, own, cycle) = match kafka {
            Some(kafka) => (
                kafka.partitions,
                1,
                config.block_builder.consume_cycle_duration,
            ),
            None => {
                let all = single::partitions(builder);
                (all, all, config.live_store.max_block_duration)
            }
        };
        let (bytes, cycle) = (builder.section_bytes(own), cycle.as_std());
        let is_final = builders.is_some_and(|builders| cluster::writes_once(load, builders));
        let (tenants, kept) = (load.tenants, load.kept_for().as_secs_f64());
        let traces = load.stored() / load.spans_per_trace * DAY;
        let by_time = partitions as f64 * DAY / cycle.as_secs_f64();
        let sections = (load.log_bytes(load.stored()) * DAY / bytes).max(by_time);
        let blocks = (sections * tenants).min(traces);
        let merged = (tenants * DAY / MERGE_WAIT).clamp(blocks / INPUTS.1, blocks / INPUTS.0);
        let (merged, merges) = if is_final {
            (0.0, 0.0)
        } else {
            (merged, COMPACTIONS)
        };
        let (full_traces, full_objects, least_objects) = FULL_BLOCK;
        // Parts of uploads, and the further bloom filters and sidecar objects of large blocks.
        let by_size = load.bucket_bytes() / kept * DAY / PART_BYTES * (1.0 + merges)
            + traces / full_traces * full_objects * merges.max(1.0);

        // A tenant has at least a block for each hour.
        let objects = (traces / DAY * kept / full_traces * full_objects)
            .max(tenants * kept / 3600.0 * least_objects)
            + blocks / DAY * NEW_BLOCK_STAYS * least_objects;
        let pages = tenants * (objects / tenants / PAGE_KEYS).ceil();
        let equals = replicas(&[TARGET]);
        let usual = config.storage.trace.blocklist_poll.as_std().as_secs_f64();
        let polls = DAY / if equals > 0.0 { POLL_SECONDS } else { usual };
        // A scheduler has two lists, and shares one a quarter more often. Each of three equal processes has three.
        let listers = replicas(&["all", "backend-worker"])
            + 3.0 * equals
            + 2.25 * replicas(&["backend-scheduler"]);

        // A new block: data, bloom filter, the meta under its three names. A merged one has an index, a sidecar and a job too.
        let mut put = 5.0 * blocks + 10.0 * merged + by_size + 2.0 * tenants * polls;
        // Retention lists each tenant every hour.
        let mut list = listers * polls * (pages + (tenants / PAGE_KEYS).ceil()) + 24.0 * pages;
        list += 2.0 * merged;
        let mut get = (6.0 + listers) * (blocks + merged);
        let redactions = [
            TARGET,
            "query-frontend",
            "querier",
            "block-builder",
            "backend-worker",
            "sampler",
        ];
        let policies = [
            "all",
            TARGET,
            "query-frontend",
            "backend-scheduler",
            "sampler-gateway",
            "sampler",
        ];
        let readers = replicas(&redactions) + replicas(&policies) + replicas(&["gateway"]);
        // The routing schedule of sampling is read half as often.
        get += (readers + replicas(&["sampler-gateway"]) / 2.0) * DAY / DOCUMENT_PERIOD;
        if equals > 0.0 {
            // The leases of the block builder and of the scheduler.
            put += DAY / 10.0 + DAY / 20.0;
            get += equals * DAY / DOCUMENT_PERIOD;
        }
        if kafka.is_some() {
            let watchers = replicas(&[TARGET, "query-frontend", "querier", "backend-scheduler"]);
            put += 2.0 * sections;
            list += sections + watchers * DAY / COMMITS_PERIOD;
            get += sections;
        } else {
            // Its new blocks may have a sidecar, and are listed to be deleted.
            put += blocks;
            list += blocks;
        }
        let dollars = ((put + list) * WRITE_PRICE + get * READ_PRICE) / 1000.0;
        Self {
            put: whole(put),
            list: whole(list),
            get: whole(get),
            dollars: (dollars * 100.0).round() / 100.0,
        }
    }
}
