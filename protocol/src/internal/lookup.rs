//! Traces by id.

use std::ops::RangeInclusive;

use vivace_model::{SpanBatch, TraceId};

use super::gaps::Gaps;
use crate::trace::Fragment;

/// What is looked for in blocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockLookup {
    pub trace_id: TraceId,
    /// Ids of blocks, both ends included.
    pub blocks: RangeInclusive<u128>,
    /// Unix seconds; only blocks that reach beyond it. 0 = any.
    pub start_seconds: i64,
    /// Unix seconds; only blocks that begin before it. 0 = any.
    pub end_seconds: i64,
}

/// What blocks had, and what it cost.
#[derive(Clone, Debug, Default)]
pub struct FromBlocks {
    /// Not deduplicated: several blocks may have the same span.
    pub fragments: Vec<Fragment>,
    /// Reads of the object store, and their bytes.
    pub reads: u64,
    pub read_bytes: u64,
    /// Blocks that may have spans of the trace and could not be read.
    pub gaps: Gaps,
}

/// A record of a log: its partition, then its offset.
pub type RecordPosition = (u32, u64);

/// The records of all partitions.
pub const ALL_RECORDS: RangeInclusive<RecordPosition> = (0, 0)..=(u32::MAX, u64::MAX);

/// What the first of some records have of a trace.
#[derive(Clone, Debug, Default)]
pub struct TracePage {
    /// Not deduplicated: a span that was delivered twice is there twice.
    pub fragments: Vec<Fragment>,
    /// The first record that was not looked at. None: the trace has no more.
    pub next: Option<RecordPosition>,
}

/// Spans that another process has found, and what it cost there.
#[derive(Clone, Debug, Default)]
pub struct Gathered {
    /// They have no other spans.
    pub batches: Vec<SpanBatch>,
    /// Reads of the object store, and their bytes.
    pub reads: u64,
    pub read_bytes: u64,
}

impl BlockLookup {
    /// In all blocks.
    pub fn of(trace_id: TraceId) -> Self {
        Self {
            trace_id,
            blocks: 0..=u128::MAX,
            start_seconds: 0,
            end_seconds: 0,
        }
    }
}
