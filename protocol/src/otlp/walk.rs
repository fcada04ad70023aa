//! Walks protobuf in place, for code that needs a few fields of a request or must keep its bytes.
//!
//! A walk ends quietly at a malformed field or a group. It checks nothing else: that is the scanner's job.

use prost::encoding::{decode_varint, encode_varint};

/// Field numbers of OTLP's messages.
pub mod number {
    /// The resources of a request; the resource of `ResourceSpans`; the scope of `ScopeSpans`.
    pub const FIRST: u64 = 1;
    /// The scopes of `ResourceSpans`; the spans of `ScopeSpans`.
    pub const CHILDREN: u64 = 2;
    /// `instrumentation_library_spans`, the former place of the scopes of `ResourceSpans`.
    pub const LIBRARY_SPANS: u64 = 1000;
    pub const RESOURCE_ATTRIBUTES: u64 = 1;
    pub const SCOPE_ATTRIBUTES: u64 = 3;
    /// Of a span or a link.
    pub const TRACE_ID: u64 = 1;
    pub const SPAN_START: u64 = 7;
    pub const SPAN_END: u64 = 8;
    pub const SPAN_ATTRIBUTES: u64 = 9;
    pub const SPAN_EVENTS: u64 = 11;
    pub const SPAN_LINKS: u64 = 13;
    pub const EVENT_TIME: u64 = 1;
    pub const EVENT_ATTRIBUTES: u64 = 3;
}

#[derive(Clone, Copy)]
pub struct Field<'a> {
    pub number: u64,
    /// The content of a length-delimited field.
    pub bytes: Option<&'a [u8]>,
    /// The bits of any other.
    pub bits: u64,
    /// Without its tag and length, whatever its type.
    pub value: &'a [u8],
    /// With its tag and length.
    pub whole: &'a [u8],
}

#[inline]
pub fn fields(mut message: &[u8]) -> impl Iterator<Item = Field<'_>> {
    std::iter::from_fn(move || {
        if message.is_empty() {
            return None;
        }
        let mut rest = message;
        let tag = decode_varint(&mut rest).ok()?;
        let after_tag = rest;
        let (bytes, bits) = match tag & 7 {
            0 => (None, decode_varint(&mut rest).ok()?),
            1 => (
                None,
                u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?),
            ),
            2 => {
                let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
                (Some(rest.split_off(..length)?), 0)
            }
            5 => (
                None,
                u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?).into(),
            ),
            _ => return None,
        };
        let whole = &message[..message.len() - rest.len()];
        let value = bytes.unwrap_or(&after_tag[..after_tag.len() - rest.len()]);
        message = rest;
        Some(Field {
            number: tag >> 3,
            bytes,
            bits,
            value,
            whole,
        })
    })
}

/// The contents of the length-delimited fields with a number.
#[inline]
pub fn repeated(message: &[u8], number: u64) -> impl Iterator<Item = &[u8]> {
    fields(message).filter_map(move |field| field.bytes.filter(|_| field.number == number))
}

/// A string or bytes; empty if absent.
#[inline]
pub fn text(message: &[u8], number: u64) -> &[u8] {
    repeated(message, number).last().unwrap_or_default()
}

/// A number; 0 if absent.
#[inline]
pub fn bits(message: &[u8], number: u64) -> u64 {
    let found = fields(message).filter(|field| field.number == number);
    found.last().map_or(0, |field| field.bits)
}

/// The key and the encoded `AnyValue` of each attribute.
#[inline]
pub fn attributes(message: &[u8], number: u64) -> impl Iterator<Item = (&[u8], &[u8])> {
    repeated(message, number).map(|pair| {
        let mut found: (&[u8], &[u8]) = (&[], &[]);
        for field in fields(pair) {
            match (field.number, field.bytes) {
                (1, Some(key)) => found.0 = key,
                (2, Some(value)) => found.1 = value,
                _ => {}
            }
        }
        found
    })
}

/// The attributes of the resource of `ResourceSpans`, or of the scope of `ScopeSpans`. Protobuf merges a message that occurs twice.
#[inline]
pub fn attributes_of_first(parent: &[u8], number: u64) -> impl Iterator<Item = (&[u8], &[u8])> {
    repeated(parent, number::FIRST).flat_map(move |message| attributes(message, number))
}

/// The scopes of `ResourceSpans`. Exporters of OTLP's transition wrote both places, so the former counts only without the present one.
pub fn scopes(resource_spans: &[u8]) -> impl Iterator<Item = &[u8]> {
    let place = match repeated(resource_spans, number::CHILDREN).next() {
        Some(_) => number::CHILDREN,
        None => number::LIBRARY_SPANS,
    };
    repeated(resource_spans, place)
}

/// Spans of an `ExportTraceServiceRequest`, as far as its bytes can be read.
pub fn count_spans(request: &[u8]) -> u64 {
    let all = repeated(request, number::FIRST).flat_map(scopes);
    all.map(|scope| repeated(scope, number::CHILDREN).count() as u64)
        .sum()
}

/// Appends a length-delimited field.
pub fn write_field(number: u64, content: &[u8], out: &mut Vec<u8>) {
    encode_varint(number << 3 | 2, out);
    encode_varint(content.len() as u64, out);
    out.extend_from_slice(content);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tempopb::otlp::{ExportTraceServiceRequest, ResourceSpans, ScopeSpans, Span};
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn counts_what_a_decoder_sees(counts in proptest::collection::vec(proptest::collection::vec(0usize..9, 0..4), 0..4)) {
            use prost::Message;
            let span = Span { name: "x".repeat(200), trace_id: vec![1; 16], ..Span::default() };
            let scope = |count: &usize| ScopeSpans { spans: vec![span.clone(); *count], schema_url: "u".into(), ..ScopeSpans::default() };
            let resource = |scopes: &Vec<usize>| ResourceSpans { scope_spans: scopes.iter().map(scope).collect(), ..ResourceSpans::default() };
            let request = ExportTraceServiceRequest { resource_spans: counts.iter().map(resource).collect() };
            let bytes = request.encode_to_vec();
            prop_assert_eq!(count_spans(&bytes), counts.iter().flatten().sum::<usize>() as u64);
        }

        #[test]
        fn takes_any_bytes(bytes: Vec<u8>) {
            count_spans(&bytes);
        }
    }

    #[test]
    fn spans_in_their_former_place() {
        // Two spans of two empty bytes each in field 1000, and then also one in field 2.
        let former = b"\xc2\x3e\x08\x12\x02\x2a\x00\x12\x02\x2a\x00";
        let request = |fields: &[&[u8]]| {
            let fields = fields.concat();
            [&[0x0a, fields.len() as u8], &fields[..]].concat()
        };
        assert_eq!(count_spans(&request(&[former])), 2);
        let both = request(&[former, b"\x12\x04\x12\x02\x2a\x00"]);
        assert_eq!(count_spans(&both), 1);
    }
}
