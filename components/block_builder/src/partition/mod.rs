//! The block builder of a cluster: from a Kafka partition to committed blocks.

mod assignment;
mod builder;
pub(crate) mod health;
mod lease;
mod read_failures;

pub use assignment::assigned_partitions;
pub use builder::{Builder, PartitionBuilderDeps, ReportedSkips};
pub use lease::{NoConditionalWrites, build_with_lease, require_conditional_writes};
pub use read_failures::{READ_TIMEOUT, ReadFailures};
