//! Spans as plain values, and batches of them.

use vivace_model::{
    EventRow, LinkRow, Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, TraceId, Value,
};
use vivace_testkit::span_row;

pub const SECOND: u64 = 1_000_000_000;

#[derive(Clone, Debug, PartialEq)]
pub enum Val {
    Text(&'static str),
    Texts(Vec<&'static str>),
    Int(i64),
    Float(f64),
}

pub type Attributes = Vec<(&'static str, Val)>;

#[derive(Clone, Debug, Default)]
pub struct Span {
    pub trace: u64,
    pub id: u64,
    /// 0: none.
    pub parent: u64,
    pub name: &'static str,
    pub kind: i32,
    pub status: i32,
    pub start: u64,
    pub duration: u64,
    pub resource: Attributes,
    /// The name of its scope, and the value of the scope's attribute.
    pub scope: &'static str,
    pub attributes: Attributes,
    /// Attributes of each.
    pub events: Vec<Attributes>,
    pub links: Vec<Attributes>,
}

/// A span of a service that started 100 s ago, plus `trace` seconds and `id` milliseconds, and took `id` milliseconds.
pub fn recent(trace: u64, id: u64, parent: u64, service: &'static str, name: &'static str) -> Span {
    let second = vivace_shards::time::unix_nanos() / SECOND - 100 + trace;
    Span {
        trace,
        id,
        parent,
        name,
        start: second * SECOND + id * 1_000_000,
        duration: id * 1_000_000,
        resource: vec![("service.name", Val::Text(service))],
        ..Span::default()
    }
}

pub fn trace_id(number: u64) -> TraceId {
    TraceId(u128::from(number).to_be_bytes())
}

fn add(builder: &mut SpanBatchBuilder, owner: Owner, attributes: &[(&str, Val)]) {
    for (key, value) in attributes {
        let value = match value {
            Val::Text(text) => Value::string(builder.intern(text)),
            Val::Int(number) => Value::int(*number),
            Val::Float(number) => Value::double(*number),
            Val::Texts(texts) => {
                let mark = builder.begin_list();
                for text in texts {
                    let text = Value::string(builder.intern(text));
                    builder.element(Default::default(), text);
                }
                builder.end_array(mark).unwrap()
            }
        };
        let key = builder.intern(key);
        builder.attribute(owner, key, value);
    }
}

/// None: there are no spans.
pub fn batch(spans: &[Span]) -> Option<SpanBatch> {
    batch_with(spans, trace_id)
}

/// The same with other IDs for the numbers of traces.
pub fn batch_with(spans: &[Span], trace_id: fn(u64) -> TraceId) -> Option<SpanBatch> {
    let (builder, none) = (&mut SpanBatchBuilder::new(), Default::default());
    for span in spans {
        add(builder, Owner::Resource, &span.resource);
        let resource = builder.resource(0, none, &[]).unwrap();
        add(builder, Owner::Scope, &[("library", Val::Text(span.scope))]);
        let name = builder.intern(span.scope);
        let scope = builder.scope(name, none, 0, none).unwrap();
        add(builder, Owner::Span, &span.attributes);
        let name = builder.intern(span.name);
        for attributes in &span.events {
            add(builder, Owner::Event, attributes);
            builder.event(EventRow {
                time_unix_nano: span.start + 1,
                name,
                dropped_attributes_count: 0,
            });
        }
        for attributes in &span.links {
            add(builder, Owner::Link, attributes);
            builder.link(LinkRow {
                trace_id: &[7; 16],
                span_id: &span.id.to_be_bytes(),
                ..LinkRow::default()
            });
        }
        let id = |number: u64| SpanId(number.to_be_bytes());
        let row = SpanRow {
            parent_span_id: (span.parent != 0).then(|| id(span.parent)),
            name,
            kind: span.kind,
            status_code: span.status,
            status_message: if span.status == 2 { name } else { none },
            start_unix_nano: span.start,
            end_unix_nano: span.start + span.duration,
            ..span_row(trace_id(span.trace), id(span.id), resource, scope)
        };
        builder.end_span(row).unwrap();
    }
    builder.finish()
}
