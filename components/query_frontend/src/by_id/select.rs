//! Chooses the spans of an answer by their stubs: the filter, then pruning, then the size limit.

use std::collections::HashMap;

use vivace_messages::no_memory_for_trace;
use vivace_model::Identity;
use vivace_protocol::trace::{SharedIds, find_originals};
use vivace_shards::memory::{Kind, try_charge};
use vivace_shards::side;

use super::stub::Stub;
use crate::limits::{FILTER_BYTES_PER_SPAN, PRUNING_BYTES_PER_SPAN};
use crate::params::{Pruning, TraceFilter};
use crate::prune::{self, Change, Summary};
use crate::source::TraceSourceError;
use crate::trace_filter;

/// More spans are sorted on a side thread, so that the shard is not blocked.
const SPANS_ON_THE_SHARD: usize = 20_000;

pub struct Selection {
    /// Some more than the limit takes: the exact cut needs the spans themselves.
    pub chosen: Vec<Stub>,
    /// The trace has no other spans.
    pub is_whole: bool,
    /// Further spans that the limit keeps out.
    pub left_out: usize,
    pub shared_ids: SharedIds,
    pub summaries: HashMap<Identity, Box<Summary>>,
    /// What the answer says about the filter and about pruning.
    pub reasons: Vec<&'static str>,
}

/// `max_bytes`: 0 is no limit.
pub async fn select(
    mut spans: Vec<Stub>,
    filter: Option<&TraceFilter>,
    pruning: Option<&Pruning>,
    max_bytes: u64,
) -> Result<Selection, TraceSourceError> {
    let is_small = spans.len() <= SPANS_ON_THE_SHARD;
    let arranged = move || (arrange(&mut spans), spans);
    let (shared_ids, mut spans) = if is_small {
        arranged()
    } else {
        side::blocking(arranged).await.map_err(|error| {
            TraceSourceError::Unavailable(format!("failed to sort the trace's spans: {error}"))
        })?
    };
    let all = spans.len();
    let (mut summaries, mut reasons) = (HashMap::new(), Vec::new());
    let scratch = |spans: usize, each: u64| {
        try_charge(spans as u64 * each, Kind::Lookup).map_err(no_memory_for_trace)
    };
    if let Some(filter) = filter {
        let _memory = scratch(all, FILTER_BYTES_PER_SPAN)?;
        let mut kept = trace_filter::kept(&spans, filter).await.into_iter();
        spans.retain(|_| kept.next() == Some(true));
        reasons.extend((spans.len() < all).then_some(trace_filter::FILTERED));
    }
    if let Some(pruning) = pruning {
        let _memory = scratch(spans.len(), PRUNING_BYTES_PER_SPAN)?;
        let (changes, reason) = prune::changes(&spans, pruning).await;
        let mut changes = changes.into_iter();
        spans.retain(|span| match changes.next() {
            Some(Change::Summary(summary)) => {
                summaries.insert(span.span, summary);
                true
            }
            Some(Change::Removed) => false,
            Some(Change::Kept) | None => true,
        });
        reasons.extend(reason);
    }
    let left_out = cut(&mut spans, max_bytes);
    spans.shrink_to_fit();
    Ok(Selection {
        is_whole: spans.len() == all,
        chosen: spans,
        left_out,
        shared_ids,
        summaries,
        reasons,
    })
}

/// Leaves one stub for each span, with the IDs and in the order of an answer.
fn arrange(spans: &mut Vec<Stub>) -> SharedIds {
    // Of copies that differ, the same one stays in whichever order they came.
    let rest = |stub: &Stub| (stub.rank, !stub.matches, stub.parent, stub.bytes);
    spans.sort_unstable_by(|a, b| a.span.cmp(&b.span).then_with(|| rest(a).cmp(&rest(b))));
    spans.dedup_by_key(|stub| stub.span);
    let shared_ids = SharedIds::find(spans, |stub| stub.span);
    let adopt = |stub: &mut Stub, original: &Stub| stub.start = original.start;
    find_originals(spans, |stub| stub.span, adopt);
    for stub in spans.iter_mut() {
        (stub.id, stub.parent) = shared_ids.resolve(&stub.span, stub.parent);
    }
    let place = |stub: &Stub| (stub.start, stub.span.id);
    let tie = |stub: &Stub| (stub.span.root_order(), stub.span);
    spans.sort_unstable_by(|a, b| place(a).cmp(&place(b)).then_with(|| tie(a).cmp(&tie(b))));
    shared_ids
}

/// Removes the spans that cannot fit, except the first root, and returns their number.
fn cut(spans: &mut Vec<Stub>, max_bytes: u64) -> usize {
    // A stub counts the times of a span and of its events even where they are absent.
    let (room, mut bytes) = (max_bytes.saturating_add(max_bytes / 4), 0);
    let fitting = spans.iter().position(|stub| {
        bytes += u64::from(stub.bytes);
        bytes > room
    });
    let Some(fitting) = fitting.filter(|_| max_bytes > 0) else {
        return 0;
    };
    // With the first that does not fit, so that the exact cut ends where it would in the whole trace.
    let (all, kept) = (spans.len(), fitting + 1);
    let is_root = |stub: &Stub| stub.parent == 0 && stub.span.start != 0;
    let root = spans.iter().position(is_root).filter(|at| *at >= kept);
    let root = root.map(|at| spans[at]);
    spans.truncate(kept);
    spans.extend(root);
    all - spans.len()
}
