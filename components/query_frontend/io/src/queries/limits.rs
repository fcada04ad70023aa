//! The sizes that bound the memory of a query over whole traces, and choose its strategy.

use vivace_querier::Querier;
use vivace_shards::memory;

/// A small view has at most so many traces, and one for each `SHARE_BYTES_PER_TRACE` of a shard's memory.
const SMALL_VIEW: u64 = 1 << 20;
const SHARE_BYTES_PER_TRACE: u64 = 256;

/// A round has at most so many parts of split traces, and one for each `SHARE_BYTES_PER_PART` of a shard's memory.
const ROUND_PARTS: u64 = 2 << 20;
const SHARE_BYTES_PER_PART: u64 = 512;

/// Each range costs a footer and a page of every block.
const RANGES_AT_ONCE: usize = 32;

/// Items of a list that are gone through between two pauses.
pub(super) const ITEMS_PER_BREATH: usize = 4096;

/// What a trace takes in a set.
pub(super) const SET_BYTES: usize = 32;

/// The limits follow from a shard's memory. Tests lower them, so that little data takes every strategy.
#[derive(Clone, Copy, Debug)]
pub struct WholeTraceLimits {
    /// With no more traces in blocks, a query begins with the split traces: they are cheap to find.
    pub small_view: u64,
    /// With no more traces in blocks, one shard compares all IDs and caches them.
    pub listed_view: u64,
    /// Units that a search tries before it judges whether more of them are worth it.
    pub first_units: usize,
    /// A needle is in fewer traces.
    pub needle_traces: u32,
    /// Traces in the blocks that a search for the newest looks at first, at least.
    pub newest_traces: u64,
    /// Ranges of IDs that are searched for split traces at once, and the traces of one at most, about.
    pub ranges: usize,
    pub range_traces: u64,
    /// Parts of split traces in one round, about.
    pub round_parts: usize,
    /// Live and redacted traces that the job of a range carries.
    pub range_others: usize,
    /// Traces that one job joins.
    pub joined_traces: usize,
}

impl WholeTraceLimits {
    pub(super) fn new(querier: &Querier, workers: usize) -> Self {
        let small_view = SMALL_VIEW.min(memory::limit() / SHARE_BYTES_PER_TRACE);
        Self {
            small_view,
            listed_view: small_view.max(querier.cached_ids()),
            first_units: 8,
            needle_traces: 256,
            newest_traces: small_view / 4,
            ranges: workers.clamp(1, RANGES_AT_ONCE),
            range_traces: 64 << 20,
            round_parts: ROUND_PARTS.min(memory::limit() / SHARE_BYTES_PER_PART) as usize,
            range_others: 1 << 20,
            joined_traces: 1 << 16,
        }
    }
}
