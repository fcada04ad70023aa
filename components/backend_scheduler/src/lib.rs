//! Gives out jobs on blocks: compaction, retention, redaction; see README.md.

mod commits;
mod compaction;
mod compactors;
mod config;
mod duty;
mod folder;
pub mod grpc;
mod inner;
mod jobs;
mod lease;
pub mod limits;
mod load;
mod looks;
mod metrics;
mod needs;
mod redaction;
mod refused;
mod renewal;
mod retention;
mod scheduler;
pub mod selection;
mod state;
mod status;
mod submission;
pub mod turn;
mod unrecorded;
mod work_list;

pub use compactors::compactor_name;
pub use config::Config;
pub use needs::{Blocks, BoxError, Deps, Hidden, Hiding, Store, TenantLimits, Tenants, Version};
pub use refused::Refused;
pub use scheduler::Scheduler;
pub use status::{Backlog, JobState, JobStatus, Role, Status};
pub use submission::Submitted;
pub use vivace_protocol::backend_work::{Assigned, Criteria, Outcome, Redaction, Work};

/// An id for a job or a redaction.
fn new_id() -> String {
    let mut bytes = [0; 16];
    vivace_shards::rand::fill(&mut bytes);
    uuid::Builder::from_random_bytes(bytes)
        .into_uuid()
        .to_string()
}
