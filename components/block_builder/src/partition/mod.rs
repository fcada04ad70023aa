//! The block builder of a cluster: from a Kafka partition to committed blocks.

mod assignment;
mod builder;
pub(crate) mod health;
mod read_failures;

pub use assignment::assigned_partitions;
pub use builder::{Builder, PartitionBuilderDeps, ReportedSkips};
pub use read_failures::{READ_TIMEOUT, ReadFailures};
