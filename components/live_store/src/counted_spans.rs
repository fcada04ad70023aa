//! The spans that have recently counted toward the size of a large trace, so that a retry does not count them again.
//!
//! A span that is found here is still written to the log. So a forgotten span or a collision of hashes only makes a size inexact.

use std::ops::Range;

use foldhash::HashSet;

/// Hashes of spans with their traces, in two generations.
#[derive(Default)]
pub(crate) struct CountedSpans {
    newer: HashSet<u64>,
    older: HashSet<u64>,
}

impl CountedSpans {
    /// Returns the runs of `rows` that have not been counted, and appends their hashes to `hashes`.
    pub fn new_rows(
        &self,
        rows: Range<usize>,
        hash_of: impl Fn(usize) -> u64,
        hashes: &mut Vec<u64>,
    ) -> Vec<Range<usize>> {
        let mut runs: Vec<Range<usize>> = Vec::new();
        for row in rows {
            let hash = hash_of(row);
            if self.newer.contains(&hash) || self.older.contains(&hash) {
                continue;
            }
            hashes.push(hash);
            match runs.last_mut() {
                Some(run) if run.end == row => run.end += 1,
                _ => runs.push(row..row + 1),
            }
        }
        runs
    }

    /// Remembers spans. The older generation is forgotten when the newer one would exceed `generation_size`.
    pub fn insert(&mut self, hashes: &[u64], generation_size: usize) {
        if !hashes.is_empty() && self.newer.len() + hashes.len() > generation_size {
            std::mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
        }
        self.newer.extend(hashes);
    }

    /// Forgets spans that could not be stored.
    pub fn remove(&mut self, hashes: &[u64]) {
        for hash in hashes {
            self.newer.remove(hash);
            self.older.remove(hash);
        }
    }
}
