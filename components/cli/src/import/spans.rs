//! Spans as their protobuf bytes. Only IDs and times are looked at, so everything else reaches the server unchanged.

use std::ops::Range;
use std::rc::Rc;

use vivace_protocol::otlp::walk::number::{
    CHILDREN, EVENT_TIME, FIRST, LIBRARY_SPANS, SPAN_END, SPAN_EVENTS, SPAN_LINKS, SPAN_START,
    TRACE_ID,
};
use vivace_protocol::otlp::walk::{fields, repeated, scopes, write_field};

pub struct Span {
    /// The fields of its `ResourceSpans` and of its `ScopeSpans`, without their spans.
    resource: Rc<[u8]>,
    scope: Rc<[u8]>,
    bytes: Vec<u8>,
}

/// What `--shift-to-now` and `--new-trace-ids` change.
#[derive(Clone, Copy, Default)]
pub struct Edit {
    pub shift: i64,
    /// XORed into trace IDs, also those of links.
    pub id_mask: [u8; 16],
}

/// The number of each field, and where its value is.
fn value_ranges(message: &[u8]) -> Vec<(u64, Range<usize>)> {
    let mut end = 0;
    let ranges = fields(message).map(|field| {
        end += field.whole.len();
        (field.number, end - field.value.len()..end)
    });
    ranges.collect()
}

fn without(message: &[u8], numbers: &[u64]) -> Rc<[u8]> {
    let kept = fields(message).filter(|field| !numbers.contains(&field.number));
    kept.map(|field| field.whole)
        .collect::<Vec<_>>()
        .concat()
        .into()
}

/// The spans of an `ExportTraceServiceRequest` that has passed the receiver's scanner.
pub fn of_request(request: &[u8]) -> impl Iterator<Item = Span> {
    repeated(request, FIRST).flat_map(|group| {
        let resource = without(group, &[CHILDREN, LIBRARY_SPANS]);
        scopes(group).flat_map(move |group| {
            let (resource, scope) = (Rc::clone(&resource), without(group, &[CHILDREN]));
            repeated(group, CHILDREN).map(move |bytes| Span {
                resource: Rc::clone(&resource),
                scope: Rc::clone(&scope),
                bytes: bytes.to_vec(),
            })
        })
    })
}

/// A request in which neighbors share their resource and scope where these are equal.
pub fn to_request(spans: &[Span]) -> Vec<u8> {
    let mut request = Vec::new();
    for of_resource in spans.chunk_by(|a, b| a.resource == b.resource) {
        let mut resource = of_resource[0].resource.to_vec();
        for of_scope in of_resource.chunk_by(|a, b| a.scope == b.scope) {
            let mut scope = of_scope[0].scope.to_vec();
            of_scope
                .iter()
                .for_each(|span| write_field(CHILDREN, &span.bytes, &mut scope));
            write_field(CHILDREN, &scope, &mut resource);
        }
        write_field(FIRST, &resource, &mut request);
    }
    request
}

impl Span {
    pub fn trace_id(&self) -> &[u8] {
        repeated(&self.bytes, TRACE_ID).next().unwrap_or_default()
    }

    /// Start and end, unless it has no start time.
    pub fn times(&self) -> Option<(u64, u64)> {
        let time = |number| {
            let field = fields(&self.bytes).find(|field| field.number == number)?;
            Some(u64::from_le_bytes(field.value.try_into().ok()?))
        };
        let start = time(SPAN_START).filter(|start| *start > 0)?;
        Some((start, time(SPAN_END).unwrap_or(0).max(start)))
    }

    /// At most this is added to a request whose last span is `previous`.
    pub fn size_after(&self, previous: Option<&Self>) -> usize {
        const HEAD: usize = 6;
        let shared = match previous.filter(|previous| previous.resource == self.resource) {
            None => 2 * HEAD + self.resource.len() + self.scope.len(),
            Some(previous) if previous.scope != self.scope => HEAD + self.scope.len(),
            Some(_) => 0,
        };
        shared + HEAD + self.bytes.len()
    }

    pub fn apply(&mut self, edit: Edit) {
        for (number, range) in value_ranges(&self.bytes) {
            let value = &mut self.bytes[range];
            match number {
                TRACE_ID => edit.mask(value),
                SPAN_START | SPAN_END => edit.shift(value),
                SPAN_EVENTS | SPAN_LINKS => {
                    for (inner, range) in value_ranges(value) {
                        match (number, inner) {
                            (SPAN_EVENTS, EVENT_TIME) => edit.shift(&mut value[range]),
                            (SPAN_LINKS, TRACE_ID) => edit.mask(&mut value[range]),
                            _ => {}
                        }
                    }
                }
                _ => {}
            }
        }
    }
}

/// A time or an ID that is missing stays so.
impl Edit {
    fn shift(self, value: &mut [u8]) {
        if let Ok(time @ 1..) = <[u8; 8]>::try_from(&*value).map(u64::from_le_bytes) {
            value.copy_from_slice(&time.saturating_add_signed(self.shift).to_le_bytes());
        }
    }

    fn mask(self, id: &mut [u8]) {
        if id.iter().any(|byte| *byte != 0) {
            id.iter_mut()
                .zip(self.id_mask)
                .for_each(|(byte, mask)| *byte ^= mask);
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use vivace_protocol::tempopb::{self as otlp, Event, Link, ResourceSpans, ScopeSpans, Trace};

    use super::*;

    fn trace(id: u8, time: u64) -> Trace {
        let span = |name: &str| otlp::Span {
            trace_id: vec![id; 16],
            name: name.to_owned(),
            start_time_unix_nano: time,
            end_time_unix_nano: time + 5,
            events: vec![
                Event {
                    time_unix_nano: time + 1,
                    ..Event::default()
                },
                Event::default(),
            ],
            links: vec![Link {
                trace_id: vec![id; 16],
                span_id: vec![7; 8],
                ..Link::default()
            }],
            ..otlp::Span::default()
        };
        let scope = |url: &str| ScopeSpans {
            scope: None,
            spans: vec![span("a"), span("b")],
            schema_url: url.to_owned(),
        };
        let group = |url: &str| ResourceSpans {
            resource: Some(Default::default()),
            scope_spans: vec![scope("1"), scope("2")],
            schema_url: url.to_owned(),
        };
        Trace {
            resource_spans: vec![group("x"), group("y")],
        }
    }

    #[test]
    fn an_edit_changes_times_and_trace_ids_and_nothing_else() {
        let mut spans: Vec<_> = of_request(&trace(1, 100).encode_to_vec()).collect();
        assert_eq!((spans.len(), spans[7].times()), (8, Some((100, 105))));
        spans.iter_mut().for_each(|span| {
            span.apply(Edit {
                shift: -40,
                id_mask: [2; 16],
            })
        });
        let request = to_request(&spans);
        assert_eq!(Trace::decode(&request[..]).unwrap(), trace(3, 60));
        let previous = std::iter::once(None).chain(spans.iter().map(Some));
        let estimate: usize = spans
            .iter()
            .zip(previous)
            .map(|(span, previous)| span.size_after(previous))
            .sum();
        assert!(estimate >= request.len());
    }
}
