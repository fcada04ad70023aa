//! Cuts an OTLP request down to some of its traces, without decoding its spans.

use std::collections::BTreeSet;

use vivace_model::TraceId;
use vivace_protocol::otlp::walk::number::{CHILDREN, FIRST, LIBRARY_SPANS, TRACE_ID};
use vivace_protocol::otlp::walk::{fields, write_field};

/// The field numbers that lead from a request to its spans.
const PATH: [&[u64]; 3] = [&[FIRST], &[CHILDREN, LIBRARY_SPANS], &[CHILDREN]];

/// The request without the spans of other traces. Whatever cannot be read stays in it.
pub fn select(request: &[u8], traces: &BTreeSet<TraceId>) -> Vec<u8> {
    within(request, &PATH, traces)
}

/// Whether the request has a span of one of the traces.
pub fn has_any(request: &[u8], traces: &BTreeSet<TraceId>) -> bool {
    let scopes = nested(request, PATH[0]).flat_map(|resource| nested(resource, PATH[1]));
    let spans = scopes.flat_map(|scope| nested(scope, PATH[2]));
    spans
        .filter_map(trace_of)
        .any(|trace| traces.contains(&trace))
}

fn nested<'a>(message: &'a [u8], numbers: &'static [u64]) -> impl Iterator<Item = &'a [u8]> {
    fields(message).filter_map(move |field| field.bytes.filter(|_| numbers.contains(&field.number)))
}

fn within(message: &[u8], path: &[&[u64]], traces: &BTreeSet<TraceId>) -> Vec<u8> {
    let (mut out, mut read) = (Vec::new(), 0);
    for field in fields(message) {
        read += field.whole.len();
        let is_on_path = path[0].contains(&field.number);
        match field.bytes.filter(|_| is_on_path) {
            Some(group) if path.len() > 1 => {
                write_field(field.number, &within(group, &path[1..], traces), &mut out);
            }
            Some(span) if trace_of(span).is_some_and(|trace| !traces.contains(&trace)) => {}
            _ => out.extend_from_slice(field.whole),
        }
    }
    out.extend_from_slice(&message[read..]);
    out
}

/// The last value of a field counts.
fn trace_of(span: &[u8]) -> Option<TraceId> {
    let id = fields(span)
        .filter(|field| field.number == TRACE_ID)
        .last()?;
    id.bytes?.try_into().ok().map(TraceId)
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use vivace_protocol::tempopb::{ResourceSpans, ScopeSpans, Span, Trace};

    use super::*;

    fn request(groups: &[&[u8]]) -> Vec<u8> {
        let span = |trace: &u8| Span {
            trace_id: vec![*trace; 16],
            name: "x".repeat(100),
            start_time_unix_nano: 1,
            ..Span::default()
        };
        let group = |traces: &&[u8]| ResourceSpans {
            resource: Some(Default::default()),
            scope_spans: vec![ScopeSpans {
                scope: Some(Default::default()),
                spans: traces.iter().map(span).collect(),
                schema_url: "scope".to_owned(),
            }],
            schema_url: "resource".to_owned(),
        };
        let resource_spans = groups.iter().map(group).collect();
        Trace { resource_spans }.encode_to_vec()
    }

    #[test]
    fn only_spans_of_other_traces_are_removed() {
        let traces = BTreeSet::from([TraceId([2; 16]), TraceId([3; 16])]);
        let selected = select(&request(&[&[1, 2, 1, 3], &[4], &[2]]), &traces);
        assert_eq!(selected, request(&[&[2, 3], &[], &[2]]));
        assert!(has_any(&request(&[&[1], &[4, 3]]), &traces));
        assert!(!has_any(&request(&[&[1], &[4]]), &traces));
    }

    #[test]
    fn damaged_requests_never_grow_and_cut_ones_stay() {
        let (whole, traces) = (request(&[&[1, 2]]), BTreeSet::from([TraceId([2; 16])]));
        for at in 0..whole.len() {
            assert_eq!(select(&whole[..at], &traces), whole[..at]);
            for byte in [0, 0x0a, 0x0b, 0x12, 0x7f, 0xff] {
                let mut damaged = whole.clone();
                damaged[at] = byte;
                assert!(select(&damaged, &traces).len() <= damaged.len());
            }
        }
    }
}
