//! The rules for Jaeger's spans, in every encoding that they apply to.

use serde_json::{Value, json};
use vivace_formats::{Format, Options};

use crate::encode::Thrift::{Bool, Double, I16, I32, List, Map, Struct};
use crate::encode::{binary, proto};
use crate::jaeger_encode::{CHILD_OF, FOLLOWS_FROM, OTHERS, Span, THRIFT, framed};
use crate::otlp::{assert_members, flat, one_span, request, spans};

#[track_caller]
fn check_in(formats: &[Format], span: &Span, expected: &Value) {
    for &format in formats {
        let translated = one_span(format, &span.encode(format));
        assert_members(&translated, expected, (format, &span.tags));
    }
}

#[track_caller]
fn check(span: &Span, expected: &Value) {
    check_in(&[&THRIFT[..], &OTHERS].concat(), span, expected);
}

fn tagged(tags: Value) -> Span {
    Span {
        tags,
        ..Span::default()
    }
}

#[test]
fn tags_keep_their_types_and_the_last_value_wins() {
    let tags = json!({
        "s": "größe", "empty": "", "": "no key", "b": false, "i": i64::MIN, "d": 2.0, "x": [0, 255, 254],
        "long": "y".repeat(20_000), "otel.dropped_links_count": 3,
    });
    check(&tagged(tags.clone()), &json!({"attributes": tags}));
    let repeated = json!([{"a": 1, "span.kind": "client"}, {"a": "2", "span.kind": "consumer"}]);
    let expected = json!({"attributes": {"a": "2"}, "kind": "consumer"});
    check(&tagged(repeated), &expected);
}

#[test]
fn long_lists_of_tags_follow_the_same_rules() {
    let many = |value: i64| {
        (0..300)
            .map(|at| (format!("k{at}"), value))
            .collect::<Value>()
    };
    let tags = json!([many(1), {"span.kind": "producer"}, many(2)]);
    let expected = json!({"attributes": many(2), "kind": "producer"});
    check(&tagged(tags), &expected);
}

#[test]
fn an_unknown_tag_type_becomes_a_note() {
    let tag = proto().bytes(1, "k").number(2, 9);
    let input = Span::default().proto().bytes(8, tag);
    let expected = json!({"attributes": {"k": "<Unknown Jaeger TagType \"9\">"}});
    assert_members(&one_span(Format::JaegerProtoSpan, &input.0), &expected, ());
}

#[test]
fn the_kind_tag_is_always_removed() {
    for kind in ["client", "server", "producer", "consumer", "internal"] {
        let expected = json!({"kind": kind, "attributes": null});
        check(&tagged(json!({"span.kind": kind})), &expected);
    }
    for kind in [json!("SERVER"), json!(2)] {
        let expected = json!({"kind": null, "attributes": null});
        check(&tagged(json!({"span.kind": kind})), &expected);
    }
}

#[test]
fn the_first_rule_that_matches_gives_the_status() {
    let (code, description) = ("otel.status_code", "otel.status_description");
    let (http, message) = ("http.status_code", "http.status_message");
    // Tags, status, message, and the keys that stay.
    #[rustfmt::skip]
    let cases: [(_, _, _, &[&str]); _] = [
        (json!({"error": true, code: "OK", description: "d", message: "m"}), Some("error"), Some("d"), &[message]),
        (json!({"error": true, message: "m"}), Some("error"), Some("m"), &[message]),
        (json!({"error": "true", description: "d"}), None, None, &["error", description]),
        (json!({"error": false, code: "oK"}), Some("ok"), None, &["error"]),
        (json!({code: "error", description: "d"}), Some("error"), Some("d"), &[]),
        (json!({code: "other", description: "d", http: 500}), None, Some("d"), &[http]),
        (json!({code: 2, http: 500}), None, None, &[http]),
        (json!({http: "503", message: "m", description: "d"}), Some("error"), Some("m"), &[http, message, description]),
        (json!({http: 404, message: "m", "span.kind": "server"}), None, None, &[http, message]),
        (json!({http: 404, "span.kind": "client"}), Some("error"), None, &[http]),
        (json!({http: 500, "span.kind": "server"}), Some("error"), None, &[http]),
        (json!({http: 100}), None, None, &[http]),
        (json!({http: 398}), None, None, &[http]),
        (json!({http: 399}), Some("error"), None, &[http]),
        (json!({http: 99}), Some("error"), None, &[http]),
        (json!({http: "teapot"}), None, None, &[http]),
    ];
    for (tags, status, message, kept) in cases {
        let left = kept.iter().map(|&key| (key, tags[key].clone()));
        let left = (!kept.is_empty()).then(|| left.collect::<Value>());
        let expected = json!({"status": status, "message": message, "attributes": left});
        check(&tagged(tags), &expected);
    }
}

fn link(kind: &str, trace: &str, id: &str) -> Value {
    json!({"trace": trace, "id": id, "attributes": {"opentracing.ref_type": kind}})
}

fn referring(references: &[(i32, u128, u64)]) -> Span {
    Span {
        references: references.to_vec(),
        ..Span::default()
    }
}

#[test]
fn references_give_the_parent_and_links() {
    let span = referring(&[
        (FOLLOWS_FROM, 0xa1, 1),
        (CHILD_OF, 0xff, 2),
        (CHILD_OF, 0xa1, 3),
        (CHILD_OF, 0xa1, 4),
    ]);
    let links = [
        link("follows_from", "a1", "1"),
        link("child_of", "ff", "2"),
        link("child_of", "a1", "4"),
    ];
    check(&span, &json!({"parent": "3", "links": links}));
    let with_parent = Span { parent: 4, ..span };
    let links = json!([links[0], links[1], link("child_of", "a1", "3")]);
    check_in(
        &THRIFT,
        &with_parent,
        &json!({"parent": "4", "links": links}),
    );

    let span = referring(&[(FOLLOWS_FROM, 0xff, 1), (FOLLOWS_FROM, 0xa1, 2)]);
    let links = [
        link("follows_from", "ff", "1"),
        link("follows_from", "a1", "2"),
    ];
    check(&span, &json!({"parent": "2", "links": links}));
    check(&referring(&[(CHILD_OF, 0xff, 1)]), &json!({"parent": null}));
}

#[test]
fn a_child_of_another_trace_with_the_parents_span_id_stays_a_link() {
    let span = referring(&[(CHILD_OF, 0xa1, 7), (CHILD_OF, 0xff, 7)]);
    let links = [link("child_of", "ff", "7")];
    check(&span, &json!({"parent": "7", "links": links}));
}

#[test]
fn negative_durations_are_kept() {
    let span = Span {
        duration: -250,
        ..Span::default()
    };
    check(&span, &json!({"start": 1_000_000, "end": 750_000}));
}

#[test]
fn a_span_without_a_start_time_starts_at_zero() {
    let ids = proto().bytes(1, [1; 8]).bytes(2, [2; 8]);
    let input = ids.bytes(7, proto().number(2, 5));
    let expected = json!({"trace": "101010101010101", "start": null, "end": 5, "resource": null});
    assert_members(&one_span(Format::JaegerProtoSpan, &input.0), &expected, ());
    let year_one = Span {
        start: -62_135_596_800_000_000,
        ..Span::default()
    };
    check(&year_one, &json!({"start": null, "end": 5000}));
}

#[test]
fn logs_become_events() {
    let span = Span {
        logs: vec![
            (1, json!({"event": "retry", "attempt": 2})),
            (2, json!({"event": 5, "level": "warn"})),
            (3, json!({})),
        ],
        ..Span::default()
    };
    let events = json!([
        {"time": 1000, "name": "retry", "attributes": {"attempt": 2}},
        {"time": 2000, "attributes": {"level": "warn"}},
        {"time": 3000},
    ]);
    check(&span, &json!({"events": events}));
}

#[test]
fn trace_state_and_scope_stay_attributes_only_in_thrift() {
    let tags =
        json!({"w3c.tracestate": "a=b", "otel.scope.name": "lib", "otel.scope.version": "1"});
    let span = tagged(tags.clone());
    let lifted = json!({"state": "a=b", "scope": "lib", "version": "1", "attributes": null});
    check_in(&OTHERS, &span, &lifted);
    let kept = json!({"state": null, "scope": null, "attributes": tags});
    check_in(&THRIFT, &span, &kept);
    let alone = json!({"otel.scope.version": "1"});
    check(
        &tagged(alone.clone()),
        &json!({"version": null, "attributes": alone}),
    );
}

#[test]
fn the_process_becomes_the_resource() {
    let process = |service, process_tags| Span {
        service,
        process_tags,
        ..Span::default()
    };
    let span = process(
        "a",
        json!({"service.name": "b", "jaeger.version": "Go-2", "pid": 7}),
    );
    let resource =
        json!({"service.name": "b", "opencensus.exporterversion": "Jaeger-Go-2", "pid": 7});
    check(&span, &json!({"resource": resource}));
    let both = json!({"hostname": "old", "host.name": "new"});
    check(&process("", both.clone()), &json!({"resource": both}));
    let name = "OTLPResourceNoServiceName";
    let nameless = process(name, json!({"a": 1}));
    check_in(&OTHERS, &nameless, &json!({"resource": null}));
    let resource = json!({"service.name": name, "a": 1});
    check_in(&THRIFT, &nameless, &json!({"resource": resource}));
}

#[test]
fn spans_are_grouped_by_process_and_scope() {
    let span = |id, own: Option<&str>, scope| {
        let tags = json!({"otel.scope.name": scope});
        let span = Span { id, ..tagged(tags) }.proto();
        span.repeated(10, own.map(|name| proto().bytes(1, name)))
    };
    let all = [
        span(1, None, "x"),
        span(2, Some("own"), "x"),
        span(3, Some("batch"), "y"),
        span(4, Some("own"), "x"),
        span(5, None, "x"),
    ];
    let batch = proto().repeated(1, all).bytes(2, proto().bytes(1, "batch"));
    let input = proto().bytes(1, batch).0;
    let request = request(Format::JaegerProtoRequest, &input, &Options::default());
    let scopes = request
        .resource_spans
        .iter()
        .map(|one| one.scope_spans.len());
    assert_eq!(scopes.collect::<Vec<_>>(), [2, 1]);
    let spans = flat(&request).into_iter();
    let spans =
        spans.map(|span| json!([span["id"], span["resource"]["service.name"], span["scope"]]));
    let expected = json!([
        ["1", "batch", "x"],
        ["5", "batch", "x"],
        ["3", "batch", "y"],
        ["2", "own", "x"],
        ["4", "own", "x"],
    ]);
    assert_eq!(spans.collect::<Value>(), expected);
}

#[test]
fn thrift_fields_come_in_any_order_and_unknown_ones_are_skipped() {
    let span = crate::vectors::jaeger();
    let unknown = Struct(vec![
        (1, Bool(true)),
        (2, List(vec![Bool(true), Bool(false)])),
        (3, Map(vec![(binary("k"), List(vec![I16(-1); 20]))])),
        (4, Map(Vec::new())),
        (300, Double(0.5)),
    ]);
    let mut fields = span.thrift_fields();
    fields.reverse();
    fields.extend([(99, unknown.clone()), (5, I32(1))]);
    let all = List(vec![Struct(fields)]);
    let batch = Struct(vec![(4, unknown), (2, all), (1, span.thrift_process())]);
    for format in THRIFT {
        let input = [framed(format, &batch), b"trailing".to_vec()].concat();
        assert_eq!(spans(format, &input), spans(format, &span.encode(format)));
    }
}

#[test]
fn packets_may_be_calls_and_have_the_old_header() {
    let (compact, strict) = (Format::JaegerAgentCompact, Format::JaegerAgentBinary);
    let expected = spans(compact, &Span::default().encode(compact));
    let mut call = Span::default().encode(compact);
    call[1] = 0x21;
    assert_eq!(spans(compact, &call), expected);
    let mut call = Span::default().encode(strict);
    call[3] = 1;
    assert_eq!(spans(strict, &call), expected);
    let old = [&call[4..17], &[4], &call[17..]].concat();
    assert_eq!(spans(strict, &old), expected);
}

#[test]
fn protobuf_json_has_several_spellings() {
    let input = br#"{"trace_id":"__________8","span_id":"\/wAAAAAAAAE=","operation_name":"op","flags":1,"logs":null,
        "start_time":"1970-01-01T01:00:01.000000002+01:00","duration":"3s",
        "tags":[{"key":"i","v_type":2,"v_int64":-4},{"key":"d","vFloat64":"1.5","vType":"FLOAT64"}]}"#;
    let expected = json!({
        "trace": "ffffffffffffffff", "id": "ff00000000000001", "name": "op", "start": 1_000_000_002, "end": 4_000_000_002_u64,
        "attributes": {"i": -4, "d": 1.5},
    });
    assert_eq!(one_span(Format::JaegerJsonSpan, input), expected);
}

#[test]
fn each_trace_of_a_download_has_its_own_processes() {
    let trace = |id: &str, service: &str| {
        let tags = json!([
            {"key": "big", "type": "int64", "value": "9007199254740993"},
            {"key": "whole", "type": "float64", "value": 3},
            {"key": "list", "type": "string", "value": [1, 2]},
        ]);
        json!({
            "spans": [{"traceID": id, "spanID": "2", "parentSpanID": "1", "processID": "p2", "tags": tags}],
            "processes": {"p1": {"serviceName": "unused"}, "p2": {"serviceName": service}},
        })
    };
    let expected = |id: &str, service: &str| {
        let attributes = json!({"big": 9_007_199_254_740_993_i64, "whole": 3.0, "list": "[1,2]"});
        json!({"trace": id, "id": "2", "parent": "1", "resource": {"service.name": service}, "attributes": attributes})
    };
    let download = format!(
        "{:#}",
        json!({"data": [trace("a", "one"), trace("b", "two")]})
    );
    let download = download.replace("\n", "\r\n");
    let mut translated = spans(Format::JaegerUiJson, download.as_bytes());
    for span in &mut translated {
        let list = span["attributes"]["list"].as_str().expect("text");
        span["attributes"]["list"] = json!(list.replace(char::is_whitespace, ""));
    }
    assert_eq!(translated, [expected("a", "one"), expected("b", "two")]);
    let bare = trace("c", "three").to_string();
    let bare = one_span(Format::JaegerUiJson, bare.as_bytes());
    assert_eq!(bare, expected("c", "three"));
}

#[test]
fn tags_as_fields_of_elasticsearch_are_tags() {
    let stored = |member: &str, of: fn(Value) -> Value| {
        let tags = of(json!({"error": true, "http.status_code": 503, "span.kind": "server"}));
        let process = json!({"serviceName": "billing", member: of(json!({"host.name": "a"}))});
        let trace =
            json!({"spans": [{"traceID": "1", "spanID": "2", member: tags, "process": process}]});
        one_span(Format::JaegerUiJson, trace.to_string().as_bytes())
    };
    let listed = stored("tags", |tags| {
        tags.as_object()
            .unwrap()
            .iter()
            .map(|(key, value)| json!({"key": key, "value": value}))
            .collect()
    });
    assert_eq!(listed["resource"]["host.name"], "a");
    assert_eq!(
        stored("tag", |tags| tags
            .to_string()
            .replace('.', "@")
            .parse()
            .unwrap()),
        listed
    );
}

#[test]
fn the_current_name_of_the_http_status_fails_a_span_too() {
    let [mut older, current] = ["http.status_code", "http.response.status_code"].map(|key| {
        one_span(
            Format::JaegerUiJson,
            &tagged(json!({key: 503})).encode(Format::JaegerUiJson),
        )
    });
    older["attributes"] = current["attributes"].clone();
    assert_eq!(older, current);
}
