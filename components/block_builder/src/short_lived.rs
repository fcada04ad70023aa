//! Tells which new blocks compaction is about to replace. They get no sidecar, which would cost half as much as the block, the
//! fastest compression, and a layout that takes less memory in a merge.

use std::collections::HashMap;
use std::time::Duration;

use vivace_model::SpanBatch;

use crate::limits::{BUSY_TENANTS, RECORDS_PER_BREATH, SHORT_LIVED_SPANS};

/// Of the block that the batches will become: its spans, duplicates included, and its end in Unix seconds.
pub(crate) async fn spans_and_end(batches: &[SpanBatch]) -> (u64, i64) {
    let (mut spans, mut end) = (0, 0);
    for batches in batches.chunks(RECORDS_PER_BREATH) {
        for view in batches.iter().map(SpanBatch::view) {
            let (starts, durations) = (view.start_unix_nanos(), view.duration_nanos());
            let end_of = |row| starts.get(row).saturating_add(durations.get(row));
            end = (0..view.span_count()).map(end_of).fold(end, u64::max);
            spans += view.span_count() as u64;
        }
        vivace_shards::breathe().await;
    }
    (spans, (end / 1_000_000_000).cast_signed())
}

/// By tenant: the end of its last large block.
#[derive(Default)]
pub(crate) struct ShortLived(HashMap<String, i64>);

impl ShortLived {
    /// True for a large block that has a large predecessor to be merged with, or will have a successor if blocks keep their pace.
    /// `end` is in Unix seconds. Without a `window`, the tenant's blocks are not compacted.
    pub(crate) fn observe(
        &mut self,
        tenant: &str,
        (spans, end): (u64, i64),
        window: Option<Duration>,
    ) -> bool {
        let Some(window) = window.filter(|_| spans >= SHORT_LIVED_SPANS) else {
            return false;
        };
        if self.0.len() >= BUSY_TENANTS && !self.0.contains_key(tenant) {
            self.0.clear();
        }
        let seconds = i64::try_from(window.as_secs()).unwrap_or(i64::MAX);
        let is_beside =
            |other: i64| other.div_euclid(seconds.max(1)) == end.div_euclid(seconds.max(1));
        let Some(before) = self.0.insert(tenant.to_owned(), end) else {
            return false;
        };
        let next = end.saturating_add(end.saturating_sub(before));
        is_beside(before) || (before < end && is_beside(next))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_block_with_a_neighbour_in_its_window_is_short_lived() {
        let (hour, large) = (Some(Duration::from_secs(3_600)), SHORT_LIVED_SPANS);
        let mut blocks = ShortLived::default();
        for (tenant, block, window, expected) in [
            ("a", (large, 10), hour, false),
            ("a", (large - 1, 20), hour, false),
            ("b", (large, 30), hour, false),
            ("a", (large, 3_599), hour, true),
            ("a", (large, 3_599), None, false),
            ("a", (large, 3_600), hour, true),
            ("a", (large, 3_601), hour, true),
            // The next would end in another window.
            ("a", (large, 7_300), hour, false),
            ("a", (large, 7_100), hour, false),
        ] {
            assert_eq!(blocks.observe(tenant, block, window), expected, "{block:?}");
        }
    }
}
