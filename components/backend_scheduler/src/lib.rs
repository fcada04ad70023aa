//! Gives out jobs on blocks: compaction, retention, redaction; see README.md.

mod backfill;
mod commits;
mod compaction;
mod compactors;
mod config;
mod deps;
mod duty;
mod flush;
mod flush_api;
mod folder;
pub mod grpc;
mod handle;
mod hidden;
mod inner;
mod jobs;
mod lease;
pub mod lease_guard;
pub mod limits;
mod load;
mod looks;
mod metrics;
mod redaction;
mod refused;
mod relay;
mod removal;
mod renewal;
mod retention;
mod running;
mod scheduler;
pub mod selection;
mod size_retention;
mod space;
mod state;
mod status;
mod store;
mod submission;
mod trace_index;
mod unrecorded;
mod work_list;

pub use backfill::BackfillRule;
pub use compactors::compactor_name;
pub use config::Config;
pub use deps::{
    CompactionOverrides, FoundTraces, Hiding, LogProgress, Repeat, SchedulerDeps, TraceHider,
};
pub use flush::Flusher;
pub use flush_api::{add_flush_route, flush_at_shutdown};
pub use handle::{SchedulerHandle, add_methods};
pub use redaction::report::redaction_report;
pub use refused::SchedulerRefusal;
pub use relay::{RELAY_VERSION, RedactionRelay};
pub use removal::BlockRemover;
pub use running::{RunningScheduler, SchedulerContext};
pub use scheduler::Scheduler;
pub use size_retention::{SizePlan, SizeRetention, SizeUsage, SizedBlock, TenantSizePlan};
pub use space::{Volume, fit_logs_to_volume, output_bytes};
pub use status::{
    Backlog, JobState, JobSummary, RedactionSummary, RedactionWait, Role, SchedulerStatus,
};
pub use store::SchedulerStore;
pub use submission::Submitted;
pub use trace_index::TraceIndexer;
pub use vivace_protocol::backend_work::{Assigned, Criteria, Outcome, Redaction, Work};

/// An id for a job or a redaction.
fn new_id() -> String {
    let mut bytes = [0; 16];
    vivace_shards::rand::fill(&mut bytes);
    uuid::Builder::from_random_bytes(bytes)
        .into_uuid()
        .to_string()
}
