//! The rules for Zipkin v1 spans, in JSON and Thrift.

use std::net::{Ipv4Addr, Ipv6Addr};

use serde_json::{Value, json};
use vivace_formats::{Format, Options};

use crate::encode::Thrift::{self, I16, I32, I64, List, Struct};
use crate::encode::binary;
use crate::otlp::{assert_members, flat, one_span, parsing_tags, request};

fn to_json(mut span: Value) -> Vec<u8> {
    (span["traceId"], span["id"]) = (json!("00000000000000a1"), json!("00000000000000a0"));
    json!([span]).to_string().into_bytes()
}

fn thrift_list(mut fields: Vec<(i16, Thrift)>) -> Vec<u8> {
    fields.extend([(1, I64(0xa1)), (4, I64(0xa0))]);
    List(vec![Struct(fields)]).encode(false)
}

fn to_thrift(span: &Value) -> Vec<u8> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let number = |value: &Value| I64(value.as_i64().unwrap_or(0));
    let host = |one: &Value| {
        let host = &one["endpoint"];
        let v4 = text(&host["ipv4"]).parse().map_or(0, Ipv4Addr::to_bits);
        let v6 = text(&host["ipv6"]).parse::<Ipv6Addr>();
        Struct(vec![
            (1, I32(v4 as i32)),
            (2, I16(host["port"].as_i64().unwrap_or(0) as i16)),
            (3, binary(text(&host["serviceName"]))),
            (4, binary(v6.map_or(Vec::new(), |v6| v6.octets().to_vec()))),
        ])
    };
    let list = |name: &str| span[name].as_array().into_iter().flatten();
    let value = |one: &Value| (2, binary(text(&one["value"])));
    let annotations = list("annotations").map(|one| {
        Struct(vec![
            (1, number(&one["timestamp"])),
            value(one),
            (3, host(one)),
        ])
    });
    let tags = list("binaryAnnotations").map(|one| {
        let key = binary(text(&one["key"]));
        Struct(vec![(1, key), value(one), (3, I32(6)), (4, host(one))])
    });
    thrift_list(vec![
        (6, List(annotations.collect())),
        (8, List(tags.collect())),
        (10, number(&span["timestamp"])),
        (11, number(&span["duration"])),
    ])
}

#[track_caller]
fn check(span: Value, expected: Value) {
    let thrift = one_span(Format::ZipkinV1Thrift, &to_thrift(&span));
    assert_members(&thrift, &expected, ("Thrift", &span));
    let json = one_span(Format::ZipkinV1Json, &to_json(span.clone()));
    assert_members(&json, &expected, ("JSON", &span));
}

fn tagged(tags: &Value) -> Value {
    let tags = tags.as_object().expect("an object").iter();
    let tags = tags.map(|(key, value)| json!({"key": key, "value": value}));
    json!({"timestamp": 1, "binaryAnnotations": tags.collect::<Value>()})
}

#[test]
fn the_first_core_annotation_gives_the_kind() {
    for (first, kind) in [
        ("cs", "client"),
        ("cr", "client"),
        ("sr", "server"),
        ("ss", "server"),
        ("ms", "producer"),
        ("mr", "consumer"),
    ] {
        let all = [("ws", 5), (first, 9), ("cs", 3), ("sr", 0)];
        let all = all.map(|(value, time)| json!({"value": value, "timestamp": time}));
        let events = json!([{"time": 5000, "name": "ws"}]);
        let expected = json!({"kind": kind, "events": events, "start": 3000, "end": 9000});
        check(json!({"annotations": all, "duration": 100}), expected);
        let timed = json!({"annotations": all, "timestamp": 20, "duration": 100});
        check(timed, json!({"start": 20_000, "end": 120_000}));
    }
}

#[test]
fn without_any_time_a_span_starts_at_zero() {
    let span = one_span(Format::ZipkinV1Thrift, &to_thrift(&json!({})));
    assert_members(
        &span,
        &json!({"start": null, "end": null, "attributes": null}),
        (),
    );
    let span = one_span(Format::ZipkinV1Json, &to_json(json!({})));
    let attributes = json!({"otel.zipkin.absentField.startTime": true});
    assert_members(
        &span,
        &json!({"start": null, "end": null, "attributes": attributes}),
        (),
    );
}

#[test]
fn the_service_has_fallbacks() {
    let host = |name: &str| json!({"serviceName": name, "ipv4": "200.0.0.1", "ipv6": "::1", "port": 40000});
    let mut span = json!({
        "timestamp": 1,
        "annotations": [
            {"value": "other", "endpoint": host("event")},
            {"value": "sr", "endpoint": host("")},
            {"value": "ss", "endpoint": host("core")},
            {"value": "cs", "endpoint": host("later")},
        ],
        "binaryAnnotations": [
            {"key": "lc", "value": "local"},
            {"key": "a", "value": "", "endpoint": host("first")},
            {"key": "b", "value": "", "endpoint": host("last")},
            {"key": "sa", "value": "1", "endpoint": host("remote")},
        ],
    });
    let resource =
        json!({"service.name": "core", "ipv4": "200.0.0.1", "ipv6": "::1", "port": "40000"});
    let attributes = json!({"component": "local", "a": "", "b": "", "sa": "1"});
    check(
        span.clone(),
        json!({"resource": resource, "attributes": attributes}),
    );
    span["annotations"] = json!([]);
    let named = |name: &str| json!({"resource": {"service.name": name}});
    check(span, named("last"));
    check(tagged(&json!({"lc": "local"})), named("local"));
    check(tagged(&json!({})), named("unknown-service"));
}

#[test]
fn the_first_tag_that_is_present_gives_the_status() {
    let (census, otel, http) = ("census.status_code", "otel.status_code", "http.status_code");
    let (described, message) = ("otel.status_description", "http.status_message");
    #[rustfmt::skip]
    let cases = [
        (json!({census: "0", otel: "2", "error": "", "census.status_description": "c", described: "o"}), Some("ok"), Some("c")),
        (json!({census: "5", "opencensus.status_description": "c"}), Some("error"), Some("c")),
        (json!({otel: "0", "error": "x"}), None, None),
        (json!({otel: "1", http: "500"}), Some("ok"), None),
        (json!({otel: "2", described: "o"}), Some("error"), Some("o")),
        (json!({otel: "ERROR"}), None, None),
        (json!({"error": "false", described: "o", http: "200"}), Some("error"), Some("o")),
        (json!({http: "399"}), None, None),
        (json!({http: "400", message: "m"}), Some("error"), Some("m")),
    ];
    for (tags, status, message) in cases {
        let mut left = tags.as_object().expect("an object").clone();
        left.retain(|key, _| key.starts_with("http."));
        let left = (!left.is_empty()).then_some(left);
        check(
            tagged(&tags),
            json!({"status": status, "message": message, "attributes": left}),
        );
    }
    let kept = json!({"span.kind": "server", "w3c.tracestate": "a=b"});
    check(
        tagged(&kept),
        json!({"kind": null, "state": null, "attributes": kept}),
    );
}

#[test]
fn json_values_may_be_booleans_and_numbers() {
    let tags = json!({"sa": true, "i": -3, "d": 0.25});
    let span = one_span(Format::ZipkinV1Json, &to_json(tagged(&tags)));
    assert_eq!(span["attributes"], tags);
}

#[test]
fn only_json_parses_string_tags() {
    let span = tagged(&json!({"n": "7"}));
    let value = |format, input: &[u8], options: Options| {
        flat(&request(format, input, &options))[0]["attributes"]["n"].clone()
    };
    assert_eq!(
        value(Format::ZipkinV1Thrift, &to_thrift(&span), parsing_tags()),
        "7"
    );
    assert_eq!(
        value(Format::ZipkinV1Json, &to_json(span), parsing_tags()),
        7
    );
}

#[test]
fn thrift_values_are_typed_and_signed() {
    let unreadable = json!("<value does not match its annotation type>");
    for (value_type, bytes, expected) in [
        (0, &[1][..], json!(true)),
        (0, &[0], json!(false)),
        (1, &[0xfb, 0xff], json!("+/8=")),
        (2, &[0xff; 2], json!(-1)),
        (3, &[0xff; 4], json!(-1)),
        (4, &[0xff; 8], json!(-1)),
        (5, &1.5_f64.to_be_bytes(), json!(1.5)),
        (6, b"text", json!("text")),
        (0, &[], unreadable.clone()),
        (3, &[1], unreadable.clone()),
        (7, &[1], unreadable),
    ] {
        let tag = Struct(vec![
            (1, binary("k")),
            (2, binary(bytes)),
            (3, I32(value_type)),
        ]);
        let span = one_span(
            Format::ZipkinV1Thrift,
            &thrift_list(vec![(8, List(vec![tag]))]),
        );
        assert_eq!(span["attributes"]["k"], expected, "{value_type} {bytes:?}");
    }
}
