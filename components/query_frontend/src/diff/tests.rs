use std::sync::{Arc, Mutex};

use serde_json::{Value as Json, json};
use vivace_protocol::tempopb::otlp::Value;
use vivace_protocol::tempopb::{
    AnyValue, KeyValue, Resource, ResourceSpans, ScopeSpans, Span, Status, Trace,
};
use vivace_shards::BoxError;
use vivace_shards::sim::{Ended, Sim};

use super::*;

fn text(key: &str, value: &str) -> KeyValue {
    KeyValue {
        key: key.to_owned(),
        value: Some(AnyValue {
            value: Some(Value::String(value.to_owned())),
        }),
    }
}

/// Id, parent (0: none), name, milliseconds, whether it failed; service `shop`.
fn trace(spans: &[(u8, u8, &str, u64, bool)]) -> Trace {
    let spans = spans
        .iter()
        .map(|&(id, parent, name, millis, failed)| Span {
            span_id: vec![id; 8],
            parent_span_id: match parent {
                0 => Vec::new(),
                parent => vec![parent; 8],
            },
            name: name.to_owned(),
            kind: 2,
            start_time_unix_nano: u64::from(id),
            end_time_unix_nano: u64::from(id) + millis * 1_000_000,
            attributes: vec![text("run", &format!("of {millis}"))],
            status: failed.then(|| Status {
                code: 2,
                message: String::new(),
            }),
            ..Span::default()
        });
    Trace {
        resource_spans: vec![ResourceSpans {
            resource: Some(Resource {
                attributes: vec![text("service.name", "shop")],
                ..Resource::default()
            }),
            scope_spans: vec![ScopeSpans {
                spans: spans.collect(),
                ..ScopeSpans::default()
            }],
            ..ResourceSpans::default()
        }],
    }
}

fn compared(base: &Trace, compare: &Trace, format: Format) -> Json {
    let found = Arc::new(Mutex::new(String::new()));
    let (to, traces) = (Arc::clone(&found), (base.clone(), compare.clone()));
    let ended = Sim::new(7).run(move || {
        let (to, (base, compare)) = (Arc::clone(&to), traces.clone());
        async move {
            let ids = ["a".to_owned(), "b".to_owned()];
            *to.lock().unwrap() = diff(ids, &base, &compare, format).await?;
            Ok::<(), BoxError>(())
        }
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
    serde_json::from_str(&found.lock().unwrap()).unwrap()
}

#[test]
fn changes_are_told_span_by_span() {
    let base = trace(&[
        (1, 0, "GET /", 10, false),
        (2, 1, "query", 5, false),
        (3, 1, "render", 2, false),
        (4, 3, "part", 1, false),
    ]);
    let compare = trace(&[
        (9, 0, "GET /", 90, true),
        (11, 9, "query", 5, false),
        (12, 9, "query", 70, false),
    ]);
    let patch = compared(&base, &compare, Format::Patch);
    assert_eq!(patch["version"], "trace-patch-v0");
    assert_eq!(patch["base"], json!({"traceId": "a", "spanCount": 4}));
    let expected = json!({
        "spanCountA": 4, "spanCountB": 3, "matchedSpans": 2, "modifiedSpans": 1, "addedSpans": 1, "removedSpans": 2,
        "fieldChanges": 2, "attributeChanges": 1, "eventChanges": 0, "truncated": false
    });
    assert_eq!(patch["stats"], expected);
    let changes = &patch["modified"][0]["changes"];
    assert_eq!(
        changes[0],
        json!({"op": "modify", "target": {"type": "field", "name": "duration_nanos"}, "before": 10_000_000, "after": 90_000_000})
    );
    assert_eq!(changes[1]["after"], "STATUS_CODE_ERROR");
    assert_eq!(
        changes[2]["target"],
        json!({"type": "attribute", "scope": "span", "key": "run"})
    );
    assert_eq!(
        patch["added"][0]["target"],
        json!({"type": "span", "parentPath": [0], "index": 1})
    );
    assert_eq!(patch["added"][0]["span"]["duration_nanos"], 70_000_000);
    let removed = patch["removed"].as_array().unwrap().iter();
    let removed: Vec<_> = removed.map(|one| &one["span"]["path"]).collect();
    assert_eq!(removed, [&json!([0, 1]), &json!([0, 1, 0])]);
    assert_eq!(patch["warnings"][0]["code"], "ambiguous_span_match");

    let summary = compared(&base, &compare, Format::Summary);
    assert_eq!(
        summary["signals"],
        json!({"traceLatency": "increased", "sumSpanDuration": "increased", "errors": "increased", "spanCount": "decreased", "structure": "changed"})
    );
    assert_eq!(summary["stats"]["traceLatencyDeltaMs"], 80);
    assert_eq!(summary["trust"]["matchedSpanRatio"], 0.5);
    assert_eq!(
        summary["services"][0],
        json!({"name": "shop", "sumSpanDurationDeltaMs": 147, "modified": 1, "added": 1, "removed": 2})
    );
    let composed = compared(&base, &compare, Format::Composed);
    assert_eq!(
        (&composed["summary"], &composed["patch"]),
        (&summary, &patch)
    );
}

#[test]
fn durations_change_when_half_as_much_comes_on_top() {
    for (before, after, changed) in [
        (10, 14, 0),
        (10, 15, 1),
        (15, 10, 1),
        (14, 10, 0),
        (0, 1, 1),
    ] {
        let of = |millis| trace(&[(1, 0, "GET /", millis, false)]);
        let stats = &compared(&of(before), &of(after), Format::Patch)["stats"];
        assert_eq!(stats["fieldChanges"], changed, "{before} ms, then {after}");
    }
}

#[test]
fn a_trace_does_not_differ_from_itself() {
    let odd = trace(&[
        (1, 1, "own parent", 3, false),
        (2, 3, "circle", 3, false),
        (3, 2, "circle", 3, true),
        (4, 9, "orphan", 3, false),
    ]);
    for trace in [&odd, &trace(&[])] {
        let patch = compared(trace, trace, Format::Patch);
        for list in ["modified", "added", "removed", "warnings"] {
            assert_eq!(patch[list], json!([]), "{list}");
        }
        let summary = compared(trace, trace, Format::Summary);
        assert_eq!(summary["changedServices"], json!([]));
        assert_eq!(summary["trust"]["matchedSpanRatio"], 1.0);
    }
    assert_eq!(
        compared(&odd, &odd, Format::Patch)["stats"]["matchedSpans"],
        4
    );
}

#[test]
fn large_patches_are_cut_or_left_out() {
    // Each span below the one before: paths are long.
    let chain = |name: &str| {
        let mut deep = trace(&[]);
        let spans = (1..4000_u64).map(|id| Span {
            span_id: id.to_be_bytes().to_vec(),
            parent_span_id: (id - 1).to_be_bytes().to_vec(),
            name: name.to_owned(),
            ..Span::default()
        });
        deep.resource_spans[0].scope_spans[0].spans = spans.collect();
        deep
    };
    let patch = compared(&chain("a"), &chain("b"), Format::Patch);
    let stats = &patch["stats"];
    assert_eq!(
        (&stats["removedSpans"], &stats["truncated"]),
        (&json!(3999), &json!(true))
    );
    assert!(patch["removed"].as_array().unwrap().len() < 3999);
    let composed = compared(&chain("a"), &chain("b"), Format::Composed);
    assert_eq!(composed["patchOmitted"]["reason"], "over_budget");
    assert!(composed.get("patch").is_none());
}
