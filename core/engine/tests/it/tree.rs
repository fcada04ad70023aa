//! Parents, and the numbers of nested sets (traceql.md §5.5), by walking from child to parent.

use std::cmp::Reverse;
use std::ops::Range;

use crate::data::{Span, Trace};

/// OTLP's kinds.
const SERVER: i32 = 2;
const CLIENT: i32 = 3;

#[derive(Clone, Debug)]
pub struct Tree {
    /// By span: its parent.
    parent: Vec<Option<usize>>,
    is_root: Vec<bool>,
    /// It is a root or an orphan, or a descendant of one.
    is_numbered: Vec<bool>,
    parent_id: Vec<Option<u64>>,
    pub child_count: Vec<i64>,
    /// Left, right and parent.
    pub numbers: Vec<(i64, i64, i64)>,
    /// Its parent, also in a trace without a root.
    pub named_parent: Vec<Option<usize>>,
    pub self_time: Vec<u64>,
    pub critical_time: Vec<u64>,
}

fn time(span: &Span) -> Range<u64> {
    span.start..span.start + span.duration
}

fn children(parents: &[Option<usize>], of: usize) -> Vec<usize> {
    (0..parents.len())
        .filter(|at| parents[*at] == Some(of))
        .collect()
}

/// Cuts the span at every start and end, and adds up the pieces that no child has.
fn self_time(spans: &[Span], parents: &[Option<usize>], of: usize) -> u64 {
    let (own, children) = (time(&spans[of]), children(parents, of));
    let cuts = spans.iter().flat_map(|span| [span.start, time(span).end]);
    let mut cuts: Vec<u64> = cuts.map(|cut| cut.clamp(own.start, own.end)).collect();
    cuts.sort_unstable();
    let is_free = |now: &u64| !children.iter().any(|at| time(&spans[*at]).contains(now));
    let free = cuts.windows(2).filter(|piece| is_free(&piece[0]));
    free.map(|piece| piece[1] - piece[0]).sum()
}

/// Gives some time to siblings, from its end on. Returns how much they take.
fn divide(
    spans: &[Span],
    parents: &[Option<usize>],
    siblings: &[usize],
    within: Range<u64>,
    times: &mut [u64],
) -> u64 {
    let from = |at: usize| spans[at].start.max(within.start);
    let to = |at: usize| time(&spans[at]).end.min(within.end);
    let rank = |at: &usize| (Reverse(to(*at)), from(*at), spans[*at].id, spans[*at].kind);
    let (mut until, mut taken) = (within.end, 0);
    loop {
        let waiting = siblings.iter().copied();
        let waiting = waiting.filter(|at| from(*at) < to(*at).min(until));
        let Some(at) = waiting.min_by_key(rank) else {
            return taken;
        };
        let own = from(at)..to(at).min(until);
        let below = divide(spans, parents, &children(parents, at), own.clone(), times);
        times[at] = own.end - own.start - below;
        taken += own.end - own.start;
        until = own.start;
    }
}

impl Tree {
    pub fn new(trace: &Trace) -> Self {
        let spans = &trace.spans;
        let count = spans.len();
        // Spans are numbered in the order of their starts.
        let mut order: Vec<usize> = (0..count).collect();
        let length = |span: usize| Reverse(spans[span].duration);
        order.sort_by_key(|&at| (spans[at].start, spans[at].id, length(at), spans[at].kind));
        let longest = |id: u64, kind: Option<i32>| {
            let fits =
                |at: &usize| spans[*at].id == id && kind.is_none_or(|kind| spans[*at].kind == kind);
            let rank = |&at: &usize| (length(at), spans[at].start, spans[at].kind);
            (0..count).filter(fits).min_by_key(rank)
        };
        // A root is its own parent.
        let named = |at: usize| {
            let span = &spans[at];
            let parent = |at: usize| spans[at].parent.filter(|id| *id != 0);
            if span.kind == SERVER
                && let Some(client) = longest(span.id, Some(CLIENT))
                && parent(client) != Some(span.id)
                && parent(at).or(parent(client)).is_some()
            {
                return Some(client);
            }
            let Some(id) = parent(at) else {
                return Some(at);
            };
            let wanted = if span.kind == SERVER { CLIENT } else { SERVER };
            longest(id, Some(wanted)).or(longest(id, None))
        };
        let is_root: Vec<bool> = (0..count).map(|at| named(at) == Some(at)).collect();
        let parent_of = |span: usize| named(span).filter(|parent| *parent != span);
        let parent: Vec<Option<usize>> = (0..count).map(parent_of).collect();
        let self_time = (0..count).map(|at| self_time(spans, &parent, at)).collect();
        let is_top = |at: &usize| match is_root.contains(&true) {
            true => is_root[*at],
            false => parent[*at].is_none(),
        };
        let tops: Vec<usize> = (0..count).filter(is_top).collect();
        let mut critical_time = vec![0; count];
        divide(spans, &parent, &tops, 0..u64::MAX, &mut critical_time);
        let reaches_top = |span: usize| {
            let mut ancestors = std::iter::successors(Some(span), |at| parent[*at]);
            ancestors.nth(count).is_none()
        };
        let children = |of| parent.iter().filter(|one| **one == Some(of)).count() as i64;
        let mut tree = Self {
            is_numbered: (0..count).map(reaches_top).collect(),
            parent_id: spans.iter().map(|span| span.parent).collect(),
            child_count: match is_root.contains(&true) {
                true => (0..count).map(children).collect(),
                false => vec![0; count],
            },
            numbers: vec![(0, 0, 0); count],
            named_parent: parent.clone(),
            self_time,
            critical_time,
            is_root,
            parent,
        };
        let mut counter = 0;
        for &root in &order {
            if tree.is_root[root] {
                tree.number(root, -1, &order, &mut counter);
            }
        }
        tree
    }

    fn number(&mut self, span: usize, parent: i64, order: &[usize], counter: &mut i64) {
        *counter += 1;
        let left = *counter;
        for &child in order {
            if self.parent[child] == Some(span) {
                self.number(child, left, order, counter);
            }
        }
        *counter += 1;
        self.numbers[span] = (left, *counter, parent);
    }

    pub fn is_numbered(&self, span: usize) -> bool {
        self.is_numbered[span]
    }

    pub fn is_child(&self, child: usize, parent: usize) -> bool {
        self.is_numbered[child] && self.parent[child] == Some(parent)
    }

    pub fn is_descendant(&self, span: usize, ancestor: usize) -> bool {
        let mut at = self.parent[span];
        let mut steps = 0;
        while let Some(one) = at {
            if one == ancestor {
                return self.is_numbered[span];
            }
            at = self.parent[one];
            steps += 1;
            if steps > self.parent.len() {
                break;
            }
        }
        false
    }

    pub fn are_siblings(&self, one: usize, other: usize) -> bool {
        let both = self.is_numbered[one] && self.is_numbered[other] && one != other;
        both && match (self.parent[one], self.parent[other]) {
            (Some(a), Some(b)) => a == b,
            (None, None) if self.is_root[one] || self.is_root[other] => {
                self.is_root[one] && self.is_root[other]
            }
            (None, None) => self.parent_id[one] == self.parent_id[other],
            _ => false,
        }
    }
}
