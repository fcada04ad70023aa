//! Inputs that are refused: the kind of each error, and its text.

use vivace_formats::ErrorKind::{InvalidId, Malformed, UnsupportedMethod};
use vivace_formats::Format::{self, *};
use vivace_formats::{Options, Translator};

use crate::encode::Thrift::{I64, List, Struct};
use crate::encode::proto;
use crate::jaeger_encode::{OTHERS, Span, THRIFT, batch, framed};
use crate::otlp::{ALL, refusal};
use crate::vectors;

#[track_caller]
fn malformed(format: Format, input: impl AsRef<[u8]>, part: &str) {
    let error = refusal(format, input);
    assert_eq!(error.kind(), Malformed, "{error}");
    assert!(error.to_string().contains(part), "{error}");
}

#[test]
fn inputs_without_spans_append_nothing() {
    let empty_batch = Struct(vec![
        (1, Span::default().thrift_process()),
        (2, List(vec![])),
    ]);
    for (format, input) in [
        (ZipkinV2Json, &b" [ ] "[..]),
        (ZipkinV2Json, b"null"),
        (ZipkinV1Json, b"[]"),
        (ZipkinV1Json, b"null"),
        (ZipkinV2Proto, b""),
        (ZipkinV1Thrift, &[12, 0, 0, 0, 0]),
        (JaegerProtoRequest, b""),
        (JaegerUiJson, br#"{"data":[]}"#),
        (JaegerThriftBatch, &empty_batch.encode(false)),
    ] {
        let mut out = Vec::new();
        let outcome = Translator::new().to_otlp(format, input, &Options::default(), &mut out);
        assert_eq!((outcome, out), (Ok(0), Vec::new()), "{format}");
    }
}

#[test]
fn every_cut_of_an_input_is_refused() {
    // A span that is cut between two fields is a whole protobuf message.
    for format in ALL.into_iter().filter(|&format| format != JaegerProtoSpan) {
        let input = vectors::input(format);
        let shortest = usize::from(matches!(format, JaegerProtoRequest | ZipkinV2Proto));
        for len in shortest..input.len() {
            let error = refusal(format, &input[..len]);
            assert_eq!(error.kind(), Malformed, "{error}");
            assert!(error.offset() <= len, "{error}");
        }
    }
}

#[test]
fn zero_ids_have_their_own_kind() {
    for (trace, id) in [(0, 1), (1, 0)] {
        let span = Span {
            trace,
            id,
            ..Span::default()
        };
        for format in THRIFT.into_iter().chain(OTHERS) {
            assert_eq!(refusal(format, span.encode(format)).kind(), InvalidId);
        }
        let v1 = Struct(vec![(1, I64(trace as i64)), (4, I64(id as i64))]);
        assert_eq!(
            refusal(ZipkinV1Thrift, List(vec![v1]).encode(false)).kind(),
            InvalidId
        );
        let v2 = (proto().bytes(1, trace.to_be_bytes())).bytes(3, id.to_be_bytes());
        assert_eq!(
            refusal(ZipkinV2Proto, proto().bytes(1, v2)).kind(),
            InvalidId
        );
        let v1 = format!(r#"[{{"traceId":"{trace:016x}","id":"{id:016x}"}}]"#);
        malformed(ZipkinV1Json, v1, "not all zero");
    }
    assert_eq!(
        refusal(ZipkinV2Json, r#"[{"traceId":"0","id":"1"}]"#).kind(),
        InvalidId
    );
    malformed(
        ZipkinV2Json,
        r#"[{"traceId":"1","id":"0"}]"#,
        "the span ID is missing or zero",
    );
}

#[test]
fn errors_say_what_and_where() {
    let input = r#"[{"traceId":"1","id":"1"},{"traceId":"1","id":"2","tags":{"a.b":true}}]"#;
    let expected =
        r#"invalid Zipkin v2 JSON: expected a string, found "true}}]" at byte 64, in [1].tags.a.b"#;
    assert_eq!(refusal(ZipkinV2Json, input).to_string(), expected);
    let zero = Span {
        id: 0,
        ..Span::default()
    };
    let input = batch(JaegerThriftBatch, &[Span::default(), zero]);
    let expected =
        "invalid Jaeger Thrift batch: the span ID is missing or zero at byte 137, after span 1";
    assert_eq!(refusal(JaegerThriftBatch, input).to_string(), expected);
    let input = r#"{"data":[{"spans":[{"traceID":"1","spanID":"1","processID":"p9"}]}]}"#;
    malformed(
        JaegerUiJson,
        input,
        r#"no process with the ID "p9" at byte 19, in data[0].spans[0]"#,
    );
    let long = "\u{1b}".repeat(10_000);
    let input = serde_json::json!([{"tags": {&long: true}}]).to_string();
    let text = refusal(ZipkinV2Json, input).to_string();
    assert!(text.len() < 600 && !text.contains('\u{1b}'), "{text}");
}

#[test]
fn json_values_of_the_wrong_form_are_refused() {
    for format in [ZipkinV1Json, ZipkinV2Json] {
        malformed(format, "[null]", "expected an object");
        malformed(format, "{}", "expected an array");
        malformed(format, "[] []", "expected the end of the document");
        malformed(format, r#"[{"name":"a\qb"}]"#, "escape sequence");
        malformed(format, "[{\"name\":\"a\nb\"}]", "closing quote");
        malformed(format, r#"[{"other":[1,]}]"#, "expected a value");
    }
    for value in [
        r#""1s""#,
        r#""NaN""#,
        "true",
        "-1",
        "-1e3",
        "1e20",
        "18446744073709551616",
    ] {
        malformed(
            ZipkinV2Json,
            format!(r#"[{{"duration":{value}}}]"#),
            "microseconds",
        );
    }
    for (member, value) in [
        ("traceId", ""),
        ("traceId", &"1".repeat(33)),
        ("id", &"1".repeat(17)),
        ("parentId", "+1"),
    ] {
        malformed(
            ZipkinV2Json,
            format!(r#"[{{"{member}":"{value}"}}]"#),
            "hex digits",
        );
    }
    malformed(
        ZipkinV2Json,
        r#"[{"localEndpoint":{"port":65536}}]"#,
        "a port",
    );
    malformed(ZipkinV1Json, r#"[{"traceId":"a1"}]"#, "16 or 32 hex digits");
    malformed(ZipkinV1Json, r#"[{"id":"a1"}]"#, "16 hex digits");
    malformed(ZipkinV1Json, "[{}]", "a span needs");
    malformed(
        JaegerJsonSpan,
        r#"{"traceId":"AAAA"}"#,
        "8 or 16 bytes in base64",
    );
    malformed(JaegerJsonSpan, r#"{"duration":"5ms"}"#, "a duration");
    malformed(JaegerJsonSpan, r#"{"startTime":"today"}"#, "RFC 3339");
    malformed(
        JaegerUiJson,
        r#"{"resourceSpans":[]}"#,
        r#"expected "data" or "spans""#,
    );
}

#[test]
fn protobuf_ids_have_fixed_lengths() {
    malformed(
        JaegerProtoSpan,
        proto().bytes(1, [1; 12]),
        "8 or 16 bytes, found 12",
    );
    malformed(
        JaegerProtoSpan,
        proto().bytes(2, [1; 4]),
        "8 bytes, found 4",
    );
    malformed(
        JaegerProtoSpan,
        proto().number(3, 1),
        "wire type 0 of field 3",
    );
    let zipkin = |trace: &[u8], parent: &[u8], id: &[u8]| {
        proto().bytes(1, proto().bytes(1, trace).bytes(2, parent).bytes(3, id))
    };
    malformed(
        ZipkinV2Proto,
        zipkin(&[1; 12], &[], &[1; 8]),
        "trace_id has 8 or 16 bytes, found 12",
    );
    malformed(
        ZipkinV2Proto,
        zipkin(&[1; 16], &[], &[]),
        "id has 8 bytes, found 0",
    );
    malformed(
        ZipkinV2Proto,
        zipkin(&[1; 16], &[1], &[1; 8]),
        "parent_id has 8 bytes, found 1",
    );
}

#[test]
fn required_thrift_fields_are_named() {
    let mut fields = Span::default().thrift_fields();
    fields.retain(|(id, _)| *id != 8);
    let process = Span::default().thrift_process();
    let without_time = Struct(vec![(1, process), (2, List(vec![Struct(fields)]))]);
    let without_process = Struct(vec![(2, List(vec![]))]);
    for format in THRIFT {
        malformed(
            format,
            framed(format, &without_time),
            "Required field StartTime is not set",
        );
        malformed(
            format,
            framed(format, &without_process),
            "Required field Process is not set",
        );
    }
}

#[test]
fn packets_of_other_methods_and_protocols_are_refused() {
    for (format, compact) in [(JaegerAgentCompact, true), (JaegerAgentBinary, false)] {
        let error = refusal(format, List(vec![]).call("emitZipkinBatch", compact));
        assert_eq!(error.kind(), UnsupportedMethod);
        assert!(error.to_string().contains("emitZipkinBatch"), "{error}");
        malformed(
            format,
            Struct(vec![]).call("emitBatch", !compact),
            "no message header",
        );
    }
    let mut reply = Span::default().encode(JaegerAgentBinary);
    reply[3] = 2;
    malformed(JaegerAgentBinary, reply, "message type 2 is not a call");
}

#[test]
fn thrift_list_lengths_are_bounded_by_the_bytes_left() {
    malformed(
        ZipkinV1Thrift,
        [12, 0x7f, 0xff, 0xff, 0xff, 0],
        "2147483647 bytes are needed, 1 are left",
    );
    malformed(
        JaegerThriftBatch,
        [15, 0, 2, 12, 0xff, 0xff, 0xff, 0xff],
        "0 are left",
    );
    let packet = [
        &b"\x82\x81\x00\x09emitBatch\x1c\x29\xfc"[..],
        &[0xff, 0xff, 0xff, 0xff, 7],
    ];
    malformed(
        JaegerAgentCompact,
        packet.concat(),
        "2147483647 bytes are needed, 0 are left",
    );
}
