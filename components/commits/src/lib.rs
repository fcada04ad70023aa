//! How far each partition is in blocks. The bucket has the truth ([`CommitLog`]); a consumer group mirrors it ([`Mirror`]).

mod entry;
mod log;
mod mirror;
mod readers;

pub(crate) use entry::{Entry, Reached};
pub(crate) use log::{CommitLog, Finished, Head, has_other_log, names_of_log};
pub use mirror::{BLOCKS_GROUP, Mirror, Note, mirror_period};
pub use readers::{BuilderCommits, is_commit_of_log};
