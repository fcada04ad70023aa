//! The write path behind the distributor: sinks, the ingest log, live data and its hand-over to blocks; see README.md.

mod blocks;
mod live;
mod log;
mod mailbox;
mod sinks;

pub use blocks::BlockDeps;
pub use live::{
    Embedded, LiveDeps, LogReader, LogRecords, ReplicaDeps, Replicated, Shortfalls, UnderWay,
    push_error,
};
pub use log::{Log, embedded_settings, remove_copies};
pub use mailbox::{Inboxes, Message, run_job};
pub use sinks::{KafkaPartitions, Owners, Spread};
