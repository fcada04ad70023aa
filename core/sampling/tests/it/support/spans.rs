//! Spans as plain values, and as batches.

use serde_json::Value as Json;
use vivace_model::{
    EventRow, Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value,
};
use vivace_testkit::span_row;

pub const MILLI: u64 = 1_000_000;
pub const START: u64 = 1_800_000_000_000 * MILLI;

pub type Attributes = Vec<(&'static str, Json)>;

#[derive(Clone, Debug, Default)]
pub struct Span {
    pub name: &'static str,
    pub has_parent: bool,
    pub kind: i32,
    pub status: i32,
    /// Nanoseconds after `START`.
    pub start: u64,
    pub nanos: u64,
    pub state: String,
    pub flags: u32,
    pub scope: &'static str,
    pub attributes: Attributes,
    pub resource: Attributes,
    pub events: Vec<(&'static str, Attributes)>,
}

/// A healthy root without attributes.
pub fn span() -> Span {
    Span::default()
}

impl Span {
    pub fn child(self) -> Self {
        Self {
            has_parent: true,
            ..self
        }
    }

    pub fn failed(self) -> Self {
        Self { status: 2, ..self }
    }

    pub fn named(self, name: &'static str) -> Self {
        Self { name, ..self }
    }

    pub fn millis(self, millis: f64) -> Self {
        let nanos = (millis * MILLI as f64).round() as u64;
        Self { nanos, ..self }
    }

    pub fn state(self, state: &str) -> Self {
        let state = state.to_owned();
        Self { state, ..self }
    }

    pub fn with(mut self, key: &'static str, value: impl Into<Json>) -> Self {
        self.attributes.push((key, value.into()));
        self
    }

    pub fn on_resource(mut self, key: &'static str, value: impl Into<Json>) -> Self {
        self.resource.push((key, value.into()));
        self
    }

    pub fn service(self, name: &str) -> Self {
        self.on_resource("service.name", name)
    }

    pub fn event(mut self, name: &'static str, key: &'static str, value: impl Into<Json>) -> Self {
        self.events.push((name, vec![(key, value.into())]));
        self
    }
}

/// The spans get the ids 1, 2, 3 and so on.
pub fn batch<'s>(spans: impl IntoIterator<Item = (TraceId, &'s Span)>) -> SpanBatch {
    let mut builder = SpanBatchBuilder::new();
    let b = &mut builder;
    for (number, (id, span)) in (1u64..).zip(spans) {
        add(b, Owner::Resource, &span.resource);
        let resource = b.resource(0, StringId(0), &[]).unwrap();
        let scope = b.intern(span.scope);
        let scope = b.scope(scope, StringId(0), 0, StringId(0)).unwrap();
        add(b, Owner::Span, &span.attributes);
        for (name, attributes) in &span.events {
            add(b, Owner::Event, attributes);
            let name = b.intern(name);
            b.event(EventRow {
                name,
                ..EventRow::default()
            });
        }
        let row = SpanRow {
            parent_span_id: span.has_parent.then_some(SpanId([9; 8])),
            name: b.intern(span.name),
            kind: span.kind,
            status_code: span.status,
            start_unix_nano: START + span.start,
            end_unix_nano: START + span.start + span.nanos,
            trace_state: b.intern(&span.state),
            flags: span.flags,
            ..span_row(id, SpanId(number.to_be_bytes()), resource, scope)
        };
        b.end_span(row).unwrap();
    }
    builder.finish().unwrap()
}

fn add(builder: &mut SpanBatchBuilder, owner: Owner, attributes: &Attributes) {
    for (key, json) in attributes {
        let (key, value) = (builder.intern(key), value(builder, json));
        builder.attribute(owner, key, value);
    }
}

fn value(builder: &mut SpanBatchBuilder, json: &Json) -> Value {
    match json {
        Json::String(text) => Value::string(builder.intern(text)),
        Json::Bool(value) => Value::bool(*value),
        Json::Number(number) => match number.as_i64() {
            Some(whole) => Value::int(whole),
            None => Value::double(number.as_f64().unwrap()),
        },
        Json::Array(elements) => {
            let list = builder.begin_list();
            for element in elements {
                let element = value(builder, element);
                builder.element(StringId(0), element);
            }
            builder.end_array(list).unwrap()
        }
        Json::Object(_) => {
            let list = builder.begin_list();
            builder.end_kvlist(list).unwrap()
        }
        Json::Null => Value::EMPTY,
    }
}
