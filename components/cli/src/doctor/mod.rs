//! `vivace doctor`: checks the host, the bucket, Kafka and the peers, and says what to change; see README.md.

mod bucket;
mod command;
mod disk;
mod finding;
pub mod host;
mod kafka;
mod limits;
mod needs;
mod peers;
mod permissions;
mod shared_bucket;
mod tempo_wal;

pub use command::{ServerSetup, run};
pub use finding::{Finding, Severity};
pub use permissions::with_owners;
pub use tempo_wal::UnflushedBlocks;
