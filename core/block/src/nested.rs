//! The tree of a trace as nested sets (block-format.md §3.6).

use std::cmp::Reverse;

/// OTLP's kinds that tell two spans of one id apart.
const SERVER: i32 = 2;
const CLIENT: i32 = 3;

const NONE: u32 = u32::MAX;

/// Place of a span in the tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Nested {
    pub left: i32,
    pub right: i32,
    /// Left of the parent; -1 for roots, 0 for what no root reaches.
    pub parent: i32,
    /// Direct children, also of what no root reaches.
    pub children: i32,
}

/// What the tree depends on besides ids.
#[derive(Clone, Copy, Debug)]
pub struct Child {
    /// Big-endian; 0: none.
    pub parent_id: u64,
    /// OTLP's number.
    pub kind: i32,
}

/// The tree of one trace at a time. Keeps its memory, so that it is used again for the next trace.
#[derive(Debug, Default)]
pub struct NestedSets {
    nodes: Vec<Nested>,
    links: Vec<Links>,
    /// By ID. Empty in most traces.
    repeated: Vec<Repeated>,
}

/// The places of the longest spans among those that share an ID.
#[derive(Clone, Copy, Debug)]
struct Repeated {
    id: u64,
    client: Option<u32>,
    server: Option<u32>,
    any: u32,
}

/// Places.
#[derive(Clone, Copy, Debug)]
struct Links {
    parent: u32,
    first_child: u32,
    next_sibling: u32,
}

impl NestedSets {
    /// By place, as computed last.
    pub fn nodes(&self) -> &[Nested] {
        &self.nodes
    }

    /// By place, as computed last: the parent's place, also of what no root reaches.
    pub fn parents(&self) -> impl Iterator<Item = Option<u32>> {
        (self.links.iter()).map(|links| (links.parent != NONE).then_some(links.parent))
    }

    /// The tree of a trace whose spans lie at places from 0 on; children are numbered in the order of places. `by_id` has the
    /// big-endian id and place of each, sorted; `child` tells about the span at a place, and `times` its start and duration, which
    /// matter only where IDs repeat. By place.
    pub fn compute(
        &mut self,
        by_id: &[(u64, u32)],
        child: impl Fn(u32) -> Child,
        times: impl Fn(u32) -> (u64, u64),
    ) -> &[Nested] {
        let count = by_id.len();
        self.nodes.clear();
        self.nodes.resize(count, Nested::default());
        self.links.clear();
        let mut roots = false;
        for place in 0..count as u32 {
            let parent = match child(place).parent_id {
                0 => place,
                id => find(by_id, id),
            };
            // Some clients name a span that has no parent as its own.
            let is_root = parent == place;
            roots |= is_root;
            self.links.push(Links {
                parent: if is_root { NONE } else { parent },
                first_child: NONE,
                next_sibling: NONE,
            });
            self.nodes[self.links.len() - 1].parent = if is_root { -1 } else { 0 };
        }
        if by_id.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            self.find_repeated(by_id, &child, &times);
            roots = self.relink(by_id, &child);
        }
        if roots {
            self.number();
        }
        &self.nodes
    }

    #[cold]
    fn find_repeated(
        &mut self,
        by_id: &[(u64, u32)],
        child: &dyn Fn(u32) -> Child,
        times: &dyn Fn(u32) -> (u64, u64),
    ) {
        self.repeated.clear();
        let rank = |place: &u32| {
            let (start, duration) = times(*place);
            (start == 0, Reverse(duration), start, child(*place).kind)
        };
        let groups = by_id.chunk_by(|a, b| a.0 == b.0);
        for same in groups.filter(|same| same.len() > 1) {
            let places = || same.iter().map(|entry| entry.1);
            let of_kind = |kind: i32| {
                let places = places().filter(|place| child(*place).kind == kind);
                places.min_by_key(rank)
            };
            self.repeated.push(Repeated {
                id: same[0].0,
                client: of_kind(CLIENT),
                server: of_kind(SERVER),
                any: places().min_by_key(rank).unwrap_or(NONE),
            });
        }
    }

    /// Corrects the parents that depend on a repeated ID. Returns whether the trace has a root.
    #[cold]
    fn relink(&mut self, by_id: &[(u64, u32)], child: &dyn Fn(u32) -> Child) -> bool {
        for &(id, place) in by_id {
            if let Some(parent) = self.repeated_parent(id, place, child) {
                let is_root = parent == place;
                self.links[place as usize].parent = if is_root { NONE } else { parent };
                self.nodes[place as usize].parent = if is_root { -1 } else { 0 };
            }
        }
        self.nodes.iter().any(|node| node.parent == -1)
    }

    /// The span's own place if it is a root. None: no repeated ID decides.
    fn repeated_parent(&self, id: u64, place: u32, child: &dyn Fn(u32) -> Child) -> Option<u32> {
        let repeated = |id: u64| {
            let at = self.repeated.binary_search_by_key(&id, |one| one.id);
            at.ok().map(|at| self.repeated[at])
        };
        let Child { parent_id, kind } = child(place);
        // The server half of a Zipkin call is a child of the client half, unless neither has a parent.
        if kind == SERVER
            && let Some(client) = repeated(id).and_then(|own| own.client)
            && child(client).parent_id != id
            && (parent_id != 0 || child(client).parent_id != 0)
        {
            return Some(client);
        }
        let parents = repeated(parent_id).filter(|_| parent_id != 0)?;
        let by_kind = match kind {
            SERVER => parents.client,
            _ => parents.server,
        };
        let parent = by_kind.unwrap_or(parents.any);
        let is_own = parent_id == id && child(parent).kind == kind;
        Some(if is_own { place } else { parent })
    }

    /// Numbers the trees of all roots.
    fn number(&mut self) {
        let count = self.nodes.len();
        // From the last to the first, so that children stand in the order of places.
        for place in (0..count).rev() {
            let parent = self.links[place].parent;
            if parent != NONE {
                let parent = parent as usize;
                self.links[place].next_sibling = self.links[parent].first_child;
                self.links[parent].first_child = place as u32;
                self.nodes[parent].children += 1;
            }
        }
        let mut counter = 1;
        for place in 0..count {
            if self.nodes[place].parent == -1 {
                self.walk(place, &mut counter);
            }
        }
    }

    /// Numbers a root and what it reaches, depth first.
    fn walk(&mut self, root: usize, counter: &mut i32) {
        let mut at = root;
        self.nodes[at].left = next(counter);
        loop {
            let child = self.links[at].first_child;
            if child != NONE {
                let left = self.nodes[at].left;
                at = child as usize;
                self.nodes[at].parent = left;
                self.nodes[at].left = next(counter);
                continue;
            }
            // Leave this node and all above that have no more children.
            loop {
                self.nodes[at].right = next(counter);
                if at == root {
                    return;
                }
                let Links {
                    parent,
                    next_sibling,
                    ..
                } = self.links[at];
                if next_sibling != NONE {
                    let left = self.nodes[parent as usize].left;
                    at = next_sibling as usize;
                    self.nodes[at].parent = left;
                    self.nodes[at].left = next(counter);
                    break;
                }
                at = parent as usize;
            }
        }
    }
}

/// The place of a span that has the id.
fn find(by_id: &[(u64, u32)], id: u64) -> u32 {
    let first = by_id.get(by_id.partition_point(|entry| entry.0 < id));
    let found = first.filter(|entry| entry.0 == id);
    found.map_or(NONE, |entry| entry.1)
}

fn next(counter: &mut i32) -> i32 {
    let number = *counter;
    *counter = counter.wrapping_add(1);
    number
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Spans by place: id, parent's id, kind.
    fn nested(spans: &[(u64, u64, i32)]) -> Vec<[i32; 4]> {
        timed(spans, &vec![(1, 1); spans.len()])
    }

    /// The same with the start and duration of each.
    fn timed(spans: &[(u64, u64, i32)], times: &[(u64, u64)]) -> Vec<[i32; 4]> {
        let ids = spans.iter().map(|span| span.0);
        let mut by_id: Vec<_> = ids.zip(0..).collect();
        by_id.sort_unstable();
        let mut sets = NestedSets::default();
        // What an earlier trace left must not matter.
        let earlier = |place: u32| Child {
            parent_id: place.into(),
            kind: 0,
        };
        sets.compute(&[(1, 0), (1, 1)], earlier, |_| (1, 1));
        let child = |place: u32| {
            let (_, parent_id, kind) = spans[place as usize];
            Child { parent_id, kind }
        };
        let nodes = sets.compute(&by_id, child, |place| times[place as usize]);
        let numbers = |node: &Nested| [node.parent, node.left, node.right, node.children];
        nodes.iter().map(numbers).collect()
    }

    #[test]
    fn the_example_of_the_specification() {
        let spans = [(1, 0, 0), (2, 1, 0), (3, 2, 0), (4, 1, 0), (5, 9, 0)];
        let expected = [
            [-1, 1, 8, 2],
            [1, 2, 5, 1],
            [2, 3, 4, 0],
            [1, 6, 7, 0],
            [0, 0, 0, 0],
        ];
        assert_eq!(nested(&spans), expected);
    }

    #[test]
    fn several_roots_share_one_counter() {
        let spans = [(1, 0, 0), (2, 0, 0), (3, 1, 0)];
        let expected = [[-1, 1, 4, 1], [-1, 5, 6, 0], [1, 2, 3, 0]];
        assert_eq!(nested(&spans), expected);
    }

    #[test]
    fn its_own_parent_is_a_root() {
        let spans = [(1, 1, SERVER), (2, 1, 0)];
        assert_eq!(nested(&spans), [[-1, 1, 4, 1], [1, 2, 3, 0]]);
        // Not so where another span has the id.
        let spans = [(1, 1, SERVER), (1, 9, CLIENT)];
        assert_eq!(nested(&spans), [[0; 4]; 2]);
    }

    #[test]
    fn what_no_root_reaches_has_children_only() {
        // A cycle, and a span below an orphan.
        let spans = [(1, 2, 0), (2, 1, 0), (3, 9, 0), (4, 3, 0), (5, 0, 0)];
        let expected = [
            [0, 0, 0, 1],
            [0, 0, 0, 1],
            [0, 0, 0, 1],
            [0, 0, 0, 0],
            [-1, 1, 2, 0],
        ];
        assert_eq!(nested(&spans), expected);
        assert_eq!(nested(&spans[..4]), [[0; 4]; 4]);
    }

    #[test]
    fn of_two_spans_with_one_id_the_kind_decides() {
        let client = (7, 0, CLIENT);
        // The server span is a child of the client span, which has the same id.
        let server = (7, 7, SERVER);
        let (below, orphan) = ((8, 7, CLIENT), (9, 7, SERVER));
        let expected = [[-1, 1, 8, 2], [1, 2, 5, 1], [2, 3, 4, 0], [1, 6, 7, 0]];
        assert_eq!(nested(&[client, server, below, orphan]), expected);
    }

    #[test]
    fn the_server_halves_of_a_call_are_children_of_its_client_half() {
        let (root, client, server) = ((1, 0, SERVER), (7, 1, CLIENT), (7, 1, SERVER));
        let expected = [[-1, 1, 8, 1], [1, 2, 7, 1], [2, 3, 6, 1], [3, 4, 5, 0]];
        assert_eq!(nested(&[root, client, server, (8, 7, 1)]), expected);
        // The caller did not propagate the ID of its parent.
        assert_eq!(nested(&[root, client, (7, 0, SERVER), (8, 7, 1)]), expected);
        let expected = [[-1, 1, 8, 1], [1, 2, 7, 2], [2, 3, 4, 0], [2, 5, 6, 0]];
        assert_eq!(nested(&[root, client, server, server]), expected);
        // Without a parent both are roots.
        let expected = [[-1, 1, 2, 0], [-1, 3, 4, 0]];
        assert_eq!(nested(&[(7, 0, CLIENT), (7, 0, SERVER)]), expected);
    }

    #[test]
    fn children_attach_to_the_longest_span_with_their_parent_id() {
        let spans = [(7, 0, 0), (7, 0, 1), (7, 0, 1), (8, 7, 1)];
        // Late tags, a running span, the finished span and its child.
        let times = [(0, 99), (5, 0), (5, 9), (6, 1)];
        let expected = [[-1, 1, 2, 0], [-1, 3, 4, 0], [-1, 5, 8, 1], [5, 6, 7, 0]];
        assert_eq!(timed(&spans, &times), expected);
        // Two reports of a span that names itself as its parent.
        let expected = [[-1, 1, 2, 0], [-1, 3, 4, 0]];
        assert_eq!(timed(&[(7, 7, 1), (7, 7, 1)], &times[1..]), expected);
    }
}
