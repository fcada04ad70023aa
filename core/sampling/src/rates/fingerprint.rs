//! Hashes the spans of a trace as a set, so that their order, repeated calls and spans that were sent twice change nothing.

use std::hash::BuildHasher as _;

use crate::operations::mix;

use crate::rates::outline::{Node, ROOT};

/// A small hash table with linear probing. It is filled for each trace, where sorting took several times as long. 0 is an empty slot.
struct Slots {
    slots: Vec<u64>,
    /// Secret, because clients choose span IDs. No result depends on it.
    multiplier: u64,
}

impl Default for Slots {
    fn default() -> Self {
        Self {
            slots: Vec::new(),
            multiplier: foldhash::fast::RandomState::default().hash_one(0) | 1,
        }
    }
}

impl Slots {
    fn reset(&mut self, entries: usize) {
        self.slots.clear();
        self.slots.resize((3 * entries).next_power_of_two(), 0);
    }

    /// The slot whose bits above `shift` are the key, or the empty one for it.
    #[inline]
    fn find(&mut self, key: u64, shift: u32) -> &mut u64 {
        let mask = self.slots.len() - 1;
        let mut at = (key.wrapping_mul(self.multiplier) >> 48) as usize & mask;
        while self.slots[at] != 0 && self.slots[at] >> shift != key {
            at = (at + 1) & mask;
        }
        &mut self.slots[at]
    }
}

/// Scratch space.
#[derive(Default)]
pub struct Fingerprinter {
    /// A span's ID above its label.
    labels: Slots,
    members: Slots,
}

impl Fingerprinter {
    /// Of the labels of some of the nodes.
    pub fn of_labels(&mut self, nodes: &[Node], counts: impl Fn(u32) -> bool) -> u64 {
        let labels = nodes
            .iter()
            .map(|node| node.label)
            .filter(|label| counts(*label));
        hash_set(&mut self.members, nodes.len(), labels.map(u64::from))
    }

    /// Of the pairs of a parent's label and its child's. A missing parent has the label 0.
    pub fn of_edges(&mut self, nodes: &[Node]) -> u64 {
        self.labels.reset(nodes.len());
        for node in nodes {
            let slot = self.labels.find(node.id.into(), 32);
            // Zipkin's clients and servers share an ID.
            *slot = (u64::from(node.id) << 32 | u64::from(node.label)).max(*slot);
        }
        let edges = nodes.iter().map(|node| match node.label & ROOT {
            0 => *self.labels.find(node.parent.into(), 32) << 32 | u64::from(node.label),
            _ => node.label.into(),
        });
        hash_set(&mut self.members, nodes.len(), edges)
    }
}

fn hash_set(seen: &mut Slots, most: usize, members: impl Iterator<Item = u64>) -> u64 {
    seen.reset(most);
    members.fold(0, |sum: u64, member| {
        let is_new = std::mem::replace(seen.find(member, 0), member) != member;
        sum.wrapping_add(if is_new { mix(1, member) } else { 0 })
    })
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    #[test]
    fn fingerprints_are_equal_exactly_if_the_sets_of_edges_are() {
        let (random, mut hasher) = (&mut fastrand::Rng::with_seed(1), Fingerprinter::default());
        let (mut by_edges, mut by_hash) = (BTreeMap::new(), BTreeMap::new());
        for round in 0..20_000 {
            let node = |_| Node {
                id: random.u32(..6),
                parent: random.u32(..7),
                label: random.u32(4..7),
            };
            let nodes: Vec<Node> = (0..=round % 7).map(node).collect();
            let edge = |child: &Node| {
                let parents = nodes.iter().filter(|node| node.id == child.parent);
                let parent = parents.map(|node| node.label).max();
                (parent.filter(|_| child.label & ROOT == 0), child.label)
            };
            let edges: BTreeSet<_> = nodes.iter().map(edge).collect();
            let hash = hasher.of_edges(&nodes);
            assert_eq!(*by_edges.entry(edges.clone()).or_insert(hash), hash);
            assert_eq!(*by_hash.entry(hash).or_insert(edges.clone()), edges);
        }
        assert!(by_edges.len() > 50, "{}", by_edges.len());
    }
}
