//! Finds the groups of spans that are summarized: one pass from the leaves up, and one back down.
//!
//! Spans have the same *shape* if they look alike and their children have the same set of shapes. Siblings of one shape form a group.
//! When a group is summarized, the children of its members become siblings, so the result is a tree again. Spans in a cycle, spans that
//! share their ID, and the ancestors of both have no shape and stay as they are.

use std::collections::{BTreeMap, HashMap};

use crate::by_id::Stub;
use crate::params::Pruning;
use crate::spans::Breath;

/// Spans, by their position in the trace, that become one.
pub struct Group {
    pub members: Vec<usize>,
    /// The member that starts first. It becomes the summary span.
    pub first: usize,
    /// The parent of the summary span; 0: none.
    pub parent: u64,
}

#[derive(PartialEq, Eq, Hash)]
struct Shape {
    look: u64,
    /// Numbers of shapes, ascending.
    children: Vec<usize>,
}

#[derive(Clone, Default)]
struct Node {
    parent: Option<usize>,
    is_ambiguous: bool,
    /// Children that have no shape yet.
    waiting: usize,
    /// Levels below the span.
    height: usize,
    shape: usize,
    /// Below the span, each shape of leaves occurs at least so often. 1 for a leaf.
    leaves: usize,
    /// `leaves` of the children, summed by shape.
    below: BTreeMap<usize, usize>,
}

pub async fn find(spans: &[Stub], pruning: &Pruning) -> Vec<Group> {
    let mut nodes = link(spans).await;
    let levels = shapes(spans, &mut nodes, pruning).await;
    let mut breath = Breath::default();
    let mut groups = Vec::new();
    // The span that stands for each one.
    let mut standing: Vec<usize> = (0..spans.len()).collect();
    for (height, level) in levels.iter().enumerate().rev() {
        let mut siblings: HashMap<(u64, usize), Vec<usize>> = HashMap::new();
        for &at in level {
            let parent = match nodes[at].parent {
                Some(parent) => spans[standing[parent]].id,
                None => spans[at].parent,
            };
            // Roots with children stay.
            if height == 0 || parent != 0 {
                let key = (parent, nodes[at].shape);
                siblings.entry(key).or_default().push(at);
            }
            breath.step().await;
        }
        for ((parent, _), members) in siblings {
            let leaves: usize = members.iter().map(|&at| nodes[at].leaves).sum();
            let start = |at: &usize| (spans[*at].start, *at);
            if members.len() > 1
                && leaves >= pruning.min_spans
                && let Some(first) = members.iter().copied().min_by_key(start)
            {
                members.iter().for_each(|&at| standing[at] = first);
                groups.push(Group {
                    members,
                    first,
                    parent,
                });
            }
            breath.step().await;
        }
    }
    groups
}

/// Finds the parents, and counts the children.
async fn link(spans: &[Stub]) -> Vec<Node> {
    let mut breath = Breath::default();
    let mut nodes = vec![Node::default(); spans.len()];
    let mut by_id: HashMap<u64, usize> = HashMap::with_capacity(spans.len());
    for (at, entry) in spans.iter().enumerate() {
        if let Some(other) = by_id.insert(entry.id, at) {
            nodes[other].is_ambiguous = true;
            nodes[at].is_ambiguous = true;
        }
        breath.step().await;
    }
    for (at, entry) in spans.iter().enumerate() {
        if let Some(&parent) = by_id.get(&entry.parent).filter(|_| entry.parent != 0) {
            nodes[at].parent = Some(parent);
            nodes[parent].waiting += 1;
        }
        breath.step().await;
    }
    nodes
}

/// Gives shapes to the spans up to `max_parent_depth`, and returns them by height.
async fn shapes(spans: &[Stub], nodes: &mut [Node], pruning: &Pruning) -> Vec<Vec<usize>> {
    let mut breath = Breath::default();
    let mut known: HashMap<Shape, usize> = HashMap::new();
    let mut levels: Vec<Vec<usize>> = Vec::new();
    let mut ready: Vec<usize> = (0..nodes.len())
        .filter(|&at| nodes[at].waiting == 0)
        .collect();
    while let Some(at) = ready.pop() {
        breath.step().await;
        let node = &mut nodes[at];
        if node.is_ambiguous || node.height > pruning.max_parent_depth {
            continue;
        }
        let below = std::mem::take(&mut node.below);
        let shape = Shape {
            look: spans[at].look,
            children: below.keys().copied().collect(),
        };
        let next = known.len();
        let shape = *known.entry(shape).or_insert(next);
        let (leaves, height) = (below.into_values().min().unwrap_or(1), node.height);
        (node.shape, node.leaves) = (shape, leaves);
        if levels.len() <= height {
            levels.resize(height + 1, Vec::new());
        }
        levels[height].push(at);
        if let Some(parent) = node.parent {
            let above = &mut nodes[parent];
            *above.below.entry(shape).or_default() += leaves;
            above.height = above.height.max(height + 1);
            above.waiting -= 1;
            if above.waiting == 0 {
                ready.push(parent);
            }
        }
    }
    levels
}
