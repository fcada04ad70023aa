//! From a Kafka partition to blocks: the block builder of a cluster, its commits in the bucket, and how others read them; see README.md.

mod builder;
mod commits;
mod health;
mod read_failures;
mod stored;
mod uploads;

pub use builder::{Builder, Deps, ReportedSkips};
pub use commits::{BLOCKS_GROUP, BuilderCommits, Mirror, Note, is_commit_of_log, mirror_period};
pub use read_failures::{READ_TIMEOUT, ReadFailures};
pub use stored::{NothingStored, StoredSpans};
pub use uploads::StoreUploads;
