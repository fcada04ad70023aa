//! The rules for Zipkin v2 spans, in JSON and protobuf.

use std::net::IpAddr;

use serde_json::{Value, json};
use vivace_formats::{Format, Options};

use crate::encode::{Proto, proto};
use crate::otlp::{assert_members, flat, one_span, parsing_tags, request, spans};

const BOTH: [Format; 2] = [Format::ZipkinV2Json, Format::ZipkinV2Proto];

/// Spans as in JSON; their IDs and timestamp have defaults.
fn encode(format: Format, spans: &[Value]) -> Vec<u8> {
    let complete = spans.iter().map(|members| {
        let mut span = json!({"traceId": "a1", "id": "a0", "timestamp": 1000});
        for (name, value) in members.as_object().expect("an object") {
            span[name] = value.clone();
        }
        span
    });
    match format {
        Format::ZipkinV2Json => complete.collect::<Value>().to_string().into_bytes(),
        _ => proto().repeated(1, complete.map(|span| to_proto(&span))).0,
    }
}

fn to_proto(span: &Value) -> Proto {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let number = |value: &Value| value.as_i64().unwrap_or(0);
    let id = |value: &Value| {
        u128::from_str_radix(&text(value), 16)
            .unwrap_or(0)
            .to_be_bytes()
    };
    let address = |value: &Value| match text(value).parse() {
        Ok(IpAddr::V4(address)) => address.octets().to_vec(),
        Ok(IpAddr::V6(address)) => address.octets().to_vec(),
        Err(_) => Vec::new(),
    };
    let endpoint = |value: &Value| {
        proto()
            .bytes(1, text(&value["serviceName"]))
            .bytes(2, address(&value["ipv4"]))
            .bytes(3, address(&value["ipv6"]))
            .number(4, number(&value["port"]))
    };
    let kinds = ["", "CLIENT", "SERVER", "PRODUCER", "CONSUMER"];
    let kind = kinds.iter().position(|&kind| span["kind"] == kind);
    let annotations = span["annotations"].as_array().into_iter().flatten();
    let annotations = annotations.map(|one| {
        (proto().fixed(1, number(&one["timestamp"]) as u64)).bytes(2, text(&one["value"]))
    });
    let tags = span["tags"].as_object().into_iter().flatten();
    let tags = tags.map(|(key, value)| proto().bytes(1, key).bytes(2, text(value)));
    proto()
        .bytes(1, id(&span["traceId"]))
        .bytes(2, &id(&span["parentId"])[8..])
        .bytes(3, &id(&span["id"])[8..])
        .number(4, kind.unwrap_or(0) as i64)
        .bytes(5, text(&span["name"]))
        .fixed(6, number(&span["timestamp"]) as u64)
        .number(7, number(&span["duration"]))
        .bytes(8, endpoint(&span["localEndpoint"]))
        .bytes(9, endpoint(&span["remoteEndpoint"]))
        .repeated(10, annotations)
        .repeated(11, tags)
        .number(13, 1)
}

#[track_caller]
fn check(span: Value, expected: Value) {
    for format in BOTH {
        let translated = one_span(format, &encode(format, std::slice::from_ref(&span)));
        assert_members(&translated, &expected, (format, &span));
    }
}

#[test]
fn a_trace_id_may_have_64_bits() {
    let span = (proto().bytes(1, 0xa1_u64.to_be_bytes())).bytes(3, 0xa0_u64.to_be_bytes());
    let short = proto().bytes(1, span.fixed(6, 1000));
    let long = encode(Format::ZipkinV2Proto, &[json!({})]);
    assert_eq!(
        one_span(Format::ZipkinV2Proto, &short.0),
        one_span(Format::ZipkinV2Proto, &long)
    );
}

#[test]
fn a_tag_that_is_a_number_becomes_its_text() {
    let format = Format::ZipkinV2Json;
    let tagged = |tags| one_span(format, &encode(format, &[json!({"tags": tags})]));
    assert_eq!(
        tagged(json!({"response_size": 37276, "ratio": -1.5})),
        tagged(json!({"response_size": "37276", "ratio": "-1.5"}))
    );
}

#[test]
fn a_span_is_not_its_own_parent() {
    let span = json!({"parentId": "a0", "name": "GET /Users", "shared": true, "debug": true});
    check(
        span,
        json!({"parent": null, "name": "GET /Users", "attributes": null}),
    );
}

#[test]
fn the_kind_tag_counts_only_without_a_kind() {
    for kind in ["CLIENT", "SERVER", "PRODUCER", "CONSUMER"] {
        let tags = json!({"span.kind": "internal"});
        let expected = json!({"kind": kind.to_lowercase(), "attributes": tags});
        check(json!({"kind": kind, "tags": tags}), expected);
    }
    for (tag, kind) in [("internal", Some("internal")), ("server", None)] {
        let span = json!({"kind": "client", "tags": {"span.kind": tag}});
        check(span, json!({"kind": kind, "attributes": null}));
    }
}

#[test]
fn times_may_have_exponents_fractions_and_quotes() {
    let ids = r#""traceId":"0000000000000001","id":"0000000000000001""#;
    for (start, duration) in [
        ("1.798500000001e+15", "2.0"),
        ("1798500000001000.0", "2.7"),
        (r#""1798500000001000""#, r#""2e0""#),
    ] {
        let zipkin = format!(r#"[{{{ids},"timestamp":{start},"duration":{duration}}}]"#);
        let jaeger = format!(
            r#"{{"spans":[{{"traceID":"1","spanID":"1","process":{{"serviceName":"a"}},"startTime":{start},"duration":{duration}}}]}}"#
        );
        for (format, input) in [
            (Format::ZipkinV2Json, &zipkin),
            (Format::ZipkinV1Json, &zipkin),
            (Format::JaegerUiJson, &jaeger),
        ] {
            let span = one_span(format, input.as_bytes());
            assert_eq!(span["start"], 1_798_500_000_001_000_000_u64, "{input}");
            assert_eq!(span["end"], 1_798_500_000_001_002_000_u64, "{input}");
        }
    }
}

#[test]
fn only_json_marks_an_absent_timestamp() {
    let marks = [
        json!({"otel.zipkin.absentField.startTime": true}),
        json!(null),
    ];
    for (format, mark) in BOTH.into_iter().zip(marks) {
        for timestamp in [json!(0), json!(null)] {
            let input = encode(format, &[json!({"timestamp": timestamp, "duration": 7})]);
            let expected = json!({"start": null, "end": 7000, "attributes": mark});
            assert_members(&one_span(format, &input), &expected, format);
        }
    }
}

#[test]
fn endpoints_overwrite_tags() {
    let span = json!({
        "localEndpoint": {"ipv4": "10.0.0.1", "ipv6": "2001:DB8:0:0:0:0:0:1", "port": 65535},
        "remoteEndpoint": {"serviceName": "db", "ipv4": "192.168.0.255"},
        "tags": {"net.host.port": "1", "network.peer.address": "x", "service.peer.name": "y", "net.peer.port": "2"},
    });
    let attributes = json!({
        "network.local.address": "2001:db8::1", "net.host.port": 65535,
        "service.peer.name": "db", "network.peer.address": "192.168.0.255", "net.peer.port": "2",
    });
    check(span, json!({"resource": null, "attributes": attributes}));
}

fn annotated(text: &str) -> Value {
    json!({"annotations": [{"timestamp": 2, "value": text}]})
}

#[test]
fn annotations_may_hold_attributes() {
    let text = r#"ev|{"s":"a|\"b","b":true,"i":3,"w":4.0,"d":0.5,"l":[1],"n":null}|2"#;
    let attributes = json!({"s": "a|\"b", "b": true, "i": 3, "w": 4, "d": 0.5});
    let event = json!({"time": 2000, "name": "ev", "attributes": attributes, "dropped": 2});
    check(annotated(text), json!({"events": [event]}));
}

#[test]
fn other_annotations_with_bars_are_names() {
    for text in [
        "a|b", "a|b|c", "a|b|c|3", "a|{|1", "a|{}|x", "a|{} x|1", "||", "a|{}",
    ] {
        check(
            annotated(text),
            json!({"events": [{"time": 2000, "name": text}]}),
        );
    }
}

#[test]
fn link_tags_count_until_one_is_missing() {
    let tags = json!({
        "otlp.link.0": r#"000000000000000000000000000000ff|0000000000000001|a=b|{"k":"v|w"}|3"#,
        "otlp.link.1": "ff|2|{}|0",
        "otlp.link.2": "no hex|2||{}|0",
        "otlp.link.3": "ee|4||{}|0",
        "otlp.link.5": "ee|5||{}|0",
    });
    let links = json!([
        {"trace": "ff", "id": "1", "state": "a=b", "attributes": {"k": "v|w"}, "dropped": 3},
        {"trace": "ee", "id": "4"},
    ]);
    let left = json!({"otlp.link.2": tags["otlp.link.2"], "otlp.link.5": tags["otlp.link.5"]});
    check(
        json!({"tags": tags}),
        json!({"links": links, "attributes": left}),
    );

    let text = "ff|1||{}|0";
    let tags: Value = (0..129)
        .map(|at| (format!("otlp.link.{at}"), text))
        .collect();
    let links = vec![json!({"trace": "ff", "id": "1"}); 128];
    let expected = json!({"links": links, "attributes": {"otlp.link.128": text}});
    check(json!({"tags": tags}), expected);
}

#[test]
fn tags_give_scope_and_trace_state() {
    let tags = json!({
        "otel.library.name": "lib", "otel.library.version": "1", "otel.scope.name": "s", "w3c.tracestate": "a=b",
    });
    let expected = json!({"scope": "lib", "version": "1", "state": "a=b", "attributes": {"otel.scope.name": "s"}});
    check(json!({"tags": tags}), expected);
    let alone = json!({"tags": {"otel.library.version": "1"}});
    check(alone, json!({"version": null, "attributes": null}));
}

#[test]
fn the_status_code_has_any_case_and_error_wins() {
    let (code, description) = ("otel.status_code", "otel.status_description");
    for (names, status) in [
        (["Ok", "OK", "STATUS_CODE_OK"], Some("ok")),
        (["Error", "ERROR", "STATUS_CODE_ERROR"], Some("error")),
        (["Unset", "2", ""], None),
    ] {
        for name in names {
            let expected = json!({"status": status, "message": "d", "attributes": null});
            check(json!({"tags": {code: name, description: "d"}}), expected);
        }
    }
    for value in ["", "false", "boom"] {
        let expected = json!({"status": "error", "attributes": {"error": value}});
        check(json!({"tags": {"error": value, code: "Ok"}}), expected);
    }
    let expected = json!({"status": "error", "attributes": null});
    check(json!({"tags": {"error": "true"}}), expected);
    let tags = json!({"http.status_code": "500", description: "d"});
    check(
        json!({"tags": tags}),
        json!({"status": null, "attributes": tags}),
    );
}

#[test]
fn string_tags_are_parsed_on_request() {
    let strings = json!({
        "a": "1e3", "b": "+1", "c": "1.", "d": ".5", "e": "True", "f": "", "g": "-", "h": "99999999999999999999",
    });
    let (mut tags, mut parsed) = (strings.clone(), strings);
    for value in [json!(-12), json!(-1.5), json!(true), json!(false)] {
        tags[value.to_string()] = json!(value.to_string());
        parsed[value.to_string()] = value.clone();
    }
    check(json!({"tags": tags}), json!({"attributes": tags}));
    tags["process.pid"] = json!("7");
    for format in BOTH {
        let input = encode(format, &[json!({"tags": tags})]);
        let spans = flat(&request(format, &input, &parsing_tags()));
        let expected = json!({"attributes": parsed, "resource": {"process.pid": "7"}});
        assert_members(&spans[0], &expected, format);
    }
}

#[test]
fn the_service_name_has_several_sources() {
    let named = |tags| json!({"localEndpoint": {"serviceName": "front"}, "tags": tags});
    let tags = json!({"service.name": "tag", "k8s.cronjob.uid": "u", "k8s.pod.ip": "i"});
    let resource = json!({"service.name": "tag", "k8s.cronjob.uid": "u"});
    check(
        named(tags),
        json!({"resource": resource, "attributes": {"k8s.pod.ip": "i"}}),
    );
    let moved = named(json!({"otlp.service.name.source": "faas.name"}));
    check(
        moved,
        json!({"resource": {"faas.name": "front"}, "attributes": null}),
    );
    let nameless = json!({"localEndpoint": {"serviceName": "OTLPResourceNoServiceName"}});
    check(nameless, json!({"resource": null}));
}

#[test]
fn each_distinct_set_of_resource_tags_is_a_resource() {
    let span = |service: &str, host: &str| json!({"localEndpoint": {"serviceName": service}, "tags": {"host.name": host}});
    let all = [
        span("a", "1"),
        span("a", "2"),
        span("", "2"),
        span("a", "1"),
        span("a", "1"),
    ];
    for format in BOTH {
        let request = request(format, &encode(format, &all), &Options::default());
        assert_eq!(request.resource_spans.len(), 3);
        let resources = flat(&request)
            .into_iter()
            .map(|span| span["resource"].clone());
        let of = |host| json!({"service.name": "a", "host.name": host});
        let expected = json!([of("1"), of("1"), of("1"), of("2"), {"host.name": "2"}]);
        assert_eq!(resources.collect::<Value>(), expected);
    }
    let reordered =
        br#"[{"traceId":"1","id":"1","tags":{"host.id":"0","os.type":"x","host.id":"1"}},
        {"traceId":"1","id":"2","tags":{"os.type":"x","host.id":"1"}}]"#;
    let request = request(Format::ZipkinV2Json, reordered, &Options::default());
    assert_eq!(request.resource_spans.len(), 1);
}

#[test]
fn a_list_of_traces_is_taken_too() {
    let input =
        br#"[[{"traceId":"1","id":"1"},{"traceID":"1","ID":"2"}],[],[{"traceId":"2","id":"3"}]]"#;
    assert_eq!(spans(Format::ZipkinV2Json, input).len(), 3);
}

#[test]
fn broken_text_is_repaired() {
    let input = [
        br#"[{"traceId":"1","id":"1","timestamp":1,"name":"\ud83d\ude00 \ud83d \ude00\u00e9\b\f\n\r\t\/\\\"","tags":{"#,
        &b"\"k\xff\":\"\xc3\",\"null\":null}}]"[..],
    ];
    let name = "😀 \u{fffd} \u{fffd}é\u{8}\u{c}\n\r\t/\\\"";
    let expected = json!({"name": name, "attributes": {"k\u{fffd}": "\u{fffd}", "null": ""}});
    assert_members(
        &one_span(Format::ZipkinV2Json, &input.concat()),
        &expected,
        (),
    );
}

/// Covers each path of the string copy, and each width of the lengths around it.
#[test]
fn text_of_every_length_arrives_unchanged() {
    for len in (0..140).chain(16_300..16_390) {
        let ascii: String = (b'a'..=b'z').cycle().take(len).map(char::from).collect();
        let (front, back) = ascii.split_at(len / 3);
        let tags = json!({"k": ascii, format!("{front}\"é"): back});
        check(json!({"tags": tags}), json!({"attributes": tags}));
    }
    for len in 1..50 {
        for at in 0..len {
            let mut value = vec![b'x'; len];
            value[at] = 0xff;
            let span = to_proto(&json!({"traceId": "1", "id": "1"}));
            let span = span.bytes(11, proto().bytes(1, "k").bytes(2, &value));
            let span = one_span(Format::ZipkinV2Proto, &proto().bytes(1, span).0);
            assert_eq!(span["attributes"]["k"], *String::from_utf8_lossy(&value));
        }
    }
}
