//! The query scheduler of a process: which job runs next, on which shard, and who may hold memory. See README.md.

mod chunks;
mod cpu;
mod placement;
mod policy;
mod scheduler;
mod ticket;

pub use chunks::{ChunkQueue, OpenChunk};
pub use cpu::{JobRank, current_job_rank};
pub use placement::job_shards;
pub use policy::{Capacity, Origin, QueryState, QueueFull, TenantLimit};
pub use scheduler::{Description, QueryStatus, Scheduler};
pub use ticket::{JobSlot, MemoryRetry, Ticket};
