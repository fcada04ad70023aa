//! Zipkin v2 spans, whatever their encoding, as OTLP.

mod embedded;
pub mod json;
pub mod protobuf;
mod resource;

use vivace_semconv::keys::{NETWORK_PEER_ADDRESS, SERVICE_PEER_NAME};

use self::embedded::Embedded;
use self::resource::Resources;
use super::endpoint::{AddressBuffer, Endpoint};
use super::{ABSENT_START, parse_string_tags};
use crate::error::Result;
use crate::otlp::{self, Buffer, Events, Kind, Output, SPAN_ATTRIBUTE, Status, StatusCode};
use crate::tags::{Tags, Value};
use crate::text::{Text, Texts};

/// The scalar fields of a span. Times are in microseconds.
#[derive(Debug, Default)]
struct Span {
    /// Where it begins in the input.
    offset: usize,
    trace_id: u128,
    span_id: u64,
    parent_id: u64,
    name: Text,
    kind: Kind,
    timestamp: u64,
    /// Only JSON marks a span that has no timestamp.
    is_start_absent: bool,
    duration: u64,
    local: Endpoint,
    remote: Endpoint,
}

/// Holds the lists of the span that is being read.
#[derive(Debug, Default)]
pub struct Builder {
    parse_string_tags: bool,
    tags: Tags,
    events: Events,
    links: Buffer,
    resources: Resources,
    embedded: Embedded,
}

impl Builder {
    /// Before each input.
    fn reset(&mut self, parse_string_tags: bool) {
        self.parse_string_tags = parse_string_tags;
        self.resources.reset();
    }

    #[inline]
    fn begin(&mut self, offset: usize) -> Span {
        self.tags.clear();
        self.events.clear();
        self.links.truncate(0);
        Span {
            offset,
            ..Span::default()
        }
    }

    #[inline(always)]
    fn tag(&mut self, texts: &Texts, key: Text, value: Text) -> Result {
        match resource::is_resource_key(texts.get(key)) {
            true => self.resources.tag(texts, key, value),
            false => self.tags.put(texts, key, Value::String(value)),
        }
    }

    fn annotation(&mut self, offset: usize, micros: u64, text: &[u8]) -> Result {
        let time = micros.saturating_mul(1000);
        self.embedded.event(offset, time, text, &mut self.events)
    }

    fn finish(&mut self, span: &Span, texts: &Texts, output: &mut Output) -> Result {
        let tags = &mut self.tags;
        let bytes = |text: Option<Text>| texts.get(text.unwrap_or_default());
        let kind = match span.kind {
            Kind::Unspecified if bytes(tags.take_text(texts, "span.kind")) == b"internal" => {
                Kind::Internal
            }
            kind => kind,
        };
        let scope_name = tags.take_text(texts, "otel.library.name");
        let scope_version = tags.take_text(texts, "otel.library.version");
        let start = span.timestamp.saturating_mul(1000);
        let head = otlp::Span {
            resource: self.resources.finish(texts, span.local.name, output),
            scope_name: bytes(scope_name),
            scope_version: bytes(scope_name.and(scope_version)),
            trace_id: span.trace_id,
            span_id: span.span_id,
            parent_id: match span.parent_id == span.span_id {
                true => 0,
                false => span.parent_id,
            },
            trace_state: bytes(tags.take_text(texts, "w3c.tracestate")),
            name: texts.get(span.name),
            kind,
            start,
            end: start.saturating_add(span.duration.saturating_mul(1000)),
            status: take_status(texts, tags),
        };
        self.embedded.take_links(texts, tags, &mut self.links);
        if self.parse_string_tags {
            parse_string_tags(texts, tags);
        }
        output.span(span.offset, &head, |to| {
            let (local, remote) = (&span.local, &span.remote);
            write_address(
                to,
                texts,
                tags,
                local,
                "network.local.address",
                "net.host.port",
            );
            write_address(
                to,
                texts,
                tags,
                remote,
                NETWORK_PEER_ADDRESS,
                "net.peer.port",
            );
            if !remote.name.is_empty() {
                tags.take(texts, SERVICE_PEER_NAME);
                to.string_attribute(
                    SPAN_ATTRIBUTE,
                    SERVICE_PEER_NAME.as_bytes(),
                    texts.get(remote.name),
                );
            }
            if span.is_start_absent {
                tags.take(texts, ABSENT_START);
                let key = ABSENT_START.as_bytes();
                to.attribute(SPAN_ATTRIBUTE, texts, key, Value::Bool(true));
            }
            to.attributes(SPAN_ATTRIBUTE, texts, tags);
            self.events.write(to);
            to.raw(self.links.as_slice());
        })
    }
}

/// The address and port of an endpoint replace tags with the same keys.
#[inline(always)]
fn write_address(
    to: &mut Buffer,
    texts: &Texts,
    tags: &mut Tags,
    endpoint: &Endpoint,
    address_key: &str,
    port_key: &str,
) {
    if let Some(address) = endpoint.ipv6.or(endpoint.ipv4) {
        let mut buffer: AddressBuffer = [0; _];
        tags.take(texts, address_key);
        let text = address.format(texts, &mut buffer);
        to.string_attribute(SPAN_ATTRIBUTE, address_key.as_bytes(), text);
    }
    if endpoint.port != 0 {
        tags.take(texts, port_key);
        let port = Value::Int(endpoint.port.into());
        to.attribute(SPAN_ATTRIBUTE, texts, port_key.as_bytes(), port);
    }
}

fn take_status<'a>(texts: &'a Texts, tags: &mut Tags) -> Status<'a> {
    let mut status = Status::default();
    if let Some(code) = tags.take_text(texts, "otel.status_code") {
        let is = |name: &[u8]| texts.get(code).eq_ignore_ascii_case(name);
        if is(b"ok") || is(b"status_code_ok") {
            status.code = StatusCode::Ok;
        } else if is(b"error") || is(b"status_code_error") {
            status.code = StatusCode::Error;
        }
        let message = tags.take_text(texts, "otel.status_description");
        status.message = texts.get(message.unwrap_or_default());
    }
    if let Some(error) = tags.get(texts, "error").and_then(Value::text) {
        status.code = StatusCode::Error;
        if texts.get(error) == b"true" {
            tags.take(texts, "error");
        }
    }
    status
}
