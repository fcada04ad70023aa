//! Spans that came before.

use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use vivace_model::{Identity, TraceId};

use super::hashes::Hashes;
use crate::limits::MAX_REMEMBERED_SPANS;

/// Independent parts. Each grows and is cleared alone, so that neither holds a shard up for long.
const PARTS: usize = 64;

/// Remembers spans for at least one period after their arrival, and at most two.
pub(crate) struct Once {
    state: RandomState,
    period_ms: i64,
    /// Number of the newest period.
    period: i64,
    /// By the first bits of the hash.
    parts: Vec<Part>,
}

/// Hashes of spans: two spans in 2^64 are taken for one.
#[derive(Default)]
struct Part {
    /// The period that `newest` is of.
    period: i64,
    newest: Hashes,
    before: Hashes,
}

/// A span as `Once` knows it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpanHash(u64);

impl SpanHash {
    fn part(self) -> usize {
        (self.0 >> (u64::BITS - PARTS.ilog2())) as usize
    }
}

impl Once {
    pub fn new(period_ms: i64) -> Self {
        Self {
            state: RandomState::default(),
            period_ms: period_ms.max(1),
            period: i64::MIN,
            parts: (0..PARTS).map(|_| Part::default()).collect(),
        }
    }

    /// Goes on to the period of an arrival; an earlier one than before changes nothing.
    pub fn begin(&mut self, at_ms: i64) {
        self.period = self.period.max(at_ms.div_euclid(self.period_ms));
    }

    /// The hash of a span, and a hint that it will be asked for.
    #[inline]
    pub fn hash(&self, trace: TraceId, span: Identity) -> SpanHash {
        let trace = u128::from_ne_bytes(trace.0);
        let hash = SpanHash(self.state.hash_one((trace, span)).max(1));
        let part = &self.parts[hash.part()];
        part.newest.prefetch(hash.0);
        part.before.prefetch(hash.0);
        hash
    }

    /// Whether the span is there for the first time.
    #[inline]
    pub fn is_first(&mut self, hash: SpanHash) -> bool {
        let part = &mut self.parts[hash.part()];
        if part.period != self.period {
            part.turn();
            if part.period.saturating_add(1) != self.period {
                part.before.clear(0);
            }
            part.period = self.period;
        } else if part.newest.len() >= MAX_REMEMBERED_SPANS / 2 / PARTS {
            part.turn();
        }
        !part.before.contains(hash.0) && part.newest.insert(hash.0)
    }

    pub fn heap_bytes(&self) -> usize {
        let parts = self.parts.iter();
        let parts = parts.map(|part| part.newest.heap_bytes() + part.before.heap_bytes());
        parts.sum()
    }
}

impl Part {
    /// Begins a new table in the memory of the oldest.
    fn turn(&mut self) {
        std::mem::swap(&mut self.newest, &mut self.before);
        self.newest.clear(self.before.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_known_for_a_period() {
        let mut once = Once::new(100);
        let mut first = |at_ms, span: u8, kind| {
            once.begin(at_ms);
            let hash = once.hash(
                TraceId([1; 16]),
                Identity::new(span.into(), kind, (1, 1), || 0),
            );
            once.is_first(hash)
        };
        assert!(first(1050, 1, 1));
        assert!(!first(1150, 1, 1));
        assert!(first(1150, 1, 2));
        assert!(first(1150, 2, 1));
        assert!(!first(1010, 2, 1));
        assert!(first(5000, 1, 1));
    }
    #[test]
    fn many_spans_are_known_as_in_a_plain_set() {
        let mut once = Once::new(1000);
        let mut plain = std::collections::HashSet::new();
        for round in 0..60_000_u64 {
            // Every third one is a copy of an earlier one.
            let id = if round % 3 == 0 { round / 7 } else { round };
            once.begin(500 + round as i64 / 40);
            let hash = once.hash(TraceId([2; 16]), Identity::new(id, 0, (1, 1), || 0));
            assert_eq!(once.is_first(hash), plain.insert(id), "{round}");
        }
        // 11 to 21 bytes each, some of them in the table before.
        assert!(once.heap_bytes() < 60_000 * 22, "{}", once.heap_bytes());
    }
}
