//! Leaves the spans of a trace that a filter asks for, with their relatives (read-path-and-backend-work.md §6.1).

use std::collections::{HashSet, VecDeque};

use vivace_protocol::tempopb::{PartialStatus, TraceByIdResponse};

use crate::by_id::Stub;
use crate::params::TraceFilter;
use crate::spans::Breath;

pub const FILTERED: &str = "Trace filtered, only a subset of spans matching the filter is returned";

/// Ids of spans, as they were sent.
pub type SpanIds = HashSet<u64>;

/// Says of an answer that it is not the whole trace, and why.
pub fn add_reason(answer: &mut TraceByIdResponse, why: &str) {
    answer.status = PartialStatus::Partial as i32;
    if !answer.message.is_empty() {
        answer.message.push_str("; ");
    }
    answer.message.push_str(why);
}

/// For each span in order, whether it matches or is wanted as a relative. Spans that were sent with one id match together.
pub async fn kept(spans: &[Stub], filter: &TraceFilter) -> Vec<bool> {
    let matching = spans.iter().filter(|stub| stub.matches);
    let matching: SpanIds = matching.map(|stub| stub.span.id).collect();
    let is_match = |stub: &Stub| matching.contains(&stub.span.id);
    let matches: Vec<bool> = spans.iter().map(is_match).collect();
    let mut kept = matches.clone();
    let id: Key = |stub| stub.id;
    let parent: Key = |stub| stub.parent;
    walk(spans, &matches, filter.match_depth, (id, parent), &mut kept).await;
    walk(
        spans,
        &matches,
        filter.ancestor_depth,
        (parent, id),
        &mut kept,
    )
    .await;
    kept
}

type Key = fn(&Stub) -> u64;

/// Marks everything within so many steps (None: any number) of the starts. A step leads to the spans whose `to` is this one's `from`.
/// Each span is reached once, so cycles end.
async fn walk(
    spans: &[Stub],
    starts: &[bool],
    depth: Option<u32>,
    (from, to): (Key, Key),
    kept: &mut [bool],
) {
    if depth == Some(0) || !starts.contains(&true) {
        return;
    }
    let keys = spans.iter().map(to).zip(0..);
    let mut by_key: Vec<(u64, usize)> = keys
        .filter(|&(key, at): &(u64, usize)| key != 0 && !starts[at])
        .collect();
    by_key.sort_unstable();
    let mut seen = starts.to_vec();
    let starts = (0..spans.len()).filter(|at| starts[*at]);
    let mut queue: VecDeque<(usize, u32)> = starts.map(|at| (at, 0)).collect();
    let mut breath = Breath::default();
    while let Some((number, steps)) = queue.pop_front() {
        kept[number] = true;
        breath.step().await;
        if depth.is_some_and(|depth| steps >= depth) {
            continue;
        }
        let wanted = from(&spans[number]);
        for &(key, other) in &by_key[by_key.partition_point(|(key, _)| *key < wanted)..] {
            // The spans of one key are reached together.
            if key != wanted || std::mem::replace(&mut seen[other], true) {
                break;
            }
            queue.push_back((other, steps.saturating_add(1)));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use vivace_model::Identity;
    use vivace_pause::block_on;
    use vivace_traceql::parse;

    use super::*;
    use crate::by_id::stub::Rank;

    fn span(id: u64, parent: u64, matches: bool) -> Stub {
        Stub {
            span: Identity::new(id, 0, (1, 1), || 0),
            id,
            parent,
            start: 1,
            look: 0,
            bytes: 0,
            rank: Rank::Stored,
            matches,
            is_summary: false,
        }
    }

    fn left_of(spans: &[Stub], match_depth: Option<u32>, ancestor_depth: Option<u32>) -> Vec<u64> {
        let filter = TraceFilter {
            query: Arc::new(parse("{}").unwrap()),
            match_depth,
            ancestor_depth,
        };
        let kept = spans.iter().zip(block_on(kept(spans, &filter)));
        let kept = kept.filter(|(_, is_kept)| *is_kept);
        kept.map(|(span, _)| span.id).collect()
    }

    /// Of 1 > 2 > 3 > 4, 1 > 5, and 6 and 7 each other's parent.
    fn left(matching: &[u64], match_depth: Option<u32>, ancestor_depth: Option<u32>) -> Vec<u64> {
        let spans = [(1, 0), (2, 1), (3, 2), (4, 3), (5, 1), (6, 7), (7, 6)];
        let spans = spans.map(|(id, parent)| span(id, parent, matching.contains(&id)));
        left_of(&spans, match_depth, ancestor_depth)
    }

    #[test]
    fn matches_stay_with_as_many_levels_as_are_asked_for() {
        assert_eq!(left(&[3], Some(0), Some(0)), [3]);
        assert_eq!(left(&[2], Some(1), Some(0)), [2, 3]);
        assert_eq!(left(&[2], None, Some(0)), [2, 3, 4]);
        assert_eq!(left(&[4, 5], Some(0), Some(1)), [1, 3, 4, 5]);
        assert_eq!(left(&[4], Some(0), None), [1, 2, 3, 4]);
        assert_eq!(left(&[6], None, None), [6, 7]);
        assert_eq!(left(&[1, 6], None, None), [1, 2, 3, 4, 5, 6, 7]);
        assert_eq!(left(&[], None, None), [0u64; 0]);
    }

    #[test]
    fn a_span_that_got_a_new_id_matches_by_its_old_one() {
        let server = Stub {
            id: 9,
            ..span(3, 3, false)
        };
        let spans = [span(3, 0, true), server, span(4, 3, false)];
        assert_eq!(left_of(&spans, Some(0), Some(0)), [3, 9]);
    }
}
