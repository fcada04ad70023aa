//! An `ExportTraceServiceRequest` or `TracesData` of any size, or several of them in a row.

use std::io::Read;

use vivace_protocol::otlp::ScanError;

use super::{InputError, Sink, append};

/// The tag of the only field of a request.
pub const RESOURCE_SPANS: u8 = 0x0a;
const VARINT_BYTES: u32 = 9;

pub fn read(input: &mut dyn Read, sink: &mut Sink<'_>) -> Result<(), InputError> {
    let (mut start, mut field) = (0, Vec::new());
    for index in 0u64.. {
        let at = |offset: usize, what: &dyn std::fmt::Display| {
            InputError(format!(
                "byte {}: invalid OTLP protobuf: {what}",
                start + offset
            ))
        };
        field.clear();
        if !read_field(input, &mut field).map_err(|error| at(0, &error))? {
            break;
        }
        sink(&field).map_err(|error| match error {
            ScanError::Broken { what, offset, path } if !path.is_empty() => {
                let path = path.replacen("[0]", &format!("[{index}]"), 1);
                at(offset, &format!("{what}, in {path}"))
            }
            ScanError::Broken { what, offset, .. } => at(offset, &what),
            other => at(0, &other),
        })?;
        start += field.len();
    }
    Ok(())
}

/// Appends tag, length and content. False at the end of the input.
fn read_field(input: &mut dyn Read, field: &mut Vec<u8>) -> Result<bool, InputError> {
    if input.take(1).read_to_end(field)? == 0 {
        return Ok(false);
    }
    if field[0] != RESOURCE_SPANS {
        let tag = field[0];
        return Err(InputError(format!(
            "expected resource_spans, found the tag {tag:#04x}"
        )));
    }
    let mut length = 0;
    for position in 0..VARINT_BYTES {
        append(input, 1, field)?;
        let byte = field[field.len() - 1];
        length |= u64::from(byte & 0x7f) << (7 * position);
        if byte < 0x80 {
            append(input, length, field)?;
            return Ok(true);
        }
    }
    Err(InputError(
        "the length of resource_spans is too long".to_owned(),
    ))
}
