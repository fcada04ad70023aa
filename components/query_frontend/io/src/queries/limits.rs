//! The sizes that bound the memory of a query over whole traces, and choose its strategy.

use vivace_querier::Querier;
use vivace_shards::memory;

/// A small view has at most so many traces, and one for each `SHARE_BYTES_PER_TRACE` of the memory budget.
const SMALL_VIEW: u64 = 1 << 20;
const SHARE_BYTES_PER_TRACE: u64 = 256;

/// The same for a view whose IDs one shard compares. All shards share the cache, but the IDs are charged to one, and in a cluster the
/// split traces must fit into the message of a job.
const LISTED_VIEW: u64 = 4 << 20;
const SHARE_BYTES_PER_LISTED_TRACE: u64 = 128;

/// A round has at most so many parts of split traces, and one for each `SHARE_BYTES_PER_PART` of the memory budget.
const ROUND_PARTS: u64 = 2 << 20;
const SHARE_BYTES_PER_PART: u64 = 512;

/// Each range costs a footer and a page of every block.
const RANGES_AT_ONCE: usize = 32;

/// Items of a list that are gone through between two pauses.
pub(super) const ITEMS_PER_BREATH: usize = 4096;

pub(super) const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// What a trace takes in a set.
pub(super) const SET_BYTES: usize = 32;

/// The limits follow from the memory budget. Tests lower them, so that little data takes every strategy.
#[derive(Clone, Copy, Debug)]
pub struct WholeTraceLimits {
    /// With no more traces in blocks, a query begins with the split traces: they are cheap to find.
    pub small_view: u64,
    /// With no more traces in blocks, one shard compares all IDs and caches them.
    pub listed_view: u64,
    /// With more records in live data, a query over a small view begins with needles all the same.
    pub small_live: u64,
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
        Self::of(memory::limit(), querier.cached_ids(), workers)
    }

    pub(super) fn of(shard_bytes: u64, cached_ids: u64, workers: usize) -> Self {
        let small_view = SMALL_VIEW.min(shard_bytes / SHARE_BYTES_PER_TRACE);
        let listed_view = LISTED_VIEW.min(shard_bytes / SHARE_BYTES_PER_LISTED_TRACE);
        Self {
            small_view,
            listed_view: small_view.max(listed_view.min(cached_ids)),
            small_live: 64,
            first_units: 8,
            needle_traces: 256,
            newest_traces: small_view / 4,
            ranges: workers.clamp(1, RANGES_AT_ONCE),
            range_traces: 64 << 20,
            round_parts: ROUND_PARTS.min(shard_bytes / SHARE_BYTES_PER_PART) as usize,
            range_others: 1 << 20,
            joined_traces: 1 << 16,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_cache_lists_no_more_ids_than_a_shard_and_a_message_hold() {
        let listed = |shard_bytes, ids| WholeTraceLimits::of(shard_bytes, ids, 16).listed_view;
        assert_eq!(listed(256 << 20, 24 << 20), 2 << 20);
        assert_eq!(listed(u64::MAX, 24 << 20), 4 << 20);
        assert_eq!(listed(1 << 30, 3 << 20), 3 << 20);
        assert_eq!(listed(256 << 20, 0), 1 << 20);
    }
}
