//! Finds the time that a span spends beside the calls of its siblings.
//!
//! Reactive frameworks often make a call the sibling of the span that waits for it. That span then has the call's time as its self
//! time, and grows with whatever is slow below.

use crate::limits::CALLS_BESIDE;
use crate::record::{Parent, Span};

/// The calls of one trace. It keeps its memory for the next trace.
#[derive(Default)]
pub(crate) struct Beside {
    /// Parent, start and end, ascending.
    calls: Vec<(u32, u64, u64)>,
}

impl Beside {
    pub fn list<'s>(&mut self, calls: impl Iterator<Item = &'s Span>) {
        self.calls.clear();
        self.calls
            .extend(calls.filter_map(|call| match call.parent {
                Parent::At(parent) => Some((parent, call.start, call.end())),
                Parent::Root | Parent::Missing => None,
            }));
        self.calls.sort_unstable();
    }

    /// The time of a span in which calls of its parent run that lie mostly within it.
    pub fn time(&self, parent: u32, span: &Span) -> u64 {
        let earliest = (parent, span.start.saturating_sub(span.duration), 0);
        let calls = &self.calls[self.calls.partition_point(|call| *call < earliest)..];
        let near = calls.iter().take(CALLS_BESIDE);
        let (mut time, mut until) = (0, 0);
        for &(_, start, stop) in near.take_while(|call| call.0 == parent && call.1 < span.end()) {
            let (from, to) = (start.max(span.start), stop.min(span.end()));
            if to.saturating_sub(from) >= (stop - start) / 2 {
                time += to.saturating_sub(from.max(until));
                until = until.max(to);
            }
        }
        time
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_count_once_and_only_if_they_are_mostly_within_the_span() {
        let span = |(parent, start, duration): (u32, u64, u64)| Span {
            parent: Parent::At(parent),
            start,
            duration,
            ..Span::default()
        };
        let time = |calls: &[(u32, u64, u64)]| {
            let mut beside = Beside::default();
            beside.list(calls.iter().copied().map(span).collect::<Vec<_>>().iter());
            beside.time(1, &span((1, 100, 100)))
        };
        assert_eq!(time(&[(1, 95, 110)]), 100);
        assert_eq!(time(&[(1, 180, 30), (1, 110, 20), (1, 120, 20)]), 50);
        assert_eq!(time(&[(1, 0, 1000), (1, 190, 50), (1, 50, 50)]), 0);
        assert_eq!(time(&[(0, 100, 100), (2, 100, 100)]), 0);
    }
}
