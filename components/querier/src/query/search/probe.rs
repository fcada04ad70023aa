//! A search with a limit tries the first pages of a job before it decodes a whole chunk.

use std::cell::Cell;

use crate::limits::PROBE_SPANS;

/// The spans that a query's matches have turned out to need. Its jobs on a shard share it, so that only the first of them probe in vain.
#[derive(Default)]
pub(in crate::query) struct Needed(Cell<u32>);

impl Needed {
    pub fn is_within_probes(&self) -> bool {
        PROBE_SPANS.iter().any(|spans| *spans >= self.0.get())
    }
}

/// The probes of one job.
pub(in crate::query) struct Probes<'p> {
    needed: &'p Needed,
    /// Spans of the probe that is under way.
    current: Option<u32>,
    is_over: bool,
}

impl<'p> Probes<'p> {
    pub fn new(needed: &'p Needed) -> Self {
        Self {
            needed,
            current: None,
            is_over: false,
        }
    }

    /// See `Visitor::next_probe`.
    pub fn next(&mut self, chunk_spans: u64) -> Option<u32> {
        let least = self
            .needed
            .0
            .get()
            .max(self.current.map_or(0, |last| last + 1));
        let is_worth = |spans: &u32| *spans >= least && u64::from(*spans) * 2 <= chunk_spans;
        self.current = PROBE_SPANS
            .into_iter()
            .find(is_worth)
            .filter(|_| !self.is_over);
        self.is_over = self.current.is_none();
        self.current
    }

    pub fn end(&mut self) {
        (self.current, self.is_over) = (None, true);
    }

    /// Whether the chunk is a probe with too few matching traces. `count` is called for probes only.
    pub fn has_failed(&self, enough: usize, count: impl FnOnce() -> usize) -> bool {
        let Some(spans) = self.current else {
            return false;
        };
        let found = count();
        if found < enough {
            // A quarter less than the rate suggests may still do.
            let needed = (u64::from(spans) * enough as u64 * 3 / 4).checked_div(found as u64);
            let needed = needed.and_then(|needed| u32::try_from(needed).ok());
            self.needed.0.set(needed.unwrap_or(u32::MAX));
        }
        found < enough
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The probes of a job in each of which so many of 20 traces are found.
    fn probes(needed: &Needed, chunk_spans: u64, found: usize) -> Vec<u32> {
        let mut probes = Probes::new(needed);
        let mut all = Vec::new();
        while let Some(spans) = probes.next(chunk_spans) {
            all.push(spans);
            if !probes.has_failed(20, || found) {
                return all;
            }
        }
        assert!(!probes.has_failed(20, || 0), "a whole chunk is no probe");
        assert_eq!(probes.next(chunk_spans), None);
        all
    }

    #[test]
    fn probes_grow_while_the_rate_of_matches_is_promising() {
        let [small, large] = PROBE_SPANS;
        let first = |chunk_spans, found| probes(&Needed::default(), chunk_spans, found);
        assert_eq!(first(262_144, 20), [small]);
        assert_eq!(first(262_144, 19), [small, large]);
        assert_eq!(first(262_144, 2), [small]);
        assert_eq!(first(50_000, 19), [small]);
        assert!(first(20_000, 20).is_empty());
    }

    #[test]
    fn later_jobs_do_not_repeat_a_hopeless_probe() {
        let needed = Needed::default();
        assert_eq!(probes(&needed, 262_144, 0).len(), 1);
        assert!(probes(&needed, 262_144, 0).is_empty());
    }
}
