//! Joins spans with their parents, in whichever batches and order they come: a cache of the spans of the last seconds.
//!
//! It loses pairs that come far apart. That is enough to know which edges are frequent.

use crate::limits::{EDGE_SETS, INTERVAL};

const WAYS: usize = 8;

/// The cache has room for the spans of this many seconds.
const SECONDS: usize = 15;

/// The lowest bit of a tag: the entry is a child that waits for this span, not the span.
const CHILD: u32 = 1;

/// One cache line, newest first. A tag of 0 is a free place.
#[derive(Clone, Copy, Default)]
#[repr(align(64))]
struct Set {
    tags: [u32; WAYS],
    operations: [u32; WAYS],
}

impl Set {
    #[inline]
    fn push(&mut self, tag: u32, operation: u32) {
        let shift = |new, [a, b, c, d, e, f, g, _]: [u32; WAYS]| [new, a, b, c, d, e, f, g];
        (self.tags, self.operations) = (shift(tag, self.tags), shift(operation, self.operations));
    }

    /// A bit for each way with this tag.
    #[inline]
    fn find(&self, tag: u32) -> u32 {
        (0..WAYS).fold(0, |found, way| {
            found | u32::from(self.tags[way] == tag) << way
        })
    }
}

#[derive(Default)]
pub(crate) struct Edges {
    sets: Vec<Set>,
    /// Since the start of this interval.
    spans: usize,
    interval: u64,
}

impl Edges {
    pub fn bytes(&self) -> usize {
        self.sets.len() * size_of::<Set>()
    }

    /// Before each batch. The cache follows the traffic in steps, since resizing empties it.
    pub fn prepare(&mut self, spans: usize, now: u64) {
        let is_new_interval =
            std::mem::replace(&mut self.interval, now / INTERVAL) != now / INTERVAL;
        let needed = |spans: usize| {
            let sets = spans * SECONDS / INTERVAL as usize / (WAYS / 2);
            sets.next_power_of_two()
                .clamp(*EDGE_SETS.start(), *EDGE_SETS.end())
        };
        let needed = needed(self.spans + spans);
        if needed > self.sets.len() || is_new_interval && needed * 8 <= self.sets.len() {
            self.sets = vec![Set::default(); needed];
        }
        self.spans = spans + if is_new_interval { 0 } else { self.spans };
    }

    #[inline]
    fn locate(&mut self, trace: u64, span: [u8; 8]) -> (&mut Set, u32) {
        let hash = vivace_sampling::operations::mix(trace, u64::from_le_bytes(span));
        let at = hash as usize & (self.sets.len() - 1);
        (&mut self.sets[at], (hash >> 32) as u32 & !CHILD | 2)
    }

    /// Calls `edge` with the operations of a parent and a child, for each pair that this span completes.
    #[inline]
    pub fn add(
        &mut self,
        trace: u64,
        (id, parent): ([u8; 8], [u8; 8]),
        operation: u32,
        mut edge: impl FnMut(u32, u32),
    ) {
        if parent != [0; 8] {
            let (set, tag) = self.locate(trace, parent);
            match set.find(tag) {
                0 => set.push(tag | CHILD, operation),
                ways => edge(set.operations[ways.trailing_zeros() as usize], operation),
            }
        }
        let (set, tag) = self.locate(trace, id);
        let mut children = set.find(tag | CHILD);
        while children != 0 {
            let way = children.trailing_zeros() as usize;
            edge(operation, set.operations[way]);
            (set.tags[way], children) = (0, children & (children - 1));
        }
        set.push(tag, operation);
    }
}
