//! The shop's spans as OTLP.

use std::collections::BTreeMap;
use std::ops::Range;

use prost::Message as _;
use vivace_demo::{Attribute, Shop};
use vivace_protocol::tempopb::{
    AnyValue, Event, ExportTraceServiceRequest, InstrumentationScope, KeyValue, Resource,
    ResourceSpans, ScopeSpans, Span, Status, Value,
};

const STATUS_ERROR: i32 = 2;

/// An export of the requests that begin in these seconds.
pub fn request(shop: Shop, seconds: Range<u64>) -> Vec<u8> {
    let mut spans = Vec::new();
    for second in seconds {
        shop.requests(second, &mut spans);
    }
    let mut pods: BTreeMap<vivace_demo::Resource, Vec<Span>> = BTreeMap::new();
    for one in spans {
        pods.entry(one.resource).or_default().push(span(one));
    }
    let resource_spans = pods.into_iter().map(|(pod, spans)| ResourceSpans {
        resource: Some(Resource {
            attributes: key_values(pod.attributes()),
            ..Resource::default()
        }),
        scope_spans: vec![ScopeSpans {
            scope: Some(InstrumentationScope {
                name: "shop".to_owned(),
                version: "1.0".to_owned(),
                ..InstrumentationScope::default()
            }),
            spans,
            ..ScopeSpans::default()
        }],
        ..ResourceSpans::default()
    });
    let resource_spans = resource_spans.collect();
    ExportTraceServiceRequest { resource_spans }.encode_to_vec()
}

fn span(span: vivace_demo::Span) -> Span {
    let exception = span.exception.map(|attributes| Event {
        time_unix_nano: span.end,
        name: "exception".to_owned(),
        attributes: key_values(attributes),
        ..Event::default()
    });
    Span {
        trace_id: span.trace_id.into(),
        span_id: span.id.into(),
        parent_span_id: span.parent_id.map(Vec::from).unwrap_or_default(),
        name: span.name.to_owned(),
        kind: span.kind as i32,
        start_time_unix_nano: span.start,
        end_time_unix_nano: span.end,
        attributes: key_values(span.attributes),
        events: exception.into_iter().collect(),
        status: span.error.map(|message| Status {
            message,
            code: STATUS_ERROR,
        }),
        ..Span::default()
    }
}

fn key_values(attributes: Vec<Attribute>) -> Vec<KeyValue> {
    let key_value = |(key, value): Attribute| {
        let value = match value {
            vivace_demo::Value::Text(text) => Value::String(text.into_owned()),
            vivace_demo::Value::Int(number) => Value::Int(number),
        };
        KeyValue {
            key: key.to_owned(),
            value: Some(AnyValue { value: Some(value) }),
        }
    };
    attributes.into_iter().map(key_value).collect()
}
