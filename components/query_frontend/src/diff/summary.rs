//! What differs between two traces in a few numbers (`trace-summary-v0-native`).

use std::collections::BTreeMap;

use serde::Serialize;
use vivace_shards::breathe;

use super::pairs::Pairs;
use super::patch::{Stats as PatchStats, Warning, is_alike, warnings};
use super::tree::{Node, Tree};
use crate::limits::SPANS_PER_BREATH;

pub const VERSION: &str = "trace-summary-v0-native";

const NANOS_A_MILLI: i128 = 1_000_000;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary<'t> {
    version: &'static str,
    base: Side<'t>,
    compare: Side<'t>,
    signals: Signals,
    trust: Trust,
    stats: Stats,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<Warning>,
    changed_services: Vec<&'t str>,
    services: Vec<Service<'t>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Side<'t> {
    trace_id: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    root_service: &'t str,
    #[serde(skip_serializing_if = "str::is_empty")]
    root_name: &'t str,
    span_count: usize,
    error_span_count: usize,
    /// From the first start to the last end.
    duration_ms: i64,
    sum_span_duration_ms: i64,
    #[serde(skip)]
    nanos: u64,
    #[serde(skip)]
    sum_nanos: u64,
}

/// Which way something went, without saying whether that is good.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Signals {
    trace_latency: &'static str,
    sum_span_duration: &'static str,
    errors: &'static str,
    span_count: &'static str,
    structure: &'static str,
}

/// How much of the traces could be compared: pairs by the spans of the larger and of the smaller trace.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Trust {
    matched_span_ratio: f64,
    structure_overlap: f64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Stats {
    trace_latency_delta_ms: i64,
    sum_span_duration_delta_ms: i64,
    span_count_delta: i64,
    error_span_delta: i64,
    matched_spans: usize,
    modified_spans: usize,
    added_spans: usize,
    removed_spans: usize,
    field_changes: usize,
    attribute_changes: usize,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Service<'t> {
    name: &'t str,
    sum_span_duration_delta_ms: i64,
    modified: usize,
    added: usize,
    removed: usize,
}

/// Of one service.
#[derive(Default)]
struct Work {
    before: u64,
    after: u64,
    modified: usize,
    added: usize,
    removed: usize,
}

fn millis(nanos: i128) -> i64 {
    i64::try_from(nanos / NANOS_A_MILLI).unwrap_or(i64::MAX)
}

fn delta(before: u64, after: u64) -> i64 {
    millis(i128::from(after) - i128::from(before))
}

fn count_delta(before: usize, after: usize) -> i64 {
    i64::try_from(after as i128 - before as i128).unwrap_or(i64::MAX)
}

fn direction<T: Ord>(before: T, after: T) -> &'static str {
    match after.cmp(&before) {
        std::cmp::Ordering::Less => "decreased",
        std::cmp::Ordering::Equal => "unchanged",
        std::cmp::Ordering::Greater => "increased",
    }
}

/// Small differences are none.
fn rough_direction(before: u64, after: u64) -> &'static str {
    match is_alike(before, after) {
        true => "unchanged",
        false => direction(before, after),
    }
}

async fn side<'t>(trace_id: String, tree: &Tree<'t>) -> Side<'t> {
    let (mut first, mut last, mut sum, mut errors) = (u64::MAX, 0, 0_u64, 0);
    for (number, node) in tree.nodes.iter().enumerate() {
        first = first.min(node.span.start_time_unix_nano);
        last = last.max(node.span.end_time_unix_nano);
        sum = sum.saturating_add(node.nanos());
        errors += usize::from(node.has_failed());
        if number % SPANS_PER_BREATH == 0 {
            breathe().await;
        }
    }
    let root = tree.roots.first().map(|root| &tree.nodes[*root]);
    let nanos = last.saturating_sub(first);
    Side {
        trace_id,
        root_service: root.map_or("", |root| root.service),
        root_name: root.map_or("", |root| &root.span.name),
        span_count: tree.nodes.len(),
        error_span_count: errors,
        duration_ms: millis(nanos.into()),
        sum_span_duration_ms: millis(sum.into()),
        nanos,
        sum_nanos: sum,
    }
}

/// Whether something of a span was changed that a patch lists.
pub type IsModified<'m> = &'m dyn Fn(&Node<'_>, &Node<'_>) -> bool;

impl<'t> Summary<'t> {
    pub async fn new(
        ids: [String; 2],
        old: &Tree<'t>,
        new: &Tree<'t>,
        pairs: &Pairs,
        (patch, is_modified): (PatchStats, IsModified<'_>),
    ) -> Summary<'t> {
        let [base_id, compare_id] = ids;
        let (base, compare) = (side(base_id, old).await, side(compare_id, new).await);
        let mut services: BTreeMap<&'t str, Work> = BTreeMap::new();
        for (number, &(one, other)) in pairs.both.iter().enumerate() {
            let (one, other) = (&old.nodes[one], &new.nodes[other]);
            let work = services.entry(one.service).or_default();
            work.before = work.before.saturating_add(one.nanos());
            work.after = work.after.saturating_add(other.nanos());
            work.modified += usize::from(is_modified(one, other));
            if number % SPANS_PER_BREATH == 0 {
                breathe().await;
            }
        }
        for node in pairs.removed.iter().map(|span| &old.nodes[*span]) {
            let work = services.entry(node.service).or_default();
            work.before = work.before.saturating_add(node.nanos());
            work.removed += 1;
        }
        for node in pairs.added.iter().map(|span| &new.nodes[*span]) {
            let work = services.entry(node.service).or_default();
            work.after = work.after.saturating_add(node.nanos());
            work.added += 1;
        }
        services.retain(|_, work| {
            work.modified + work.added + work.removed > 0 || !is_alike(work.before, work.after)
        });
        let is_same = pairs.added.is_empty() && pairs.removed.is_empty();
        let ratio = |of: usize| match of {
            0 => 1.0,
            of => pairs.both.len() as f64 / of as f64,
        };
        let (before, after) = (base.span_count, compare.span_count);
        Summary {
            version: VERSION,
            signals: Signals {
                trace_latency: rough_direction(base.nanos, compare.nanos),
                sum_span_duration: rough_direction(base.sum_nanos, compare.sum_nanos),
                errors: direction(base.error_span_count, compare.error_span_count),
                span_count: direction(before, after),
                structure: if is_same { "unchanged" } else { "changed" },
            },
            trust: Trust {
                matched_span_ratio: ratio(before.max(after)),
                structure_overlap: ratio(before.min(after)),
            },
            stats: Stats {
                trace_latency_delta_ms: delta(base.nanos, compare.nanos),
                sum_span_duration_delta_ms: delta(base.sum_nanos, compare.sum_nanos),
                span_count_delta: count_delta(before, after),
                error_span_delta: count_delta(base.error_span_count, compare.error_span_count),
                matched_spans: patch.matched_spans,
                modified_spans: patch.modified_spans,
                added_spans: patch.added_spans,
                removed_spans: patch.removed_spans,
                field_changes: patch.field_changes,
                attribute_changes: patch.attribute_changes,
            },
            warnings: warnings(pairs),
            changed_services: services.keys().copied().collect(),
            services: services
                .into_iter()
                .map(|(name, work)| Service {
                    name,
                    sum_span_duration_delta_ms: delta(work.before, work.after),
                    modified: work.modified,
                    added: work.added,
                    removed: work.removed,
                })
                .collect(),
            base,
            compare,
        }
    }
}
