//! Zipkin v1 spans, whatever their encoding, as OTLP.

pub mod json;
mod status;
pub mod thrift;

use super::endpoint::{AddressBuffer, Endpoint, decimal};
use super::{ABSENT_START, parse_string_tags};
use crate::error::Result;
use crate::otlp::{
    self, Events, Kind, Output, RESOURCE_ATTRIBUTE, ResourceId, SPAN_ATTRIBUTE, nanos_of_micros,
};
use crate::tags::{Tags, Value};
use crate::text::{Text, Texts};

/// The scalar fields of a span, and what its annotations say about it. Times are in microseconds.
#[derive(Debug, Default)]
struct Span {
    /// Where it begins in the input.
    offset: usize,
    trace_id: u128,
    span_id: u64,
    parent_id: u64,
    name: Text,
    timestamp: i64,
    duration: i64,
    /// Only JSON marks a span that has no time.
    is_start_absent: bool,
    kind: Kind,
    /// The earliest and the latest annotation.
    annotated: Option<(i64, i64)>,
    /// Of the first core annotation that names a service.
    endpoint: Option<Endpoint>,
    /// Of the last binary annotation that names one.
    other_service: Option<Text>,
}

/// Holds the lists of the span that is being read.
#[derive(Debug, Default)]
pub struct Builder {
    tags: Tags,
    events: Events,
}

impl Builder {
    fn begin(&mut self, offset: usize) -> Span {
        self.tags.clear();
        self.events.clear();
        Span {
            offset,
            ..Span::default()
        }
    }

    fn annotation(&mut self, span: &mut Span, time: i64, value: &[u8], host: Endpoint) -> Result {
        if time > 0 {
            let (earliest, latest) = span.annotated.unwrap_or((time, time));
            span.annotated = Some((earliest.min(time), latest.max(time)));
        }
        let kind = match value {
            b"cs" | b"cr" => Kind::Client,
            b"sr" | b"ss" => Kind::Server,
            b"ms" => Kind::Producer,
            b"mr" => Kind::Consumer,
            _ => return (self.events).push(span.offset, nanos_of_micros(time), value, None),
        };
        if span.kind == Kind::Unspecified {
            span.kind = kind;
        }
        if span.endpoint.is_none() && !host.name.is_empty() {
            span.endpoint = Some(host);
        }
        Ok(())
    }

    fn binary_annotation(
        &mut self,
        span: &mut Span,
        texts: &Texts,
        key: Text,
        value: Value,
        host: Endpoint,
    ) -> Result {
        // The endpoint of an address annotation is the other side of the call.
        if !host.name.is_empty() && !matches!(texts.get(key), b"sa" | b"ca" | b"ma") {
            span.other_service = Some(host.name);
        }
        self.tags.put(texts, key, value)
    }

    fn finish(&mut self, span: &Span, typed: bool, texts: &Texts, output: &mut Output) -> Result {
        let tags = &mut self.tags;
        let component = tags.get(texts, "lc").and_then(Value::text);
        let (start, end) = match (span.timestamp, span.annotated) {
            (1.., _) => (span.timestamp, span.timestamp.saturating_add(span.duration)),
            (_, annotated) => annotated.unwrap_or_default(),
        };
        let head = otlp::Span {
            resource: resource(span, component, texts, output),
            scope_name: &[],
            scope_version: &[],
            trace_id: span.trace_id,
            span_id: span.span_id,
            parent_id: span.parent_id,
            trace_state: &[],
            name: texts.get(span.name),
            kind: span.kind,
            start: nanos_of_micros(start),
            end: nanos_of_micros(end),
            status: status::take(texts, tags),
        };
        if typed {
            parse_string_tags(texts, tags);
        }
        output.span(span.offset, &head, |to| {
            let absent = span.is_start_absent.then_some(Value::Bool(true));
            for (key, value) in [
                ("component", tags.take(texts, "lc")),
                (ABSENT_START, absent),
            ] {
                if let Some(value) = value {
                    tags.take(texts, key);
                    to.attribute(SPAN_ATTRIBUTE, texts, key.as_bytes(), value);
                }
            }
            to.attributes(SPAN_ATTRIBUTE, texts, tags);
            self.events.write(to);
        })
    }
}

fn resource(
    span: &Span,
    component: Option<Text>,
    texts: &Texts,
    output: &mut Output,
) -> ResourceId {
    let endpoint = span.endpoint.unwrap_or_else(|| Endpoint {
        name: span.other_service.or(component).unwrap_or_default(),
        ..Endpoint::default()
    });
    output.resource(|to| {
        let name = match texts.get(endpoint.name) {
            [] => b"unknown-service",
            name => name,
        };
        to.string_attribute(RESOURCE_ATTRIBUTE, b"service.name", name);
        let mut buffer: AddressBuffer = [0; _];
        for (key, address) in [(b"ipv4", endpoint.ipv4), (b"ipv6", endpoint.ipv6)] {
            if let Some(address) = address {
                to.string_attribute(RESOURCE_ATTRIBUTE, key, address.format(texts, &mut buffer));
            }
        }
        if endpoint.port != 0 {
            let len = decimal(endpoint.port, &mut buffer);
            to.string_attribute(RESOURCE_ATTRIBUTE, b"port", &buffer[..len]);
        }
    })
}
