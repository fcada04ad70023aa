//! Live data of one shard's partitions; see README.md.

mod admit;
mod config;
mod counted_spans;
mod find;
mod index;
mod limits;
mod loan;
mod metrics;
mod once;
mod partition;
mod queue;
mod replay;
mod runs;
mod shared;
mod snapshot;
mod state;
mod store;
mod tracker;

pub use admit::{Admission, Discarded, Ticket};
pub use config::Config;
pub use loan::Loan;
pub use replay::{RecordSource, Replayed};
pub use shared::{DiscardReason, SharedLiveState};
pub use snapshot::LogCheck;
pub use store::{HeldRecord, RecordReader, Store};
pub use tracker::{Ages, TraceLimits};
pub use vivace_messages::{LiveStoreError as Error, RunRecord, Snapshot};
pub use vivace_shards::BoxError;

#[cfg(test)]
mod tests;
