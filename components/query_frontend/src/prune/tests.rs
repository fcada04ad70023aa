use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use prost::Message as _;
use vivace_model::Partitions;
use vivace_protocol::otlp::{ScanOptions, Scanner};
use vivace_protocol::tempopb::{
    PartialStatus, Resource, ResourceSpans, ScopeSpans, Span, Status, Trace, TraceByIdResponse,
    Value,
};
use vivace_protocol::trace::Fragment;
use vivace_shards::BoxError;
use vivace_shards::sim::{Ended, Sim};

use super::*;
use crate::by_id::stub::{Rank, describe};
use crate::params::parse_pruning;
use crate::query::pairs;
use crate::spans::{SERVICE_NAME, array, attribute, entries, key_value};
use crate::trace_filter::{SpanIds, add_reason};

const MILLI: u64 = 1_000_000;

/// It starts at `id` milliseconds and lasts as long. Parent 0 is none.
fn span(id: u64, parent: u64, name: &str) -> Span {
    Span {
        trace_id: vec![7; 16],
        span_id: id.to_be_bytes().into(),
        parent_span_id: if parent == 0 {
            Vec::new()
        } else {
            parent.to_be_bytes().into()
        },
        name: name.into(),
        start_time_unix_nano: id * MILLI,
        end_time_unix_nano: 2 * id * MILLI,
        ..Span::default()
    }
}

fn of_service(service: &str, spans: Vec<Span>) -> ResourceSpans {
    ResourceSpans {
        resource: Some(Resource {
            attributes: vec![key_value(
                SERVICE_NAME.into(),
                Value::String(service.into()),
            )],
            ..Resource::default()
        }),
        scope_spans: vec![ScopeSpans {
            spans,
            ..ScopeSpans::default()
        }],
        ..ResourceSpans::default()
    }
}

/// Makes the changes in the trace as it is, with its duplicates.
async fn apply(answer: &mut TraceByIdResponse, pruning: &Pruning) {
    let trace = answer.trace.as_mut().unwrap();
    // The order of a batch.
    for resource in &mut trace.resource_spans {
        for scope in &mut resource.scope_spans {
            scope.spans.sort_by_key(|span| span.start_time_unix_nano);
        }
    }
    let options = ScanOptions {
        max_attribute_bytes: 0,
        partitions: Partitions::new(1),
    };
    let scanned = Scanner::new().scan("t", &trace.encode_to_vec(), &options);
    let (looks, mut stubs) = (Looks::new(pruning), Vec::new());
    for (_, batch) in scanned.unwrap().batches {
        let rows = 0..batch.view().span_count();
        let fragment = Fragment { batch, rows };
        describe(
            &fragment,
            Rank::Stored,
            &SpanIds::new(),
            Some(&looks),
            &mut stubs,
        )
        .await;
    }
    let (changes, reason) = changes(&stubs, pruning).await;
    let mut changes = stubs.iter().zip(changes);
    for scope in trace
        .resource_spans
        .iter_mut()
        .flat_map(|all| &mut all.scope_spans)
    {
        scope.spans.retain_mut(|span| {
            let (stub, change) = changes.next().unwrap();
            assert_eq!(span.span_id, stub.id.to_be_bytes());
            if let Change::Summary(summary) = &change {
                summary.write_to(span);
            }
            !matches!(change, Change::Removed)
        });
    }
    if let Some(reason) = reason {
        add_reason(answer, reason);
    }
}

fn answer(resource_spans: Vec<ResourceSpans>, params: &str) -> TraceByIdResponse {
    let pruning = parse_pruning(&pairs(params), true).unwrap().unwrap();
    let shared = Arc::new(Mutex::new(TraceByIdResponse {
        trace: Some(Trace { resource_spans }),
        ..TraceByIdResponse::default()
    }));
    let own = Arc::clone(&shared);
    let ended = Sim::new(7).run(move || {
        let (own, pruning) = (Arc::clone(&own), pruning.clone());
        async move {
            let mut answer = std::mem::take(&mut *own.lock().unwrap());
            apply(&mut answer, &pruning).await;
            *own.lock().unwrap() = answer;
            Ok::<(), BoxError>(())
        }
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
    std::mem::take(&mut *shared.lock().unwrap())
}

fn spans_of(answer: &TraceByIdResponse) -> Vec<Span> {
    let spans = entries(answer.trace.as_ref().unwrap());
    spans.map(|entry| entry.span.clone()).collect()
}

fn pruned(spans: Vec<Span>, params: &str) -> Vec<Span> {
    spans_of(&answer(vec![of_service("shop", spans)], params))
}

fn count(span: &Span) -> i64 {
    match attribute(&span.attributes, "aggregation.span_count") {
        Some(Value::Int(count)) => *count,
        _ => 1,
    }
}

/// ID, parent, and how many spans it stands for.
fn outline(spans: &[Span]) -> Vec<(u64, u64, i64)> {
    let number = |id: &[u8]| id.try_into().map_or(0, u64::from_be_bytes);
    let row = |span: &Span| {
        (
            number(&span.span_id),
            number(&span.parent_span_id),
            count(span),
        )
    };
    spans.iter().map(row).collect()
}

fn root_with(leaves: u64) -> Vec<Span> {
    let leaves = (2..2 + leaves).map(|id| span(id, 1, "query"));
    [span(1, 0, "root")].into_iter().chain(leaves).collect()
}

#[test]
fn five_similar_leaves_become_one() {
    let whole = answer(vec![of_service("shop", root_with(4))], "");
    assert_eq!((spans_of(&whole), &*whole.message), (root_with(4), ""));
    assert_eq!(pruned(root_with(4), "span_pruning_min_spans=4").len(), 2);

    let cut = answer(vec![of_service("shop", root_with(5))], "");
    assert_eq!(
        (cut.status, &*cut.message),
        (PartialStatus::Partial as i32, PRUNED)
    );
    let spans = spans_of(&cut);
    assert_eq!(outline(&spans), [(1, 0, 1), (2, 1, 5)]);
    let summary = &spans[1];
    assert_eq!(summary.name, "query");
    assert_eq!(
        (summary.start_time_unix_nano, summary.end_time_unix_nano),
        (2 * MILLI, 12 * MILLI)
    );
    let says = |name: &str| attribute(&summary.attributes, &format!("aggregation.{name}")).cloned();
    assert_eq!(says("is_summary"), Some(Value::Bool(true)));
    for (name, millis) in [("min", 2), ("max", 6), ("total", 20), ("avg", 4)] {
        assert_eq!(
            says(&format!("duration_{name}_ns")),
            Some(Value::Int(millis * 1_000_000))
        );
    }
    let counts = [4, 5, 5, 5, 5, 5, 5, 5, 5, 5, 5, 5].map(Value::Int);
    assert_eq!(says("histogram_bucket_counts"), Some(array(counts)));

    let again = answer(
        vec![of_service(
            "shop",
            [spans.clone(), root_with(20).split_off(8)].concat(),
        )],
        "",
    );
    assert_eq!(
        (spans_of(&again).len(), &*again.message),
        (15, STORED_PRUNED)
    );
}

#[test]
fn name_kind_status_parent_and_service_split_groups() {
    let changes: [fn(&mut Span); 4] = [
        |span| span.name = "other".into(),
        |span| span.kind = 3,
        |span| {
            span.status = Some(Status {
                code: 2,
                message: String::new(),
            })
        },
        |span| span.parent_span_id = vec![9; 8],
    ];
    for change in changes {
        let mut spans = root_with(6);
        change(&mut spans[6]);
        let counts: Vec<i64> = pruned(spans, "").iter().map(count).collect();
        assert_eq!(counts, [1, 5, 1]);
    }
    for (service, left) in [("shop", 2), ("cart", 6)] {
        let other = of_service(service, vec![span(9, 1, "query")]);
        let answer = answer(vec![of_service("shop", root_with(4)), other], "");
        assert_eq!(spans_of(&answer).len(), left);
    }
}

#[test]
fn attributes_split_groups_and_stay_on_the_summary() {
    let mut spans = root_with(10);
    let table = |at: usize| Value::String(["users", "orders"][at % 2].into());
    for (at, span) in spans.iter_mut().enumerate() {
        span.attributes = vec![
            key_value("db.table".into(), table(at)),
            key_value("row".into(), Value::Int(at as i64)),
        ];
    }
    for (group_by, left) in [
        ("", 2),
        ("db", 2),
        ("db.table", 3),
        ("x,+db.*", 3),
        ("d?.*", 3),
        ("(.*)", 2),
        ("*", 11),
    ] {
        let found = pruned(spans.clone(), &format!("span_pruning_group_by={group_by}"));
        assert_eq!(found.len(), left, "{group_by}");
        for (at, span) in found.iter().enumerate() {
            assert_eq!(attribute(&span.attributes, "db.table"), Some(&table(at)));
        }
    }
}

#[test]
fn parents_are_summarized_up_to_the_depth() {
    // Five times: handler > client > query.
    let mut spans = vec![span(1, 0, "root")];
    for id in [10, 20, 30, 40, 50] {
        spans.extend([
            span(id, 1, "handler"),
            span(id + 1, id, "client"),
            span(id + 2, id + 1, "query"),
        ]);
    }
    let depth = |depth: i32| {
        pruned(
            spans.clone(),
            &format!("span_pruning_max_parent_depth={depth}"),
        )
    };
    assert_eq!((depth(0), depth(1)), (spans.clone(), spans.clone()));
    let all = [(1, 0, 1), (10, 1, 5), (11, 10, 5), (12, 11, 5)];
    assert_eq!(
        (outline(&depth(2)), outline(&depth(-1))),
        (all.into(), all.into())
    );

    // A parent with a child that is not summarized stays.
    let mut spans = vec![
        span(1, 0, "root"),
        span(2, 1, "batch"),
        span(3, 1, "batch"),
        span(4, 1, "batch"),
    ];
    spans.extend((10..25).map(|id| span(id, id / 5, "query")));
    spans.push(span(30, 4, "commit"));
    let expected = [
        (1, 0, 1),
        (2, 1, 2),
        (4, 1, 1),
        (10, 2, 10),
        (20, 4, 5),
        (30, 4, 1),
    ];
    assert_eq!(outline(&pruned(spans, "")), expected);
}

#[test]
fn deep_and_wide_traces_need_no_stack() {
    let chain = |first: u64| {
        (first..first + 50_000)
            .map(move |id| span(id, if id == first { 1 } else { id - 1 }, "step"))
    };
    let spans = root_with(50_000)
        .into_iter()
        .chain(chain(100_000))
        .chain(chain(200_000));
    let found = pruned(
        spans.collect(),
        "span_pruning_max_parent_depth=-1&span_pruning_min_spans=2",
    );
    assert_eq!(found.len(), 50_002);
}

#[test]
fn any_graph_keeps_its_count_and_its_parents() {
    let mut seed = 5u64;
    let mut below = |bound: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) % bound
    };
    let mut summaries = 0;
    for round in 0..300 {
        let mut spans = Vec::new();
        for id in 1..=40 {
            // Duplicate IDs, cycles and missing parents among ordinary spans.
            let own = if below(15) == 0 { 1 + below(40) } else { id };
            let parent = if below(10) == 0 {
                below(50)
            } else {
                below(id.min(12))
            };
            spans.push(span(own, parent, ["a", "a", "b"][below(3) as usize]));
        }
        let params = format!(
            "span_pruning_min_spans=2&span_pruning_max_parent_depth={}",
            round % 4 - 1
        );
        let found = pruned(spans.clone(), &params);
        assert_eq!(found.iter().map(count).sum::<i64>(), 40);
        let ids = |spans: &[Span]| {
            spans
                .iter()
                .map(|span| span.span_id.clone())
                .collect::<HashSet<_>>()
        };
        let (before, after) = (ids(&spans), ids(&found));
        for span in &found {
            assert_eq!(
                before.contains(&span.parent_span_id),
                after.contains(&span.parent_span_id)
            );
        }
        summaries += found.iter().filter(|span| count(span) > 1).count();
    }
    assert!(summaries > 1000, "{summaries}");
}
