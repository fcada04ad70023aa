//! Pages of children and of spans, and groups of repeated siblings.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::ops::Range;

use foldhash::fast::RandomState;
use vivace_boxed::boxed;
use vivace_pause::Pause;

use crate::key::SpanRef;
use crate::limits::{GROUPS, SPANS_PER_PAUSE};
use crate::skeleton::{Extent, Node, Skeleton, Span, TOP};

/// What a list has. Nodes are ascending, and as parents no nodes stand for the top.
#[derive(Clone, Copy, Debug)]
pub enum Listed<'l> {
    /// Children. Those of the folded groups are counted, and are on no page.
    Children {
        parents: &'l [Node],
        folded: &'l [u64],
    },
    /// The children that are in one group.
    Members {
        parents: &'l [Node],
        group: u64,
    },
    /// Those of the nodes that are spans.
    Spans(&'l [Node]),
    All,
    Errors,
    Llm,
}

#[derive(Debug, Default)]
pub struct Page {
    /// One more than the limit, if the list goes on.
    pub nodes: Vec<Node>,
    /// The entries of the whole list.
    pub total: usize,
}

/// Siblings with the same service and name.
#[derive(Clone, Debug, Default)]
pub struct Group {
    pub token: u64,
    pub first: Node,
    pub spans: u32,
    pub errors: u32,
    pub descendants: u32,
    pub failed_descendants: u32,
    /// The first start and the last end.
    pub start: u64,
    pub end: u64,
    /// Their sum, the lowest and the highest.
    pub duration: u64,
    pub min_duration: u64,
    pub max_duration: u64,
}

impl Skeleton {
    /// The nodes that some references name, ascending; and the references that name none. Placeholders count only as `parents`.
    #[boxed]
    pub async fn resolve(
        &self,
        references: &[SpanRef],
        parents: bool,
        pause: Pause,
    ) -> (Vec<Node>, Vec<SpanRef>) {
        let (mut nodes, mut unknown, mut ids) = (Vec::new(), Vec::new(), Vec::new());
        for &reference in references {
            match reference {
                SpanRef::Id(id) => ids.push((id, false)),
                SpanRef::Key(key) => match self.spans.binary_search_by_key(&key, Span::key) {
                    Ok(node) => nodes.push(node as Node),
                    Err(_) => unknown.push(reference),
                },
            }
        }
        ids.sort_unstable();
        ids.dedup();
        let searched = match (ids.is_empty(), parents) {
            (true, _) => 0,
            (false, true) => self.parents.len(),
            (false, false) => self.spans.len(),
        };
        for part in parts(searched) {
            for node in part {
                if let Ok(at) = ids.binary_search_by_key(&self.id(node), |(id, _)| *id) {
                    ids[at].1 = true;
                    nodes.push(node);
                }
            }
            pause().await;
        }
        let absent = ids.into_iter().filter(|(_, is_found)| !is_found);
        unknown.extend(absent.map(|(id, _)| SpanRef::Id(id)));
        nodes.sort_unstable();
        nodes.dedup();
        (nodes, unknown)
    }

    /// The entries of a list from a position on, which need not be that of a span any more.
    #[boxed]
    pub async fn page(
        &self,
        listed: Listed<'_>,
        from: Option<SpanRef>,
        limit: usize,
        pause: Pause,
    ) -> Page {
        let first = match from {
            None => 0,
            Some(SpanRef::Key(key)) => self.spans.partition_point(|span| span.key() < key),
            Some(SpanRef::Id(id)) => {
                self.spans.len() + self.missing.partition_point(|(other, _)| *other < id)
            }
        };
        let mut page = Page::default();
        for part in parts(self.parents.len()) {
            for node in part.filter(|node| self.is_listed(*node, listed)) {
                page.total += 1;
                let is_folded = || match (listed, self.spans.get(node as usize)) {
                    (Listed::Children { folded, .. }, Some(span)) => {
                        folded.contains(&self.group_of(span))
                    }
                    _ => false,
                };
                if node as usize >= first && page.nodes.len() <= limit && !is_folded() {
                    page.nodes.push(node);
                }
            }
            pause().await;
        }
        page
    }

    /// The largest groups with at least so many of the children of some parents, the largest first.
    #[boxed]
    pub async fn groups(&self, parents: &[Node], least: u32, pause: Pause) -> Vec<Group> {
        let children = |part: Range<Node>| {
            let nodes = part.filter(move |node| self.is_child(*node, parents));
            nodes.map(move |node| (node, &self.spans[node as usize]))
        };
        let mut sizes: HashMap<u64, u32, RandomState> = HashMap::default();
        for part in parts(self.spans.len()) {
            for (_, span) in children(part) {
                *sizes.entry(self.group_of(span)).or_default() += 1;
            }
            pause().await;
        }
        let large = sizes.into_iter().filter(|(_, size)| *size >= least);
        let mut large: Vec<_> = large.map(|(token, size)| (Reverse(size), token)).collect();
        if large.len() > GROUPS {
            large.select_nth_unstable(GROUPS);
            large.truncate(GROUPS);
        }
        large.sort_unstable();
        let mut groups = vec![Group::default(); large.len()];
        for part in parts(if large.is_empty() {
            0
        } else {
            self.spans.len()
        }) {
            for (node, span) in children(part) {
                let token = self.group_of(span);
                if let Some(at) = large.iter().position(|(_, one)| *one == token) {
                    self.add_member(&mut groups[at], node, span);
                }
            }
            pause().await;
        }
        groups
    }

    fn add_member(&self, group: &mut Group, node: Node, span: &Span) {
        let (duration, counts) = (span.duration(), self.counts[node as usize]);
        if group.spans == 0 {
            (group.token, group.first, group.min_duration) = (self.group_of(span), node, duration);
        }
        group.spans += 1;
        group.errors += u32::from(span.is_error());
        // Parents with one ID may be below each other, and then descendants count several times.
        group.descendants = group.descendants.saturating_add(counts.descendants);
        group.failed_descendants =
            (group.failed_descendants).saturating_add(counts.failed_descendants);
        let (start, end) = (group.start, group.end);
        let mut extent = Extent { start, end };
        extent.add(span);
        (group.start, group.end) = (extent.start, extent.end);
        group.duration = group.duration.saturating_add(duration);
        group.min_duration = group.min_duration.min(duration);
        group.max_duration = group.max_duration.max(duration);
    }

    #[inline]
    fn is_child(&self, node: Node, parents: &[Node]) -> bool {
        let parent = self.parents[node as usize];
        match parents {
            [] => parent == TOP,
            [one] => parent == *one,
            several => several.binary_search(&parent).is_ok(),
        }
    }

    #[inline]
    fn is_listed(&self, node: Node, listed: Listed<'_>) -> bool {
        match (listed, self.spans.get(node as usize)) {
            (Listed::Children { parents, .. }, _) => self.is_child(node, parents),
            (_, None) => false,
            (Listed::Members { parents, group }, Some(span)) => {
                self.is_child(node, parents) && self.group_of(span) == group
            }
            (Listed::Spans(nodes), _) => nodes.binary_search(&node).is_ok(),
            (Listed::All, _) => true,
            (Listed::Errors, Some(span)) => span.is_error(),
            (Listed::Llm, Some(span)) => span.usage != 0,
        }
    }
}

/// The first so many nodes, in the parts between two pauses.
fn parts(nodes: usize) -> impl Iterator<Item = Range<Node>> {
    let starts = (0..nodes).step_by(SPANS_PER_PAUSE);
    starts.map(move |start| start as Node..nodes.min(start + SPANS_PER_PAUSE) as Node)
}
