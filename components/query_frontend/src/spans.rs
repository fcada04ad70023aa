//! Helpers for traces that are protobuf messages.

use vivace_protocol::tempopb::{
    AnyValue, ArrayValue, InstrumentationScope, KeyValue, Span, Trace, Value,
};

use crate::limits::SPANS_PER_BREATH;

pub const SERVICE_NAME: &str = "service.name";

/// A span with its surroundings.
#[derive(Clone, Copy)]
pub struct Entry<'t> {
    /// The position of its resource in the trace.
    pub resource: usize,
    pub service: Option<&'t str>,
    pub scope: Option<&'t InstrumentationScope>,
    pub span: &'t Span,
}

/// The spans of a trace, in order.
pub fn entries(trace: &Trace) -> impl Iterator<Item = Entry<'_>> {
    let resources = trace.resource_spans.iter().enumerate();
    resources.flat_map(|(resource, spans)| {
        let service = spans.resource.as_ref();
        let service = service.and_then(|resource| text(&resource.attributes, SERVICE_NAME));
        spans.scope_spans.iter().flat_map(move |scope| {
            scope.spans.iter().map(move |span| Entry {
                resource,
                service,
                scope: scope.scope.as_ref(),
                span,
            })
        })
    })
}

pub fn value_of(pair: &KeyValue) -> Option<&Value> {
    pair.value.as_ref()?.value.as_ref()
}

pub fn attribute<'a>(attributes: &'a [KeyValue], key: &str) -> Option<&'a Value> {
    attributes
        .iter()
        .find(|pair| pair.key == key)
        .and_then(value_of)
}

/// An attribute, if it is a string.
pub fn text<'a>(attributes: &'a [KeyValue], key: &str) -> Option<&'a str> {
    match attribute(attributes, key)? {
        Value::String(text) => Some(text),
        _ => None,
    }
}

pub fn key_value(key: String, value: Value) -> KeyValue {
    let value = Some(AnyValue { value: Some(value) });
    KeyValue { key, value }
}

pub fn array(values: impl IntoIterator<Item = Value>) -> Value {
    let values = values.into_iter();
    let values = values
        .map(|value| AnyValue { value: Some(value) })
        .collect();
    Value::Array(ArrayValue { values })
}

/// Lets the shard serve others during a loop over spans.
#[derive(Default)]
pub struct Breath(usize);

impl Breath {
    pub async fn step(&mut self) {
        self.0 += 1;
        if self.0.is_multiple_of(SPANS_PER_BREATH) {
            vivace_shards::breathe().await;
        }
    }
}
