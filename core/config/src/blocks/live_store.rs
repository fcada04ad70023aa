//! `live_store` (configuration.md §5.3): recent traces.

use super::ring::{PartitionRing, Ring};
use super::storage::WalFormat;
use crate::block::block;
use crate::effect::{unsupported, unused, why, works};
use crate::types::{Csv, Duration, mins, secs};

block! {
    /// How metrics queries read recent blocks.
    pub struct LiveStoreMetrics {
        /// From 0 to 1: which part of a block must be in the asked time to use its index of times.
        time_overlap_cutoff: f64 = 0.2;
    }
}

block! {
    /// Recent traces, from the ingest log until they are in backend blocks.
    pub struct LiveStore {
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        #[effect(works().keys("instance_zone"))]
        ring: Ring = Ring { instance_interface_names: Csv::of(&["eth0"]), ..Ring::default() };
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        partition_ring: PartitionRing;
        #[effect(unused(why::NO_LOCAL_BLOCKS))]
        metrics: LiveStoreMetrics;
        /// How often the live store checks which offsets are in blocks, to release older data.
        #[effect(unused(why::OWN_LOG).monolithic())]
        commit_interval: Duration = secs(5);
        wal: WalFormat = WalFormat::at("/var/tempo/live-store/traces");
        /// Blocks that one query reads at once.
        #[effect(unused(why::NO_LOCAL_BLOCKS))]
        #[effect(unused(why::OWN_PACE).monolithic())]
        query_block_concurrency: u32 = 10;
        /// How long a live store keeps spans after they are in blocks. Queries fail if a querier's blocklist is older than this,
        /// so keep it above `storage.trace.blocklist_poll`.
        #[effect(unsupported("recent traces leave memory as soon as their blocks are queryable in object storage").monolithic())]
        complete_block_timeout: Duration = mins(20);
        /// Blocks that are completed at once.
        #[effect(unused(why::NO_LOCAL_BLOCKS))]
        #[effect(unsupported("each shard builds blocks for one log section at a time").monolithic())]
        complete_block_concurrency: u32 = 2;
        /// For how long a block that is no longer needed is kept for queries under way.
        #[effect(unused(why::NO_LOCAL_BLOCKS))]
        block_reclaim_grace: Duration = mins(2);
        /// Directory of the marker file that records a prepared scale-down.
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        shutdown_marker_dir: String = "/var/tempo/live-store/shutdown-marker".into();
        /// How often idle traces and blocks that are due are checked for.
        flush_check_period: Duration = secs(5);
        /// Timeout of one attempt to upload a block.
        flush_op_timeout: Duration = mins(5);
        /// A trace stops counting as live at this age. In monolithic mode, also how long past `max_block_duration` a block waits
        /// for ingestion to pause.
        max_trace_live: Duration = secs(30);
        /// A trace stops counting as live after this long without a new span. In monolithic mode, also the pause in ingestion
        /// that lets a due block be cut.
        max_trace_idle: Duration = secs(5);
        /// Most bytes of traces of one tenant in memory; above, reading the log pauses.
        #[effect(unsupported("memory for recent traces is bounded by memory.limit; the rest is read back from disk"))]
        max_live_traces_bytes: u64 = 250_000_000;
        /// Age at which a block is due to be cut in monolithic mode.
        max_block_duration: Duration = secs(30);
        /// Bytes of ingested data at which a block is cut, also by block builders. The memory limit may lower it. If it is
        /// not set, a process cuts larger blocks where it has the shards or the memory for them.
        max_block_bytes: u64 = 52_428_800;
        /// The live store becomes ready once its consumer lag is below this. 0 means it does not wait.
        #[effect(unused(why::OWN_LOG).monolithic())]
        readiness_target_lag: Duration;
        /// Maximum time to wait for `readiness_target_lag` before becoming ready anyway.
        #[effect(unused(why::OWN_LOG).monolithic())]
        readiness_max_wait: Duration = mins(30);
        /// Fail queries for recent data while a partition is lagging or unavailable, instead of returning partial results. Set it
        /// on query frontends too.
        #[effect(unused(why::OWN_LOG).monolithic())]
        fail_on_high_lag: bool = true;
        /// Remove this live store from the owners of its partition at shutdown.
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        remove_owner_on_shutdown: bool = true;
    }
}
