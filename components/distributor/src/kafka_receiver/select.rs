//! Cuts an OTLP request down to some of its traces, without decoding its spans.

use std::collections::BTreeSet;

use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
};
use vivace_model::TraceId;

/// The field numbers that lead from a request to its spans. 1000 is the former number of `scope_spans`.
const PATH: [&[u32]; 3] = [&[1], &[2, 1000], &[2]];
const TRACE_ID: u32 = 1;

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

fn nested<'a>(mut message: &'a [u8], numbers: &'static [u32]) -> impl Iterator<Item = &'a [u8]> {
    let fields = std::iter::from_fn(move || next_field(&mut message));
    fields.filter_map(move |field| field.payload.filter(|_| numbers.contains(&field.number)))
}

fn within(mut message: &[u8], path: &[&[u32]], traces: &BTreeSet<TraceId>) -> Vec<u8> {
    let mut out = Vec::new();
    while let Some(field) = next_field(&mut message) {
        let is_on_path = path[0].contains(&field.number);
        match field.payload.filter(|_| is_on_path) {
            Some(group) if path.len() > 1 => {
                let group = within(group, &path[1..], traces);
                encode_key(field.number, WireType::LengthDelimited, &mut out);
                encode_varint(group.len() as u64, &mut out);
                out.extend(group);
            }
            Some(span) if trace_of(span).is_some_and(|trace| !traces.contains(&trace)) => {}
            _ => out.extend_from_slice(field.whole),
        }
    }
    out.extend_from_slice(message);
    out
}

/// The last value of a field counts.
fn trace_of(mut span: &[u8]) -> Option<TraceId> {
    let fields = std::iter::from_fn(|| next_field(&mut span));
    let id = fields.filter(|field| field.number == TRACE_ID).last()?;
    id.payload?.try_into().ok().map(TraceId)
}

struct Field<'a> {
    number: u32,
    whole: &'a [u8],
    /// Of a length-delimited field.
    payload: Option<&'a [u8]>,
}

/// Leaves `message` as it is if it does not begin with a whole field.
fn next_field<'a>(message: &mut &'a [u8]) -> Option<Field<'a>> {
    let mut rest = Some(*message).filter(|rest| !rest.is_empty())?;
    let (number, kind) = decode_key(&mut rest).ok()?;
    let mut value = rest;
    skip_field(kind, number, &mut rest, DecodeContext::default()).ok()?;
    let has_payload = kind == WireType::LengthDelimited && decode_varint(&mut value).is_ok();
    let payload = has_payload.then(|| &value[..value.len() - rest.len()]);
    let whole = &message[..message.len() - rest.len()];
    *message = rest;
    Some(Field {
        number,
        whole,
        payload,
    })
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
