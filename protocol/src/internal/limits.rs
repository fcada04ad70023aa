//! Every maximum of this module.

/// Bytes of a message: what `shards::peer` carries.
pub const MESSAGE_BYTES: usize = 64 << 20;

/// The same for the result of a job, which the memory of its sender and its receiver bounds first.
pub const RESULT_BYTES: usize = 1 << 30;

/// A page of a trace's live data ends with the record that brings it to so many bytes.
pub const TRACE_PAGE_BYTES: u64 = 8 << 20;

/// Trace IDs in a page of a live store's list.
pub const LISTED_PAGE_TRACES: usize = 1 << 20;

/// Blocks and partitions that a partial answer names, and bytes of the cause of each.
pub const GAPS_NAMED: usize = 16;
pub const GAP_REASON_BYTES: usize = 320;
