//! A finished skeleton, and its rows.

use crate::key::{SpanKey, SpanRef};
use crate::summary::Summary;
use crate::texts::Texts;

/// The number of a span in one skeleton, in the order of keys. Placeholders follow the spans, in the order of IDs.
pub type Node = u32;

/// The parent of roots, of placeholders, and of the first span of each cycle.
pub(crate) const TOP: Node = Node::MAX;

/// OTLP's status code.
const ERROR: u8 = 2;

/// The fields of the key are repeated here, since a `SpanKey` has padding.
#[derive(Clone, Copy)]
pub(crate) struct Span {
    pub start: u64,
    pub id: u64,
    pub rest: u64,
    pub parent_id: u64,
    pub name: u32,
    pub service: u32,
    /// 0: none. Otherwise its position among the usages, plus 1.
    pub usage: u32,
    pub place: u16,
    pub kind: u8,
    /// The status code is in the two lowest bits. Of duplicates, the one with the lowest rank stays.
    pub rank_and_status: u8,
}

const _: () = assert!(size_of::<Span>() == 48);

impl Span {
    #[inline]
    pub fn key(&self) -> SpanKey {
        SpanKey {
            start: self.start,
            id: self.id,
            kind: self.kind,
            rest: self.rest,
        }
    }

    #[inline]
    pub fn duration(&self) -> u64 {
        self.key().duration()
    }

    #[inline]
    pub fn status(&self) -> u8 {
        self.rank_and_status & 3
    }

    #[inline]
    pub fn is_error(&self) -> bool {
        self.status() == ERROR
    }
}

#[derive(Clone, Copy)]
pub(crate) struct StoredUsage {
    pub model: u32,
    /// Input and output.
    pub tokens: [u64; 2],
}

/// The first start and the last end of some spans, in Unix nanoseconds. Spans without a start do not count; with no others, both are 0.
#[derive(Clone, Copy, Default)]
pub(crate) struct Extent {
    pub start: u64,
    pub end: u64,
}

impl Extent {
    pub fn add(&mut self, span: &Span) {
        if span.start != 0 {
            if self.start == 0 || span.start < self.start {
                self.start = span.start;
            }
            self.end = self.end.max(span.start.saturating_add(span.duration()));
        }
    }
}

/// A node's place in the tree.
#[derive(Clone, Copy, Default)]
pub(crate) struct Counts {
    pub children: u32,
    pub descendants: u32,
    pub failed_descendants: u32,
    pub depth: u32,
}

/// What an LLM span reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage<'s> {
    pub model: &'s str,
    pub input_tokens: u64,
    pub output_tokens: u64,
}

/// A span, or a placeholder, which has an ID, the times of its children, and counts.
#[derive(Clone, Debug, Default)]
pub struct Row<'s> {
    /// None: a placeholder.
    pub key: Option<SpanKey>,
    pub id: u64,
    /// 0: none.
    pub parent_id: u64,
    pub service: &'s str,
    pub name: &'s str,
    /// OTLP's numbers.
    pub kind: u8,
    pub status: u8,
    pub start: u64,
    pub duration: u64,
    pub self_time: u64,
    pub children: u32,
    pub descendants: u32,
    pub failed_descendants: u32,
    /// The number of its ancestors.
    pub depth: u32,
    /// Its parents lead back to it, so it is listed at the top.
    pub is_cycle: bool,
    pub usage: Option<Usage<'s>>,
    /// The token of the group that it would be folded into.
    pub group: u64,
    /// That of its `Origin`.
    pub place: u16,
}

/// The spans of a trace, each once, as a tree.
pub struct Skeleton {
    pub(crate) spans: Vec<Span>,
    /// The placeholders' IDs, with the times of their children.
    pub(crate) missing: Vec<(u64, Extent)>,
    /// By node.
    pub(crate) parents: Vec<Node>,
    pub(crate) counts: Vec<Counts>,
    /// By span.
    pub(crate) self_times: Vec<u64>,
    /// Ascending.
    pub(crate) cycles: Vec<Node>,
    pub(crate) usages: Vec<StoredUsage>,
    pub(crate) texts: Texts,
    pub(crate) summary: Summary,
}

impl Skeleton {
    pub fn span_count(&self) -> usize {
        self.spans.len()
    }

    pub fn summary(&self) -> &Summary {
        &self.summary
    }

    /// None at the top.
    pub fn parent(&self, node: Node) -> Option<Node> {
        Some(self.parents[node as usize]).filter(|parent| *parent != TOP)
    }

    pub fn reference(&self, node: Node) -> SpanRef {
        match self.spans.get(node as usize) {
            Some(span) => SpanRef::Key(span.key()),
            None => SpanRef::Id(self.id(node)),
        }
    }

    pub fn row(&self, node: Node) -> Row<'_> {
        let counts = self.counts[node as usize];
        let row = Row {
            id: self.id(node),
            children: counts.children,
            descendants: counts.descendants,
            failed_descendants: counts.failed_descendants,
            depth: counts.depth,
            ..Row::default()
        };
        let Some(span) = self.spans.get(node as usize) else {
            let (_, Extent { start, end }) = self.missing[node as usize - self.spans.len()];
            return Row {
                start,
                duration: end - start,
                ..row
            };
        };
        Row {
            key: Some(span.key()),
            parent_id: span.parent_id,
            service: self.texts.get(span.service),
            name: self.texts.get(span.name),
            kind: span.kind,
            status: span.status(),
            start: span.start,
            duration: span.duration(),
            self_time: self.self_times[node as usize],
            is_cycle: self.cycles.binary_search(&node).is_ok(),
            usage: usage(span, &self.usages).map(|usage| Usage {
                model: self.texts.get(usage.model),
                input_tokens: usage.tokens[0],
                output_tokens: usage.tokens[1],
            }),
            group: self.group_of(span),
            place: span.place,
            ..row
        }
    }

    /// Without the summary, which is small.
    pub fn memory_bytes(&self) -> usize {
        fn bytes<T>(all: &[T]) -> usize {
            size_of_val(all)
        }
        let of_nodes = bytes(&self.parents) + bytes(&self.counts) + bytes(&self.missing);
        let of_spans = bytes(&self.spans) + bytes(&self.self_times) + bytes(&self.cycles);
        of_nodes + of_spans + bytes(&self.usages) + self.texts.memory_bytes()
    }

    #[inline]
    pub(crate) fn id(&self, node: Node) -> u64 {
        match self.spans.get(node as usize) {
            Some(span) => span.id,
            None => self.missing[node as usize - self.spans.len()].0,
        }
    }

    /// The same in every process, so that cursors can hold it.
    #[inline]
    pub(crate) fn group_of(&self, span: &Span) -> u64 {
        self.texts.stable_hash(span.service).rotate_left(23) ^ self.texts.stable_hash(span.name)
    }
}

pub(crate) fn usage(span: &Span, usages: &[StoredUsage]) -> Option<StoredUsage> {
    usages.get(span.usage.checked_sub(1)? as usize).copied()
}
