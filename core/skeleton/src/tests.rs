//! Shapes that are too large for the tests of the routes, and the parser of references.

use vivace_pause::{block_on, never};

use crate::skeleton::Span;
use crate::{Listed, Skeleton, SkeletonBuilder, SpanKey, SpanRef};

const DEPTH: u64 = 100_000;

/// Failed spans with IDs from 1 on, each within the one before.
fn skeleton(parent_of: impl Fn(u64) -> u64) -> Skeleton {
    let mut builder = SkeletonBuilder::default();
    builder.spans.extend((1..=DEPTH).rev().map(|id| Span {
        start: id,
        id,
        rest: 2 * (DEPTH - id) + 1,
        parent_id: parent_of(id),
        name: 0,
        service: 0,
        usage: 0,
        place: 0,
        kind: 0,
        rank_and_status: 2,
    }));
    builder.finish()
}

fn top(skeleton: &Skeleton) -> Vec<u32> {
    let (parents, folded) = (&[], &[]);
    block_on(skeleton.page(Listed::Children { parents, folded }, None, 10, never)).nodes
}

#[test]
fn a_deep_chain_is_counted_whatever_is_above_it() {
    let last = DEPTH as u32 - 1;
    let chain = skeleton(|id| id - 1);
    assert_eq!(top(&chain), [0]);
    assert_eq!(chain.row(0).failed_descendants, last);
    let summary = chain.summary();
    assert_eq!((summary.root, summary.max_depth), (Some(0), last));
    assert_eq!(summary.critical_spans, DEPTH as usize);
    assert_eq!(summary.failed[..2], [last, 0]);

    let cycle = skeleton(|id| if id == 1 { DEPTH } else { id - 1 });
    assert_eq!(top(&cycle), [0]);
    let first = cycle.row(0);
    assert!(first.is_cycle && first.descendants == last && cycle.row(last).children == 0);
    assert_eq!(
        (cycle.summary().root, cycle.summary().max_depth),
        (None, last)
    );

    let orphaned = skeleton(|id| if id == 1 { u64::MAX } else { id - 1 });
    assert_eq!(top(&orphaned), [last + 1]);
    assert_eq!(orphaned.reference(last + 1), SpanRef::Id(u64::MAX));
    assert_eq!(orphaned.row(last + 1).descendants, last + 1);
    assert_eq!(orphaned.summary().orphans, 1);
}

#[test]
fn references_are_read_back_and_other_texts_do_no_harm() {
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..10_000 {
        let key = SpanKey::new(
            random.u64(..),
            random.i32(0..6),
            random.u64(..),
            random.u64(..),
        );
        let mut text = SpanRef::Key(key).to_string();
        assert_eq!(SpanRef::parse(&text), Some(SpanRef::Key(key)));
        let other = random.choice(['-', '+', 'f', '0', 'é', ' ']).unwrap();
        text.insert(random.usize(..=text.len()), other);
        if let Some(read) = SpanRef::parse(&text) {
            assert_eq!(SpanRef::parse(&read.to_string()), Some(read));
        }
    }
    assert_eq!(SpanRef::parse("A1"), Some(SpanRef::Id(0xa1)));
    for text in [
        "",
        "+1",
        "1-2",
        "1-100-3-4",
        "1-2-3-4-5",
        "00000000000000001",
    ] {
        assert_eq!(SpanRef::parse(text), None, "{text}");
    }
}
