//! Skipped records that a process has reported as lost. They are reported before the offset that skips them is adopted, so that no crash
//! hides the loss. The adoption may be retried, also by another shard.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

/// Shared by the shards of a process.
#[derive(Debug, Default)]
pub struct ReportedSkips {
    /// By partition: the id of its log and generation, and the offset up to which it was reported.
    ends: Mutex<BTreeMap<u32, (u64, u64)>>,
}

impl ReportedSkips {
    /// Adds some offsets, and returns those that are new.
    pub(super) fn add(&self, partition: u32, log: u64, skipped: Range<u64>) -> Range<u64> {
        let mut ends = self.ends.lock().unwrap_or_else(PoisonError::into_inner);
        let known = ends.get(&partition).filter(|(of, _)| *of == log);
        let from = skipped.start.max(known.map_or(0, |(_, end)| *end));
        let to = skipped.end.max(from);
        ends.insert(partition, (log, to));
        from..to
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_offset_of_a_log_is_new_once() {
        let skips = ReportedSkips::default();
        assert_eq!(skips.add(0, 7, 10..20), 10..20);
        assert!(skips.add(0, 7, 10..15).is_empty());
        assert_eq!(skips.add(0, 7, 10..25), 20..25);
        assert_eq!(skips.add(1, 7, 10..20), 10..20);
        assert_eq!(skips.add(0, 8, 10..20), 10..20);
    }
}
