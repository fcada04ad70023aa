//! A trace that is larger than a message between processes, and than the limit of answers. The cluster's test is in `sampling`.

use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::{Span, Status};
use prost::Message as _;
use vivace_protocol::tempopb::{TraceByIdResponse, Value};

use crate::common::{Result, Server, export_request, post_to, with_params};
use crate::load::unix_nanos;

const PATH: &str = "/api/v2/traces/09090909090909090909090909090909";
const PROMPT: &str = "gen_ai.input.messages";
const ROOT: u64 = 1;
/// Each has a prompt of a megabyte. The last one fails.
pub const CALLS: std::ops::RangeInclusive<u64> = 2..=69;

/// The `overrides` that let the trace in.
pub fn overrides(response_bytes: u64) -> String {
    format!(
        "overrides:
  defaults:
    global: {{max_bytes_per_trace: 100000000}}
    read: {{max_bytes_per_trace_response: {response_bytes}}}
    ingestion:
      rate_limit_bytes: 1000000000
      burst_size_bytes: 1000000000
      max_long_attribute_bytes: 2000000
      attribute_limits: [{{keys: ['*.secret'], max_bytes: 4}}]
"
    )
}

fn prompt(id: u64) -> String {
    format!("{id:08}").repeat(1 << 17)
}

pub fn send(port: u16) -> Result {
    let start = unix_nanos() - 1_000_000_000;
    let text = |key: &str, text: String| KeyValue {
        key: key.into(),
        value: Some(AnyValue {
            value: Some(any_value::Value::StringValue(text)),
        }),
        ..KeyValue::default()
    };
    let span = |id: u64| Span {
        trace_id: vec![9; 16],
        span_id: id.to_be_bytes().into(),
        name: "call".into(),
        start_time_unix_nano: start + id,
        end_time_unix_nano: start + 1000,
        ..Span::default()
    };
    let call = |id: &u64| Span {
        parent_span_id: ROOT.to_be_bytes().into(),
        attributes: vec![
            text(PROMPT, prompt(*id)),
            text("gen_ai.secret", "0123456789".into()),
            text("other", "x".repeat(3000)),
        ],
        status: (id == CALLS.end()).then(|| Status {
            code: 2,
            ..Status::default()
        }),
        ..span(*id)
    };
    let ids = Vec::from_iter(CALLS);
    let calls = ids.chunks(8).map(|ids| ids.iter().map(&call).collect());
    for spans in calls.chain([vec![span(ROOT)]]) {
        let headers = [("Content-Type", "application/x-protobuf")];
        let answer = post_to(port, "/v1/traces", &export_request(spans), &headers)?;
        assert_eq!((answer.status, answer.text().as_str()), (200, ""));
    }
    Ok(())
}

/// The IDs and the message of an answer, whose values must be as the limits leave them.
pub fn look_up(server: &Server, params: &[(&str, &str)]) -> Result<(Vec<u64>, String)> {
    let headers = [("Accept", "application/protobuf")];
    let answer = server.get_with(&with_params(PATH, params), &headers)?;
    if answer.status != 200 {
        return Err(format!("{params:?}: {} {}", answer.status, answer.text()).into());
    }
    let answer = TraceByIdResponse::decode(&answer.body[..])?;
    let resources = answer.trace.unwrap_or_default().resource_spans.into_iter();
    let mut ids = Vec::new();
    for span in resources
        .flat_map(|one| one.scope_spans)
        .flat_map(|one| one.spans)
    {
        let id = u64::from_be_bytes(span.span_id[..].try_into()?);
        let has = |key: &str, text: String| {
            let found = span.attributes.iter().find(|pair| pair.key == key);
            let found = found.and_then(|pair| pair.value.as_ref()?.value.as_ref());
            found == Some(&Value::String(text))
        };
        if id != ROOT {
            assert!(has(PROMPT, prompt(id)), "the prompt of span {id}");
            assert!(has("gen_ai.secret", "0123".into()), "span {id}");
            assert!(has("other", "x".repeat(2048)), "span {id}");
        }
        ids.push(id);
    }
    Ok((ids, answer.message))
}

pub fn has_the_late_error(server: &Server, mode: &str) -> Result {
    let params = [
        ("q", "{ status = error }"),
        ("keep_hierarchy", "true"),
        ("mode", mode),
    ];
    let (ids, message) = look_up(server, &params)?;
    let filtered = "Trace filtered, only a subset of spans matching the filter is returned";
    match ids == [ROOT, *CALLS.end()] && message == filtered {
        true => Ok(()),
        false => Err(format!("{mode}: {ids:?}: {message}").into()),
    }
}

#[test]
fn a_large_trace_is_stored_whole_and_answered_in_part() -> Result {
    let server =
        Server::with_yaml(overrides(3_500_000) + "querier: {trace_by_id: {query_timeout: 60s}}\n")?;
    send(server.otlp_http)?;
    has_the_late_error(&server, "all")?;
    let (ids, message) = look_up(&server, &[])?;
    assert_eq!(ids, [1, 2, 3, 4]);
    assert!(
        message.contains("maximum size of 3500000 bytes"),
        "{message}"
    );
    assert_eq!(server.get(&PATH.replace("/v2", ""))?.status, 422);
    let jaeger = server.get(&PATH.replace("/api/v2", "/jaeger/api"))?;
    assert_eq!(jaeger.text().matches("\"operationName\"").count(), 4);
    Ok(())
}
