//! Which spans of two traces do the same work.

use std::collections::{HashMap, VecDeque};

use vivace_shards::breathe;

use super::tree::{Node, Tree};
use crate::limits::SPANS_PER_BREATH;

/// Two trees, laid side by side.
#[derive(Default)]
pub struct Pairs {
    /// Spans of both, parents first.
    pub both: Vec<(usize, usize)>,
    /// Spans of the first tree that have no like, and whatever is below them.
    pub removed: Vec<usize>,
    /// The same of the second tree.
    pub added: Vec<usize>,
    /// Groups of like siblings of which one trace has more than the other: which of them are missing is a guess.
    pub ambiguous: usize,
}

fn likeness<'t>(node: &Node<'t>) -> (&'t str, &'t str, i32) {
    (node.service, &node.span.name, node.span.kind)
}

impl Pairs {
    /// From the roots down: of the children of a pair, those with the same service, name and kind are pairs in the order of their starts.
    pub async fn new(base: &Tree<'_>, compare: &Tree<'_>) -> Self {
        let mut pairs = Self::default();
        let mut steps = 0;
        let mut next = VecDeque::from([(base.roots.as_slice(), compare.roots.as_slice())]);
        while let Some((old, new)) = next.pop_front() {
            let mut groups: HashMap<_, (VecDeque<usize>, usize)> = HashMap::new();
            for &one in old {
                let group = groups.entry(likeness(&base.nodes[one])).or_default();
                group.0.push_back(one);
                group.1 += 1;
            }
            for &other in new {
                let group = groups.entry(likeness(&compare.nodes[other])).or_default();
                match group.0.pop_front() {
                    Some(one) => {
                        pairs.both.push((one, other));
                        let (old, new) = (&base.nodes[one], &compare.nodes[other]);
                        next.push_back((&old.children, &new.children));
                    }
                    None => {
                        pairs.ambiguous += usize::from(group.1 > 0);
                        group.1 = 0;
                        pairs.added.extend(compare.below(other));
                    }
                }
            }
            for &one in old {
                let Some(group) = groups.get_mut(&likeness(&base.nodes[one])) else {
                    continue;
                };
                if group.0.front() == Some(&one) {
                    group.0.pop_front();
                    pairs.ambiguous += usize::from(group.1 > group.0.len() + 1);
                    group.1 = 0;
                    pairs.removed.extend(base.below(one));
                }
            }
            steps += 1 + old.len() + new.len();
            if steps >= SPANS_PER_BREATH {
                steps = 0;
                breathe().await;
            }
        }
        pairs
    }
}
