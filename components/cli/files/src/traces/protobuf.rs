//! Protobuf messages whose spans are in field 1, of any size, or several of them in a row: OTLP's request and `TracesData`,
//! Tempo's `Trace` and `TraceByIDResponse`, Zipkin's `ListOfSpans`, and Jaeger's `PostSpansRequest`.

use std::fmt::Display;
use std::io::Read;

use vivace_formats::Format;
use vivace_protocol::otlp::{ScanError, walk};

use crate::traces::InputError;
use crate::traces::layers::{append, truncated};
use crate::traces::output::Output;

/// The tags of length-delimited fields 1 and 2.
pub const FIRST_FIELD: u8 = 0x0a;
const SECOND_FIELD: u8 = 0x12;
/// The other fields of a `TraceByIDResponse`.
const METRICS: u8 = SECOND_FIELD;
const STATUS: u8 = 0x18;
const MESSAGE: u8 = 0x22;
const VARINT_BYTES: u32 = 9;

/// What field 1 holds.
#[derive(Clone, Copy, PartialEq)]
enum Content {
    ResourceSpans,
    Trace,
    Other(Format),
}

pub fn read(input: &mut dyn Read, output: &mut Output<'_>) -> Result<(), InputError> {
    let (mut start, mut field, mut content) = (0, Vec::new(), Content::ResourceSpans);
    for index in 0u64.. {
        let at = |offset: usize, what: &dyn Display| {
            InputError::new(format!(
                "byte {}: invalid OTLP protobuf: {what}",
                start + offset
            ))
        };
        field.clear();
        let is_response = content == Content::Trace;
        let Some(head) =
            read_field(input, &mut field, is_response).map_err(|error| at(0, &error))?
        else {
            break;
        };
        let locate = |skipped: usize, error| match error {
            ScanError::Broken { what, offset, path } if !path.is_empty() => {
                let path = path.replacen("[0]", &format!("[{index}]"), 1);
                at(skipped + offset, &format!("{what}, in {path}"))
            }
            ScanError::Broken { what, offset, .. } => at(skipped + offset, &what),
            other => at(0, &other),
        };
        if field[0] == FIRST_FIELD {
            content = content_of(&field[head..]);
            match content {
                Content::ResourceSpans => output.otlp(&field, |error| locate(0, error))?,
                Content::Trace => output.otlp(&field[head..], |error| locate(head, error))?,
                Content::Other(format) => output.translate(format, &field, |error, _| {
                    InputError::new(format!("the message at byte {start}: {error}"))
                })?,
            }
        }
        start += field.len();
    }
    Ok(())
}

/// The formats differ in the depth at which a trace ID comes first, and in where a field 2 is.
fn content_of(payload: &[u8]) -> Content {
    let second = |message| fields(message).any(|(tag, _)| tag == SECOND_FIELD);
    let first = fields(payload).find(|(tag, _)| *tag == FIRST_FIELD);
    let first = first.map_or(&[][..], |(_, inner)| inner);
    match payload {
        // The span ID is field 3, after the parent's.
        [FIRST_FIELD, length @ (8 | 16), rest @ ..]
            if matches!(rest.get(usize::from(*length)..), Some([0x12 | 0x1a, 8, ..])) =>
        {
            Content::Other(Format::ZipkinV2Proto)
        }
        _ if is_jaeger_span(first) => Content::Other(Format::JaegerProtoRequest),
        _ if second(first) && !second(payload) => Content::Trace,
        _ => Content::ResourceSpans,
    }
}

/// It begins with a trace ID and a span ID.
pub fn is_jaeger_span(message: &[u8]) -> bool {
    message.starts_with(&[FIRST_FIELD, 16]) && message.get(18..20) == Some(&[SECOND_FIELD, 8])
}

/// The leading length-delimited fields of a message.
fn fields(message: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    let short_tags = walk::fields(message).take_while(|field| field.whole[0] < 0x80);
    short_tags.map_while(|field| Some((field.whole[0], field.bytes?)))
}

/// Appends tag, length and content, and returns where the content begins. `None` at the end of the input.
fn read_field(
    input: &mut dyn Read,
    field: &mut Vec<u8>,
    is_response: bool,
) -> Result<Option<usize>, InputError> {
    if input.take(1).read_to_end(field)? == 0 {
        return Ok(None);
    }
    let tag = field[0];
    if tag != FIRST_FIELD && !(is_response && matches!(tag, METRICS | STATUS | MESSAGE)) {
        return Err(InputError::new(format!(
            "expected resource_spans, found the tag {tag:#04x}"
        )));
    }
    let length = read_varint(input, |byte| field.push(byte))?.ok_or_else(truncated)?;
    let head = field.len();
    if tag != STATUS {
        append(input, length, field)?;
    }
    Ok(Some(head))
}

/// `None` at the end of the input.
pub fn read_length(input: &mut dyn Read) -> Result<Option<u64>, InputError> {
    read_varint(input, |_| {})
}

fn read_varint(input: &mut dyn Read, mut seen: impl FnMut(u8)) -> Result<Option<u64>, InputError> {
    let mut value = 0;
    for position in 0..VARINT_BYTES {
        let mut byte = [0];
        match (input.read(&mut byte)?, position) {
            (0, 0) => return Ok(None),
            (0, _) => return Err(truncated()),
            _ => seen(byte[0]),
        }
        value |= u64::from(byte[0] & 0x7f) << (7 * position);
        if byte[0] < 0x80 {
            return Ok(Some(value));
        }
    }
    Err(InputError::new("a length has too many bytes".to_owned()))
}
