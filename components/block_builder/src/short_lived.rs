//! Tells which new blocks compaction is about to replace. They get no sidecar, which would cost half as much as the block.

use std::collections::HashMap;
use std::time::Duration;

use crate::limits::{BUSY_TENANTS, SHORT_LIVED_SPANS};

/// By tenant: the compaction window of its last large block.
#[derive(Default)]
pub(crate) struct ShortLived(HashMap<String, i64>);

impl ShortLived {
    /// True for a large block that has a large predecessor to be merged with. `end` is in Unix seconds. Without a `window`, the tenant's
    /// blocks are not compacted.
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
        let number = end.div_euclid(seconds.max(1));
        self.0.insert(tenant.to_owned(), number) == Some(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_block_after_another_in_its_window_is_short_lived() {
        let (hour, large) = (Some(Duration::from_secs(3_600)), SHORT_LIVED_SPANS);
        let mut blocks = ShortLived::default();
        for (tenant, block, window, expected) in [
            ("a", (large, 10), hour, false),
            ("a", (large - 1, 20), hour, false),
            ("b", (large, 30), hour, false),
            ("a", (large, 3_599), hour, true),
            ("a", (large, 3_599), None, false),
            ("a", (large, 3_600), hour, false),
            ("a", (large, 3_601), hour, true),
        ] {
            assert_eq!(blocks.observe(tenant, block, window), expected, "{block:?}");
        }
    }
}
