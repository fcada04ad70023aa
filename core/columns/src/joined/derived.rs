//! What follows from all spans of a trace, as the block writer would have it.

use vivace_block::nested::{Child, Nested, NestedSets};

use super::{Contents, Span};
use crate::batch::traces::TraceFacts;
use crate::cells::{CellKind, Cells, elements_of};

/// Up to so many spans are compared with each other, rather than sorted.
const FEW: usize = 32;

/// Brings the spans of a trace in the order of their starts. Those that count stand first; gives their number.
pub(super) fn arrange(spans: &mut [Span], contents: &Contents) -> usize {
    let mut count = spans.len();
    let is_new = |at: usize| spans[..at].iter().all(|other| other.id != spans[at].id);
    if count > FEW || !(1..count).all(is_new) {
        let identity =
            |span: &Span| span.identity(|| contents.get(&span.number).copied().unwrap_or(0));
        spans.sort_unstable_by_key(|span| span.id);
        for same in spans.chunk_by_mut(|a, b| a.id == b.id) {
            same.sort_unstable_by_key(|span| (identity(span), span.place, span.number));
        }
        count = 1;
        for at in 1..spans.len() {
            let (span, last) = (&spans[at], &spans[count - 1]);
            if span.id != last.id || identity(span) != identity(last) {
                spans[count] = *span;
                count += 1;
            }
        }
    }
    spans[..count].sort_unstable_by_key(|span| (span.start, span.place, span.number));
    count
}

/// Without names.
pub(super) fn times(spans: &[Span]) -> TraceFacts {
    let ends = spans
        .iter()
        .map(|span| span.start.saturating_add(span.duration));
    TraceFacts {
        start: spans
            .iter()
            .map(|span| span.start)
            .find(|start| *start != 0)
            .unwrap_or(0),
        end: ends.max().unwrap_or(0),
        ..TraceFacts::default()
    }
}

/// The span that names a trace.
pub(super) fn root(spans: &[Span]) -> Option<u32> {
    let mut ids: Vec<(u64, u8)> = Vec::new();
    // Some clients name a span that has no parent as its own.
    let mut is_alone = |id: u64| {
        if ids.is_empty() {
            ids.extend(spans.iter().map(|span| (span.id, span.kind)));
            ids.sort_unstable();
            ids.dedup();
        }
        let second = ids.get(ids.partition_point(|other| other.0 < id) + 1);
        second.is_none_or(|other| other.0 != id)
    };
    let roots = (0..).zip(spans).filter(|(_, span)| {
        !span.is_linked_child && (span.parent == 0 || span.parent == span.id && is_alone(span.id))
    });
    roots
        .min_by_key(|(_, span)| span.identity(|| 0).root_order())
        .map(|(at, _)| at)
}

/// The texts of an owner's value.
pub(super) fn texts(cells: &Cells, owner: u32) -> impl Iterator<Item = &[u8]> {
    let (kind, bits) = cells.get(owner);
    let several = if kind == CellKind::Several {
        cells.array(bits)
    } else {
        &[]
    };
    let all = elements_of(kind, several).chain([(kind, bits)]);
    all.filter(|(kind, _)| *kind == CellKind::String)
        .map(|(_, bits)| cells.strings.get(bits))
}

/// Numbers one tree after the other.
#[derive(Default)]
pub(super) struct Trees {
    sets: NestedSets,
    /// Spans by `Identity::order`.
    order: Vec<usize>,
    by_id: Vec<(u64, u32)>,
}

impl Trees {
    pub fn number(&mut self, spans: &[Span], out: &mut [Nested]) {
        let Self { sets, order, by_id } = self;
        order.clear();
        order.extend(0..spans.len());
        order.sort_unstable_by_key(|&at| (spans[at].identity(|| 0).order(), at));
        by_id.clear();
        by_id.extend(order.iter().map(|&at| spans[at].id).zip(0..));
        by_id.sort_unstable();
        let child = |place: u32| {
            let span = &spans[order[place as usize]];
            Child {
                parent_id: span.parent,
                kind: span.kind.into(),
            }
        };
        let times = |place: u32| {
            let span = &spans[order[place as usize]];
            (span.start, span.duration)
        };
        for (&at, node) in order.iter().zip(sets.compute(by_id, child, times)) {
            out[at] = *node;
        }
    }
}
