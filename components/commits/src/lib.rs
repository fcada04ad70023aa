//! How far each partition is in blocks. The bucket has the truth ([`CommitLog`]); a consumer group mirrors it ([`Mirror`]).
//! See README.md.

mod entry;
mod log;
mod mirror;
mod readers;
mod rest;

pub use entry::{CommitEntry, PartitionProgress};
pub use log::{AppendOutcome, CommitHead, CommitLog, has_other_log, names_of_log};
pub use mirror::{BLOCKS_GROUP, Mirror, MirrorNote, mirror_period};
pub use readers::{BuilderCommits, is_commit_of_log};
