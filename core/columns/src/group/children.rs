//! What is computed from parent IDs: columns of the tree, and numbers of children for blocks that don't have them (block-format.md §3.6).

use vivace_block::nested::{Child, NestedSets};

use super::source::{LeafData, Source};
use super::strings::span_id;
use crate::cells::{known_kind, lasting};
use crate::shape::Shape;
use crate::tree::{CELLS_PER_TREE_SPAN, TreeColumn, TreeSpan};

/// Span ids, ids of parents, kinds and times of the spans of some traces.
pub(super) struct Tree {
    pub ids: LeafData,
    pub parents: LeafData,
    pub kinds: LeafData,
    pub starts: LeafData,
    pub durations: LeafData,
}

/// Nodes are told apart by the first eight bytes of an id, shorter ones filled up on the right.
fn key(id: &[u8]) -> u64 {
    let mut key = [0; 8];
    for (place, &byte) in key.iter_mut().zip(id) {
        *place = byte;
    }
    u64::from_be_bytes(key)
}

impl Tree {
    /// The first span of `traces`, which `ids` and the others begin with, and the number of spans. None: they don't have as many.
    fn spans(&self, shape: &Shape, traces: &std::ops::Range<u32>) -> Option<(usize, usize)> {
        let first = shape.spans_of(traces.start).start as usize;
        let last = shape.trace_starts.get(traces.end as usize).copied()? as usize;
        let count = last.checked_sub(first)?;
        let all = [
            &self.ids,
            &self.parents,
            &self.kinds,
            &self.starts,
            &self.durations,
        ];
        (all.iter().all(|data| data.page.values.len() == count)).then_some((first, count))
    }

    /// The bits of a column for each span of `traces`. None: see `spans`.
    pub async fn bits(
        &self,
        column: TreeColumn,
        shape: &Shape,
        traces: std::ops::Range<u32>,
        source: &mut Source<'_>,
    ) -> Option<Vec<u64>> {
        let (first, count) = self.spans(shape, &traces)?;
        let (mut all, mut tree) = (Vec::with_capacity(count), crate::Tree::default());
        let int = |data: &LeafData, index: usize| data.page.values.int(index).unwrap_or(0);
        for trace in traces {
            let spans = shape.spans_of(trace);
            let indexes = spans.start as usize - first..spans.end as usize - first;
            tree.build(indexes.map(|index| TreeSpan {
                id: span_id(self.ids.bytes(index)),
                parent_id: span_id(self.parents.bytes(index)),
                start: int(&self.starts, index).cast_unsigned(),
                duration: lasting(int(&self.durations, index).cast_unsigned()),
                kind: known_kind(int(&self.kinds, index) as i32),
            }));
            all.extend_from_slice(tree.bits(column, |place| spans.start + place));
            source.worked(spans.len() * CELLS_PER_TREE_SPAN).await;
        }
        Some(all)
    }

    /// The same for the numbers of children.
    pub async fn child_counts(
        &self,
        shape: &Shape,
        traces: std::ops::Range<u32>,
        source: &mut Source<'_>,
    ) -> Option<Vec<u64>> {
        let (first, count) = self.spans(shape, &traces)?;
        let mut counts = Vec::with_capacity(count);
        let mut sets = NestedSets::default();
        let mut by_id = Vec::new();
        for trace in traces {
            let spans = shape.spans_of(trace);
            let start = spans.start as usize - first;
            by_id.clear();
            by_id.extend(
                (0..spans.len() as u32)
                    .map(|place| (key(self.ids.bytes(start + place as usize)), place)),
            );
            by_id.sort_unstable();
            let child = |place: u32| {
                let index = start + place as usize;
                Child {
                    parent_id: key(self.parents.bytes(index)),
                    kind: self.kinds.page.values.int(index).unwrap_or(0) as i32,
                }
            };
            let times = |place: u32| {
                let of = |data: &LeafData| {
                    let value = data.page.values.int(start + place as usize);
                    value.unwrap_or(0).cast_unsigned()
                };
                (of(&self.starts), lasting(of(&self.durations)))
            };
            let nodes = sets.compute(&by_id, child, times);
            counts.extend(
                nodes
                    .iter()
                    .map(|node| i64::from(node.children).cast_unsigned()),
            );
            source.worked(spans.len() * 8).await;
        }
        Some(counts)
    }
}
