//! From collected spans to a tree in which each is reachable from the top exactly once.

use vivace_columns::{NO_PARENT, Tree, TreeSpan};

use crate::builder::SkeletonBuilder;
use crate::skeleton::{Counts, Extent, Node, Skeleton, Span, TOP, usage};
use crate::summary::{Summary, critical_path};

/// In the place of a node's number of uncounted children, once it is counted itself.
const COUNTED: u32 = u32::MAX;

impl SkeletonBuilder {
    /// Sorts all spans, and does not yield.
    pub fn finish(self) -> Skeleton {
        let (mut spans, usages, texts) = (self.spans, self.usages, self.texts.texts);
        let contents = |span: &Span| {
            let usage = usage(span, &usages).map(|usage| (texts.get(usage.model), usage.tokens));
            let names = (texts.get(span.name), texts.get(span.service));
            (
                span.rank_and_status,
                span.parent_id,
                names,
                usage,
                span.place,
            )
        };
        spans.sort_unstable_by(|a, b| {
            (a.key().cmp(&b.key())).then_with(|| contents(a).cmp(&contents(b)))
        });
        spans.dedup_by_key(|span| span.key());
        spans.shrink_to_fit();

        let mut tree = Tree::default();
        tree.build(spans.iter().map(|span| TreeSpan {
            id: span.id,
            parent_id: span.parent_id,
            start: span.start,
            duration: span.duration(),
            kind: span.kind.into(),
        }));
        let summary = critical_path(tree.critical_times());
        let self_times = tree.self_times().to_vec();
        let parents = tree.parents().to_vec();
        let is_orphan = |node: &Node| parents[*node as usize] == NO_PARENT && !tree.is_root(*node);
        let orphans: Vec<Node> = (0..spans.len() as Node).filter(is_orphan).collect();
        drop(tree);

        let mut skeleton = Skeleton {
            spans,
            missing: Vec::new(),
            parents,
            counts: Vec::new(),
            self_times,
            cycles: Vec::new(),
            usages,
            texts,
            summary: Summary::default(),
        };
        skeleton.add_placeholders(orphans);
        let bottom_up = skeleton.count();
        skeleton.summary = skeleton.summarize(summary, &bottom_up);
        skeleton
    }
}

impl Skeleton {
    fn add_placeholders(&mut self, mut orphans: Vec<Node>) {
        let spans = &self.spans;
        let parent_id = |node: &Node| spans[*node as usize].parent_id;
        orphans.sort_unstable_by_key(parent_id);
        for siblings in orphans.chunk_by(|a, b| parent_id(a) == parent_id(b)) {
            let mut extent = Extent::default();
            for &node in siblings {
                self.parents[node as usize] = (spans.len() + self.missing.len()) as Node;
                extent.add(&spans[node as usize]);
            }
            self.missing.push((parent_id(&siblings[0]), extent));
        }
        self.missing.shrink_to_fit();
        self.parents.reserve_exact(self.missing.len());
        self.parents.resize(spans.len() + self.missing.len(), TOP);
    }

    /// Fills `counts`, and cuts cycles. Returns all nodes, each before its parent.
    fn count(&mut self) -> Vec<Node> {
        let nodes = self.parents.len();
        self.counts = vec![Counts::default(); nodes];
        for &parent in self.parents.iter().filter(|parent| **parent != TOP) {
            self.counts[parent as usize].children += 1;
        }
        let mut uncounted: Vec<u32> = self.counts.iter().map(|counts| counts.children).collect();
        let mut order = Vec::with_capacity(nodes);
        for node in 0..nodes as Node {
            self.climb(node, &mut uncounted, &mut order);
        }
        // Only the members of cycles are left, each waiting for one child.
        for node in 0..nodes {
            if uncounted[node] != COUNTED {
                let parent = std::mem::replace(&mut self.parents[node], TOP);
                self.cycles.push(node as Node);
                self.counts[parent as usize].children -= 1;
                uncounted[parent as usize] -= 1;
                self.climb(parent, &mut uncounted, &mut order);
            }
        }
        for &node in order.iter().rev() {
            if let Some(parent) = self.parent(node) {
                self.counts[node as usize].depth = self.counts[parent as usize].depth + 1;
            }
        }
        order
    }

    /// Adds a node to its parent's counts if all of its children are counted, and so on upwards.
    fn climb(&mut self, mut node: Node, uncounted: &mut [u32], order: &mut Vec<Node>) {
        while uncounted[node as usize] == 0 {
            uncounted[node as usize] = COUNTED;
            order.push(node);
            let Some(parent) = self.parent(node) else {
                return;
            };
            let own = self.counts[node as usize];
            let is_error = self.spans[node as usize].is_error();
            let counts = &mut self.counts[parent as usize];
            counts.descendants += own.descendants + 1;
            counts.failed_descendants += own.failed_descendants + u32::from(is_error);
            uncounted[parent as usize] -= 1;
            node = parent;
        }
    }
}
