//! Follows a partition of an ingest log through outages, gaps, truncation and recreated topics; see README.md.

mod checkpoint;
mod continuity;
mod cursor;
mod decode;
mod follower;
mod metrics;
mod retry;
mod verification;

pub use checkpoint::{Checkpoint, Checkpoints};
pub use continuity::{Divergence, TopicPartition};
pub use cursor::Cursor;
pub use decode::{RecordDecodeError, decode};
pub use follower::{Follower, FollowerEvent, HealthReporter, needs_operator};
pub use metrics::records_lost;
pub use retry::Retrier;
pub use verification::Verification;

#[cfg(test)]
mod tests;
