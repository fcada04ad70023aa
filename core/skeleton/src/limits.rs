//! Every maximum of this crate.

/// Names, services and models are cut at so many bytes.
pub const TEXT_BYTES: usize = 256;

/// Entries of each list of a summary.
pub const SUMMARY_ENTRIES: usize = 100;

/// Groups that the children of one span are folded into.
pub const GROUPS: usize = 20;

/// What `SkeletonBuilder::finish` allocates for each span, at most.
pub const FINISH_BYTES_PER_SPAN: usize = 140;

/// What `Skeleton::groups` allocates for each child, at most.
pub const GROUP_BYTES_PER_CHILD: usize = 60;

/// Spans that are listed between two pauses.
pub(crate) const SPANS_PER_PAUSE: usize = 8192;
