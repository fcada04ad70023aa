//! Spans as an OTLP request.

use std::collections::BTreeMap;

use prost::Message as _;
use vivace_protocol::tempopb as otlp;
use vivace_shards::trace::{Kind, Record, Value};

const STATUS_ERROR: i32 = 2;
const FLAG_SAMPLED: u32 = 1;

pub fn request(resource: &BTreeMap<String, String>, records: Vec<Record>) -> Vec<u8> {
    let attributes = resource.iter();
    let attributes = attributes.map(|(key, text)| attribute(key, Value::Text(text.clone())));
    let scope = otlp::InstrumentationScope {
        name: "vivace".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        ..Default::default()
    };
    let spans = otlp::ResourceSpans {
        resource: Some(otlp::Resource {
            attributes: attributes.collect(),
            ..Default::default()
        }),
        scope_spans: vec![otlp::ScopeSpans {
            scope: Some(scope),
            spans: records.into_iter().map(span).collect(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let resource_spans = vec![spans];
    otlp::ExportTraceServiceRequest { resource_spans }.encode_to_vec()
}

fn span(record: Record) -> otlp::Span {
    let (parent, attributes) = (record.parent, record.attributes.into_iter());
    let state = parent.state.as_ref().and_then(|state| state.to_str().ok());
    otlp::Span {
        trace_id: parent.trace_id.to_be_bytes().into(),
        span_id: record.span_id.to_be_bytes().into(),
        trace_state: state.unwrap_or_default().to_owned(),
        parent_span_id: match parent.span_id {
            0 => Vec::new(),
            id => id.to_be_bytes().into(),
        },
        flags: FLAG_SAMPLED,
        name: record.name.into_owned(),
        kind: match record.kind {
            Kind::Internal => 1,
            Kind::Server => 2,
            Kind::Client => 3,
        },
        start_time_unix_nano: record.start_unix_nanos,
        end_time_unix_nano: record.end_unix_nanos,
        attributes: attributes
            .map(|(key, value)| attribute(&key, value))
            .collect(),
        status: record.error.map(|message| otlp::Status {
            message,
            code: STATUS_ERROR,
        }),
        ..Default::default()
    }
}

fn attribute(key: &str, value: Value) -> otlp::KeyValue {
    let value = Some(match value {
        Value::Text(text) => otlp::Value::String(text),
        Value::Int(number) => otlp::Value::Int(number),
    });
    otlp::KeyValue {
        key: key.to_owned(),
        value: Some(otlp::AnyValue { value }),
    }
}
