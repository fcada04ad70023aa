//! The traces that the vulture writes. Each follows from a seed and a time, so only those are remembered.

use fastrand::Rng;
use vivace_protocol::tempopb::{
    AnyValue, Event, InstrumentationScope, KeyValue, Link, Resource, ResourceSpans, ScopeSpans,
    Span, Status, Trace, Value,
};

use crate::text::hex;
use crate::time::SECOND;

const SERVICE: &str = "vivace-vulture";
/// Every span has this attribute, with a value that no other trace has.
pub const MARKER: &str = "vulture.marker";

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Probe {
    pub seed: u64,
    /// When it was first written. Its spans are in the second before.
    pub time: u64,
}

impl Probe {
    fn random(self) -> Rng {
        Rng::with_seed(Rng::with_seed(self.seed).u64(..) ^ self.time)
    }

    pub fn trace_id(self) -> [u8; 16] {
        self.random().u128(1..).to_be_bytes()
    }

    pub fn marker(self) -> String {
        format!("m{}", hex(&self.trace_id()))
    }

    /// Two resources, with at least one span each.
    pub fn trace(self) -> Trace {
        let mut random = self.random().fork();
        let mut spans: Vec<Span> = Vec::new();
        for _ in 0..random.usize(2..=20) {
            let parent = random.choice(&spans).map(|parent| parent.span_id.clone());
            spans.push(self.span(parent.unwrap_or_default(), &mut random));
        }
        let second = spans.split_off(spans.len() / 2);
        let group = |(spans, part)| ResourceSpans {
            resource: Some(Resource {
                attributes: vec![
                    attribute("service.name", Value::String(SERVICE.to_owned())),
                    attribute("vulture.part", Value::Int(part)),
                ],
                ..Resource::default()
            }),
            scope_spans: vec![ScopeSpans {
                scope: Some(InstrumentationScope {
                    name: SERVICE.to_owned(),
                    ..InstrumentationScope::default()
                }),
                spans,
                ..ScopeSpans::default()
            }],
            ..ResourceSpans::default()
        };
        Trace {
            resource_spans: [(spans, 1), (second, 2)].map(group).into(),
        }
    }

    fn span(self, parent_span_id: Vec<u8>, random: &mut Rng) -> Span {
        let is_root = parent_span_id.is_empty();
        let start = self.time - SECOND
            + if is_root {
                0
            } else {
                random.u64(1..SECOND / 2)
            };
        let text: String = std::iter::repeat_with(|| random.alphanumeric())
            .take(24)
            .collect();
        let event = Event {
            time_unix_nano: start + 1,
            name: "event".to_owned(),
            attributes: vec![attribute("vulture.int", Value::Int(random.i64(..)))],
            ..Event::default()
        };
        let link = Link {
            trace_id: random.u128(1..).to_be_bytes().into(),
            span_id: random.u64(1..).to_be_bytes().into(),
            ..Link::default()
        };
        Span {
            trace_id: self.trace_id().into(),
            span_id: random.u64(1..).to_be_bytes().into(),
            parent_span_id,
            // Few names and no errors: metrics generators and alerts see these spans too.
            name: format!("vulture-{}", random.u8(..4)),
            kind: 1,
            start_time_unix_nano: start,
            end_time_unix_nano: if is_root {
                self.time
            } else {
                start + random.u64(2..SECOND / 2)
            },
            attributes: vec![
                attribute(MARKER, Value::String(self.marker())),
                attribute("vulture.bool", Value::Bool(random.bool())),
                attribute("vulture.double", Value::Double(random.f64())),
                attribute("vulture.int", Value::Int(random.i64(..))),
                attribute("vulture.string", Value::String(text)),
            ],
            events: random.bool().then_some(event).into_iter().collect(),
            links: random.bool().then_some(link).into_iter().collect(),
            status: Some(Status {
                code: random.i32(0..=1),
                ..Status::default()
            }),
            ..Span::default()
        }
    }
}

fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue {
        key: key.to_owned(),
        value: Some(AnyValue { value: Some(value) }),
    }
}
