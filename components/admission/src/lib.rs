//! The query scheduler of a process: which job runs next, on which shard, and who may hold memory. See README.md.

mod chunks;
mod cpu;
pub mod memory_guard;
mod placement;
mod policy;
mod retry;
mod scheduler;
mod ticket;

pub use chunks::OpenChunk;
pub use cpu::{JobRank, current_job_rank};
pub use placement::job_shards;
pub use policy::{Capacity, DataSource, Origin, QueryState, QueueFull, TenantLimit};
pub use retry::Retry;
pub use scheduler::{Description, QueryStatus, Scheduler};
pub use ticket::{Aborted, JobSlot, Ticket};
