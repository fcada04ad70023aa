//! Parents, self times and critical times against a naive model that goes nanosecond by nanosecond.

use std::cmp::Reverse;
use std::ops::Range;

use proptest::collection::vec;
use proptest::prelude::*;
use vivace_columns::{NO_PARENT, Tree, TreeIds, TreeSpan};

const SERVER: i32 = 2;
const CLIENT: i32 = 3;

/// A root is its own parent.
fn parent_of(spans: &[TreeSpan], at: usize) -> Option<usize> {
    let longest = |id: u64, kind: Option<i32>| {
        let fits = |span: &TreeSpan| span.id == id && kind.is_none_or(|kind| span.kind == kind);
        let rank = |span: &TreeSpan| (Reverse(span.duration), span.start, span.kind);
        let all = (0..spans.len()).filter(|at| fits(&spans[*at]));
        all.min_by_key(|at| rank(&spans[*at]))
    };
    let span = spans[at];
    if span.kind == SERVER
        && let Some(client) = longest(span.id, Some(CLIENT))
        && spans[client].parent_id != span.id
        && (span.parent_id != 0 || spans[client].parent_id != 0)
    {
        return Some(client);
    }
    if span.parent_id == 0 {
        return Some(at);
    }
    let wanted = if span.kind == SERVER { CLIENT } else { SERVER };
    let parent = longest(span.parent_id, Some(wanted)).or(longest(span.parent_id, None))?;
    let is_own = span.parent_id == span.id && spans[parent].kind == span.kind;
    Some(if is_own { at } else { parent })
}

fn time(span: &TreeSpan) -> Range<u64> {
    span.start..span.start + span.duration
}

struct Naive<'s> {
    spans: &'s [TreeSpan],
    parents: Vec<Option<usize>>,
}

impl<'s> Naive<'s> {
    fn new(spans: &'s [TreeSpan]) -> Self {
        let parents = (0..spans.len()).map(|at| parent_of(spans, at)).collect();
        Self { spans, parents }
    }

    fn those(&self, is: impl Fn(usize) -> bool) -> Vec<usize> {
        (0..self.spans.len()).filter(|at| is(*at)).collect()
    }

    fn roots(&self) -> Vec<usize> {
        self.those(|at| self.parents[at] == Some(at))
    }

    fn children(&self, of: usize) -> Vec<usize> {
        self.those(|at| at != of && self.parents[at] == Some(of))
    }

    fn self_times(&self) -> Vec<u64> {
        let of_span = |at: usize| {
            let children = self.children(at);
            let runs = |child: &usize, now: &u64| time(&self.spans[*child]).contains(now);
            let all = time(&self.spans[at]);
            all.filter(|now| !children.iter().any(|child| runs(child, now)))
                .count() as u64
        };
        (0..self.spans.len()).map(of_span).collect()
    }

    fn critical_times(&self) -> Vec<u64> {
        let mut tops = self.roots();
        if tops.is_empty() {
            tops = self.those(|at| self.parents[at].is_none());
        }
        let end = self.spans.iter().map(|span| time(span).end).max();
        let mut times = vec![0; self.spans.len()];
        self.divide(&tops, 0..end.unwrap_or(0), &mut times);
        times
    }

    /// Each nanosecond goes to the running sibling that ends last. Returns how many are left.
    fn divide(&self, siblings: &[usize], within: Range<u64>, times: &mut [u64]) -> u64 {
        let rank = |at: &usize| {
            let span = &self.spans[*at];
            let end = Reverse(time(span).end.min(within.end));
            let start = span.start.max(within.start);
            (end, start, span.id, span.kind, span.start, span.duration)
        };
        let taker = |now: u64| {
            let runs = |at: &usize| time(&self.spans[*at]).contains(&now);
            siblings.iter().copied().filter(runs).min_by_key(rank)
        };
        for &at in siblings {
            let taken: Vec<u64> = (within.clone().filter(|now| taker(*now) == Some(at))).collect();
            if let (Some(first), Some(last)) = (taken.first(), taken.last()) {
                let left = self.divide(&self.children(at), *first..*last + 1, times);
                times[at] = left;
            }
        }
        within.clone().filter(|now| taker(*now).is_none()).count() as u64
    }
}

fn check(tree: &mut Tree, spans: &[TreeSpan]) {
    let naive = Naive::new(spans);
    tree.build(spans.iter().copied());
    for (at, parent) in naive.parents.iter().enumerate() {
        let other = parent.filter(|parent| *parent != at);
        let expected = other.map_or(NO_PARENT, |parent| parent as u32);
        assert_eq!(tree.parents()[at], expected, "{spans:?}");
        assert_eq!(tree.is_root(at as u32), *parent == Some(at), "{spans:?}");
    }
    assert_eq!(tree.self_times(), naive.self_times(), "{spans:?}");
    assert_eq!(tree.critical_times(), naive.critical_times(), "{spans:?}");
    if let [root] = naive.roots()[..] {
        let sum: u64 = tree.critical_times().iter().sum();
        assert_eq!(sum, spans[root].duration, "{spans:?}");
    }

    assert!(tree.ids().iter().all(|bits| *bits <= 0xffff));
    let ids: Vec<_> = tree.ids().iter().copied().map(TreeIds::of_bits).collect();
    let place = |at: usize| ids[at].id as usize - 1;
    let mut numbered = spans.to_vec();
    for (at, TreeIds { id, parent_id }) in ids.iter().copied().enumerate() {
        numbered[place(at)] = TreeSpan {
            id: id.into(),
            parent_id: parent_id.into(),
            ..spans[at]
        };
    }
    tree.build_numbered(numbered);
    for (at, parent) in naive.parents.iter().enumerate() {
        let other = parent.filter(|parent| *parent != at);
        let expected = other.map_or(NO_PARENT, |parent| place(parent) as u32);
        assert_eq!(tree.parents()[place(at)], expected, "{spans:?}");
        assert_eq!(tree.is_root(place(at) as u32), *parent == Some(at));
    }
    let in_order = |times: &[u64]| Vec::from_iter((0..spans.len()).map(|at| times[place(at)]));
    assert_eq!(in_order(tree.self_times()), naive.self_times(), "{spans:?}");
    let critical_times = in_order(tree.critical_times());
    assert_eq!(critical_times, naive.critical_times(), "{spans:?}");
    tree.build(spans.iter().copied());
}

fn span((id, parent_id, kind, start, duration): (u64, u64, i32, u64, u64)) -> TreeSpan {
    TreeSpan {
        id,
        parent_id,
        start,
        duration,
        kind,
    }
}

/// Mostly a tree below the first span. `odd` in 8 spans get any parent, and as many any ID.
fn trace() -> impl Strategy<Value = Vec<TreeSpan>> {
    let choices = (0..8_u8, 0..8_u8, 0..24_u64, 0..24_u64);
    let one = (choices, 1..4_i32, 1..20_u64, 0..30_u64);
    (vec(one, 1..20), 0..4_u8).prop_map(|(all, odd)| {
        let mut spans: Vec<TreeSpan> = Vec::new();
        for (at, ((for_id, for_parent, id, parent), kind, start, duration)) in (0_u64..).zip(all) {
            let id = if for_id < odd { id + 1 } else { at + 1 };
            let parent = match at {
                _ if for_parent < odd => parent,
                0 => 0,
                _ => parent % at + 1,
            };
            let identity = |span: &TreeSpan| (span.id, span.kind, span.start, span.duration);
            let new = span((id, parent, kind, start, duration));
            if spans.iter().all(|other| identity(other) != identity(&new)) {
                spans.push(new);
            }
        }
        spans
    })
}

proptest! {
    #[test]
    fn random_trees_are_as_the_naive_model_says(traces in vec(trace(), 8)) {
        let mut tree = Tree::default();
        for mut spans in traces {
            check(&mut tree, &spans);
            spans.reverse();
            check(&mut tree, &spans);
        }
    }
}

#[test]
fn the_trees_that_the_explorer_checks_too() {
    let traces = include_str!("../trees.txt").trim().split("\n\n").skip(1);
    assert_eq!(traces.clone().count(), 200);
    let mut tree = Tree::default();
    for trace in traces {
        let numbers = |line: &str| -> Vec<u64> {
            line.split(' ').map(|word| word.parse().unwrap()).collect()
        };
        let rows: Vec<_> = trace.lines().map(numbers).collect();
        let spans = rows.iter();
        let spans = spans.map(|row| span((row[0], row[1], row[2] as i32, row[3], row[4])));
        check(&mut tree, &spans.collect::<Vec<_>>());
        let column = |at: usize| rows.iter().map(|row| row[at]).collect::<Vec<_>>();
        assert_eq!(tree.self_times(), column(5), "{trace}");
        assert_eq!(tree.critical_times(), column(6), "{trace}");
    }
}

#[test]
fn a_sibling_that_overlaps_a_later_one_is_clipped() {
    let mut tree = Tree::default();
    tree.build([(1, 0, 2, 1, 1000), (2, 1, 3, 1, 900), (3, 1, 3, 900, 101)].map(span));
    assert_eq!(tree.critical_times(), [0, 899, 101]);
}

#[test]
fn deep_wide_circular_and_endless_traces() {
    const SPANS: u64 = 100_000;
    let mut tree = Tree::default();
    tree.build((0..SPANS).map(|at| span((at + 1, at, 1, at + 1, 2 * (SPANS - at)))));
    assert!(tree.self_times().iter().all(|time| *time == 2));
    assert!(tree.critical_times().iter().all(|time| *time == 2));
    let ids = tree.ids().iter().copied().map(TreeIds::of_bits);
    assert!(
        (0..)
            .zip(ids)
            .all(|(at, ids)| (ids.parent_id, ids.id) == (at, at + 1))
    );

    let children = (1..SPANS).map(|at| span((2, 1, 1, at, 2)));
    tree.build(std::iter::once(span((1, 0, 1, 1, SPANS + 5))).chain(children));
    assert_eq!(tree.self_times()[0], 5);
    assert_eq!(tree.critical_times().iter().sum::<u64>(), SPANS + 5);

    tree.build((0..SPANS).map(|at| span((at + 1, (at + 1) % SPANS + 1, 1, 1, 9))));
    assert!(tree.parents().iter().all(|parent| *parent != NO_PARENT));
    assert!(tree.critical_times().iter().all(|time| *time == 0));

    tree.build([(1, 0, 1, u64::MAX - 9, 20), (2, 1, 1, u64::MAX - 4, 20)].map(span));
    assert_eq!(tree.self_times(), [16, 20]);
    assert_eq!(tree.critical_times(), [5, 4]);

    tree.build([]);
    assert!(tree.critical_times().is_empty());
}
