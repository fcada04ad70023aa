//! Reads spans from a stream in any supported format, one resource at a time.

mod json;
mod protobuf;

use std::io::{self, BufReader, Cursor, Read};

use flate2::read::MultiGzDecoder;
use vivace_config::text;
use vivace_protocol::otlp::ScanError;

use crate::limits::{LAYERS, RECORD_BYTES, SNIFF_BYTES};

/// Takes an OTLP protobuf request with one `ResourceSpans`.
pub type Sink<'a> = dyn FnMut(&[u8]) -> Result<(), ScanError> + 'a;

/// Where in the stream, and what is wrong there.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InputError(String);

impl From<io::Error> for InputError {
    fn from(error: io::Error) -> Self {
        Self(format!("failed to read: {error}"))
    }
}

/// The format is told from the content, never from a name.
pub fn read(input: &mut dyn Read, sink: &mut Sink<'_>) -> Result<(), InputError> {
    read_layer(input, sink, 0)
}

fn read_layer(input: &mut dyn Read, sink: &mut Sink<'_>, depth: usize) -> Result<(), InputError> {
    if depth > LAYERS {
        let message = format!("more than {LAYERS} layers of compression and length prefixes");
        return Err(InputError(message));
    }
    let mut start = Vec::with_capacity(SNIFF_BYTES);
    input.take(SNIFF_BYTES as u64).read_to_end(&mut start)?;
    let start = start.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&start);
    let mut whole = BufReader::new(Cursor::new(start).chain(input));
    match start {
        [0x1f, 0x8b, ..] => read_layer(&mut MultiGzDecoder::new(whole), sink, depth + 1),
        // The second is a skippable frame, with which parallel compressors begin.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            read_layer(&mut zstd::Decoder::with_buffer(whole)?, sink, depth + 1)
        }
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
            let bytes = read_all(&mut whole, RECORD_BYTES)?;
            let text = text::decode(&bytes).map_err(|error| InputError(error.to_string()))?;
            json::read(&mut text.as_bytes(), sink)
        }
        // Protobuf begins with the byte of a line feed, and a `{` may follow; but other control bytes come soon.
        _ if start.iter().all(|byte| *byte >= b' ' || byte.is_ascii_whitespace()) => {
            json::read(&mut whole, sink)
        }
        [b'{' | b'[', ..] => json::read(&mut whole, sink),
        [protobuf::RESOURCE_SPANS, ..] => protobuf::read(&mut whole, sink),
        [0..=3, ..] => read_records(&mut whole, sink, depth),
        _ => Err(InputError(
            "unknown format: expected OTLP as protobuf or JSON, plain or compressed with gzip or zstd".to_owned(),
        )),
    }
}

/// As the Collector's file exporter writes them: four bytes of length, big-endian, then a request that may be compressed.
fn read_records(input: &mut dyn Read, sink: &mut Sink<'_>, depth: usize) -> Result<(), InputError> {
    let (mut offset, mut record) = (0, Vec::new());
    for number in 1u64.. {
        let mut read_one = || {
            record.clear();
            if input.take(4).read_to_end(&mut record)? == 0 {
                return Ok(None);
            }
            let length = <[u8; 4]>::try_from(&record[..]).map_err(|_| truncated())?;
            let length = u64::from(u32::from_be_bytes(length));
            record.clear();
            append(input, length, &mut record)?;
            read_layer(&mut &record[..], sink, depth + 1)?;
            Ok(Some(length))
        };
        let locate =
            |error: InputError| InputError(format!("record {number} at byte {offset}: {error}"));
        match read_one().map_err(locate)? {
            Some(length) => offset += 4 + length,
            None => break,
        }
    }
    Ok(())
}

fn truncated() -> InputError {
    InputError("unexpected end of file; it may be truncated".to_owned())
}

/// Reads exactly `length` bytes, without trusting that number for an allocation.
fn append(input: &mut dyn Read, length: u64, out: &mut Vec<u8>) -> Result<(), InputError> {
    if length > RECORD_BYTES as u64 {
        let message =
            format!("a length of {length} bytes exceeds the limit of {RECORD_BYTES} bytes");
        return Err(InputError(message));
    }
    match input.take(length).read_to_end(out)? as u64 == length {
        true => Ok(()),
        false => Err(truncated()),
    }
}

pub fn read_all(input: &mut dyn Read, limit: usize) -> Result<Vec<u8>, InputError> {
    let mut bytes = Vec::new();
    match input.take(limit as u64 + 1).read_to_end(&mut bytes)? > limit {
        true => Err(InputError(format!("exceeds the limit of {limit} bytes"))),
        false => Ok(bytes),
    }
}
