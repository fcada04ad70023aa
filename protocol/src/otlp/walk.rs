//! Walks OTLP protobuf in place. The distributor has accepted it; whatever follows a malformed field is skipped.

use prost::encoding::decode_varint;

/// Field numbers of OTLP's messages.
pub mod number {
    /// The resources of a request; the resource of `ResourceSpans`; the scope of `ScopeSpans`.
    pub const FIRST: u64 = 1;
    /// The scopes of `ResourceSpans`; the spans of `ScopeSpans`.
    pub const CHILDREN: u64 = 2;
    pub const RESOURCE_ATTRIBUTES: u64 = 1;
    pub const SCOPE_ATTRIBUTES: u64 = 3;
    pub const SPAN_ATTRIBUTES: u64 = 9;
    pub const SPAN_EVENTS: u64 = 11;
    pub const EVENT_ATTRIBUTES: u64 = 3;
}

#[derive(Clone, Copy)]
pub struct Field<'a> {
    pub number: u64,
    /// The content of a length-delimited field.
    pub bytes: Option<&'a [u8]>,
    /// The bits of any other.
    pub bits: u64,
    /// With its tag and length.
    pub whole: &'a [u8],
}

pub fn fields(mut message: &[u8]) -> impl Iterator<Item = Field<'_>> {
    std::iter::from_fn(move || {
        if message.is_empty() {
            return None;
        }
        let mut rest = message;
        let tag = decode_varint(&mut rest).ok()?;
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
        message = rest;
        Some(Field {
            number: tag >> 3,
            bytes,
            bits,
            whole,
        })
    })
}

/// The contents of the length-delimited fields with a number.
pub fn repeated(message: &[u8], number: u64) -> impl Iterator<Item = &[u8]> {
    fields(message).filter_map(move |field| field.bytes.filter(|_| field.number == number))
}

/// A string or bytes; empty if absent.
pub fn text(message: &[u8], number: u64) -> &[u8] {
    repeated(message, number).last().unwrap_or_default()
}

/// A number; 0 if absent.
pub fn bits(message: &[u8], number: u64) -> u64 {
    let found = fields(message).filter(|field| field.number == number);
    found.last().map_or(0, |field| field.bits)
}

/// The key and the encoded `AnyValue` of each attribute.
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
pub fn attributes_of_first(parent: &[u8], number: u64) -> impl Iterator<Item = (&[u8], &[u8])> {
    repeated(parent, number::FIRST).flat_map(move |message| attributes(message, number))
}
