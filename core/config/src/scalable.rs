//! `target: scalable-single-binary`: the defaults that let one file serve three replicas.

use crate::blocks::root::Config;
use crate::load::Given;
use crate::types::{Duration, mins, secs};

/// The target that runs all components in each of several processes around Kafka.
pub const SCALABLE_SINGLE_BINARY: &str = "scalable-single-binary";

/// Changes the keys that the operator has not set.
pub(crate) fn apply_defaults(config: &mut Config, given: &Given<'_>) {
    if !config.is_scalable_single_binary() {
        return;
    }
    macro_rules! unless_given {
        ($first:ident $(. $rest:ident)* = $value:expr) => {
            if !given.has(concat!(stringify!($first) $(, ".", stringify!($rest))*)) {
                config.$first$(.$rest)* = $value;
            }
        };
    }
    unless_given!(adaptive_traces.replicas = 3);
    unless_given!(ingest.kafka.auto_create_topic_default_partitions = 1);
    unless_given!(live_store.readiness_target_lag = secs(10));
    unless_given!(live_store.partition_ring.min_partition_owners_duration = Duration::ZERO);
    // Each replica has all recent spans on one shard, beside the other components, so it keeps fewer of them than a live store does.
    unless_given!(storage.trace.blocklist_poll = mins(2));
    let two_polls = config.storage.trace.blocklist_poll.times(2);
    unless_given!(live_store.complete_block_timeout = two_polls.max(mins(5)));
    let wal = config.storage.trace.wal.path.clone();
    let folder = |name: &str| format!("{}/{name}", wal.trim_end_matches('/'));
    unless_given!(live_store.wal.path = folder("live-store"));
    unless_given!(live_store.shutdown_marker_dir = folder("shutdown-marker"));
    unless_given!(block_builder.wal.path = folder("block-builder"));
    unless_given!(backend_scheduler.local_work_path = folder("backend-scheduler"));
}

impl Config {
    pub fn is_scalable_single_binary(&self) -> bool {
        self.target == SCALABLE_SINGLE_BINARY
    }

    /// Whether this process checks the credentials of clients itself, if `gateway.enabled` is set. Other targets leave that to a gateway.
    pub fn authenticates_clients(&self) -> bool {
        matches!(
            self.target.as_str(),
            "all" | SCALABLE_SINGLE_BINARY | "gateway"
        )
    }

    /// The configuration of one replica: its components take their names and addresses from its live store, whose name is the host's by
    /// default. That name is also its zone, and its queries ask its own zone first.
    #[must_use]
    pub fn of_replica(&self, host: &str) -> Self {
        let mut own = self.clone();
        let fill = |key: &mut String, value: &str| {
            if key.is_empty() {
                value.clone_into(key);
            }
        };
        let ring = &mut own.live_store.ring;
        fill(&mut ring.instance_id, host);
        fill(&mut ring.instance_zone, &ring.instance_id);
        fill(&mut own.adaptive_traces.instance_id, &ring.instance_id);
        fill(&mut own.block_builder.instance_id, &ring.instance_id);
        fill(&mut own.metrics_generator.instance_id, &ring.instance_id);
        fill(&mut own.distributor.ring.instance_id, &ring.instance_id);
        fill(&mut own.distributor.ring.instance_addr, &ring.instance_addr);
        let preferred = &mut own.querier.partition_ring.preferred_zone;
        fill(preferred, &ring.instance_zone);
        own
    }
}
