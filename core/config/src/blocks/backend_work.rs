//! `backend_scheduler`, `backend_worker` (configuration.md §7.2, §7.3): compaction, retention, redaction.

use super::grpc_client::Backoff;
use super::ring::WorkerRing;
use crate::block::block;
use crate::effect::{unused, why};
use crate::types::{Duration, hours, mins, secs};

block! {
    /// How blocks are compacted and kept.
    pub struct Compaction {
        /// Blocks whose end times fall in the same window of this length are compacted together.
        compaction_window: Duration = hours(1);
        /// Maximum number of traces in a compacted block.
        max_compaction_objects: u64 = 6_000_000;
        /// Maximum size of a compacted block, in bytes.
        max_block_bytes: u64 = 107_374_182_400;
        /// Retention period: blocks older than this are deleted. A tenant's `compaction.block_retention` override takes
        /// precedence.
        block_retention: Duration = hours(336);
        /// How long a block stays in object storage after it has been compacted or has expired.
        compacted_block_retention: Duration = hours(1);
        /// Tenants whose old blocks are deleted at once.
        retention_concurrency: u32 = 10;
        /// Longest time for one tenant before the next.
        max_time_per_tenant: Duration = mins(5);
        /// Pause between two rounds.
        compaction_cycle: Duration = secs(30);
    }
}

block! {
    /// Finds what to delete.
    pub struct RetentionProvider {
        /// How often retention jobs are scheduled.
        interval: Duration = hours(1);
    }
}

block! {
    /// Finds what to compact.
    pub struct CompactionProvider {
        /// Pause between two measurements.
        #[effect(unused("outstanding blocks are counted in each compaction cycle"))]
        measure_interval: Duration = mins(1);
        #[effect(unused("retention is configured in backend_worker.compaction").keys(
            "block_retention compacted_block_retention retention_concurrency max_time_per_tenant compaction_cycle"
        ))]
        compaction: Compaction;
        /// Maximum number of compaction jobs per tenant in one cycle.
        max_jobs_per_tenant: u32 = 1000;
        /// Minimum number of input blocks of a compaction job.
        min_input_blocks: u32 = 2;
        /// Maximum number of input blocks of a compaction job; a job starts as soon as there are that many. If unset, new blocks
        /// accumulate for up to 10 minutes and up to 32 are merged at once, or 4 while workers of Tempo or of older releases ask for jobs.
        /// At high rates, large merged blocks are then final.
        max_input_blocks: Option<u32>;
        /// Blocks at this compaction level are not compacted again. 0 means no limit.
        max_compaction_level: u32;
        /// How often blocks are selected for compaction.
        min_cycle_interval: Duration = secs(30);
    }
}

block! {
    /// Finds what to redact.
    pub struct RedactionProvider {
        /// How often pending redaction jobs are checked.
        poll_interval: Duration = secs(2);
        /// Delay before a redaction rescans for blocks that were being compacted when it started.
        rescan_delay: Duration = mins(5);
        /// How many times `rescan_delay` a redaction waits for the output of a finished compaction to appear in the blocklist.
        max_rescan_generations: u32 = 5;
    }
}

block! {
    /// Where jobs come from.
    pub struct Providers {
        retention: RetentionProvider;
        compaction: CompactionProvider;
        redaction: RedactionProvider;
    }
}

block! {
    /// The list of jobs.
    pub struct Work {
        /// How long finished jobs stay in the job list.
        prune_age: Duration = hours(1);
        /// A running job is marked as failed after this long without an update from its worker.
        dead_job_timeout: Duration = hours(24);
    }
}

block! {
    /// Gives out jobs on blocks.
    pub struct BackendScheduler {
        work: Work;
        /// How often finished and dead jobs are pruned and the job list is saved to disk.
        maintenance_interval: Duration = mins(1);
        /// How often the job list is written to object storage.
        backend_flush_interval: Duration = mins(1);
        provider: Providers;
        /// How long a worker's request for a job waits when none is available.
        job_timeout: Duration = secs(15);
        /// Directory for the local copy of the job list.
        local_work_path: String = "/var/tempo".into();
    }
}

block! {
    /// Does jobs on blocks.
    pub struct BackendWorker {
        /// gRPC address of the backend scheduler, as host:port. Used by backend workers and compactors.
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        backend_scheduler_addr: String;
        #[effect(unused(why::NO_WORKER_RING))]
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        backoff: Backoff = Backoff { max_period: mins(1), max_retries: 0, ..Backoff::default() };
        #[effect(unused("compaction is configured in backend_scheduler.provider.compaction").keys(
            "compaction_window max_compaction_objects max_block_bytes retention_concurrency max_time_per_tenant \
             compaction_cycle"
        ))]
        compaction: Compaction;
        /// Name of the ring.
        #[effect(unused(why::NO_WORKER_RING))]
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        override_ring_key: String = "backend-worker".into();
        #[effect(unused(why::NO_WORKER_RING))]
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        ring: WorkerRing;
        /// How long a running job may take to finish at shutdown.
        finish_on_shutdown_timeout: Duration = secs(30);
    }
}
