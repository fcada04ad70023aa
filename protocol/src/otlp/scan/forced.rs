//! Resource attributes that a writer's access policy sets.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::encoding::encode_varint;

use super::limits::{MAX_REQUEST_BYTES, WRITE_ATTRIBUTES, WRITE_KEY_BYTES, WRITE_VALUE_BYTES};
use super::wire::{Reader, Result, field_of};
use super::{ScanError, locate};

/// String attributes that every resource of a request gets, in the place of the client's with these keys. Cloning is cheap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteAttributes(Arc<BTreeMap<String, String>>);

/// Why attributes can't be write attributes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "write_attributes needs 1 to {WRITE_ATTRIBUTES} entries, keys of 1 to {WRITE_KEY_BYTES} printable ASCII characters \
     and values of 1 to {WRITE_VALUE_BYTES} bytes"
)]
pub struct BadWriteAttributes;

impl WriteAttributes {
    pub fn new(all: BTreeMap<String, String>) -> std::result::Result<Self, BadWriteAttributes> {
        let is_valid = |(key, value): (&String, &String)| {
            (1..=WRITE_KEY_BYTES).contains(&key.len())
                && key.bytes().all(|byte| byte.is_ascii_graphic())
                && (1..=WRITE_VALUE_BYTES).contains(&value.len())
        };
        match (1..=WRITE_ATTRIBUTES).contains(&all.len()) && all.iter().all(is_valid) {
            true => Ok(Self(Arc::new(all))),
            false => Err(BadWriteAttributes),
        }
    }

    /// Keys and values, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (&**key, &**value))
    }

    /// An `ExportTraceServiceRequest` with these attributes, for a request that is sent on without being scanned. Spans are copied
    /// as they are. The result has at most `max_bytes`: many small resources make a request grow.
    pub fn rewrite(
        &self,
        request: &[u8],
        max_bytes: usize,
    ) -> std::result::Result<Vec<u8>, ScanError> {
        let mut forced = Vec::new();
        for (key, value) in self.iter() {
            let value = field(0x12, &field(0x0a, value.as_bytes()));
            forced.extend(field(0x0a, &[field(0x0a, key.as_bytes()), value].concat()));
        }
        let mut out = Vec::with_capacity(request.len());
        let copied = copy(Reader::new(request), &mut out, |resource_spans, out| {
            if out.len() > max_bytes.min(MAX_REQUEST_BYTES) {
                return Ok(());
            }
            // A resource may come in pieces, or not at all.
            let (mut resource, mut rest) = (Vec::new(), Vec::new());
            copy(resource_spans, &mut rest, |piece, _| {
                copy(piece, &mut resource, |attribute, resource| {
                    if !self.replaces(attribute)? {
                        put(0x0a, &[attribute.rest()], resource);
                    }
                    Ok(())
                })
            })?;
            resource.extend_from_slice(&forced);
            put(0x0a, &[&field(0x0a, &resource), &rest], out);
            Ok(())
        });
        copied.map_err(|broken| ScanError::Broken {
            what: broken.what,
            offset: broken.offset,
            path: locate::path(request, broken.offset),
        })?;
        match out.len() > max_bytes.min(MAX_REQUEST_BYTES) {
            true => Err(ScanError::TooManyResources { max_bytes }),
            false => Ok(out),
        }
    }

    /// Whether a `KeyValue` has one of the keys. A reader may take any of several keys in it.
    fn replaces(&self, mut attribute: Reader<'_>) -> Result<bool> {
        let mut replaces = false;
        while let Some(key) = attribute.key()? {
            match key {
                0x0a => {
                    let name = attribute.payload()?;
                    replaces |= self.iter().any(|(own, _)| own.as_bytes() == name);
                }
                _ => attribute.skip(key, 1)?,
            }
        }
        Ok(replaces)
    }
}

/// Copies the fields of a message, except field 1, which goes to `first`.
fn copy<'a>(
    mut fields: Reader<'a>,
    out: &mut Vec<u8>,
    mut first: impl FnMut(Reader<'a>, &mut Vec<u8>) -> Result,
) -> Result {
    loop {
        let before = fields.rest();
        match fields.key()? {
            None => return Ok(()),
            Some(0x0a) => first(fields.message()?, out)?,
            Some(key) if field_of(key) == 1 => return fields.broken("wrong wire type"),
            Some(key) => {
                fields.skip_value(key)?;
                out.extend_from_slice(&before[..before.len() - fields.rest().len()]);
            }
        }
    }
}

fn put(key: u8, parts: &[&[u8]], out: &mut Vec<u8>) {
    out.push(key);
    encode_varint(parts.iter().map(|part| part.len() as u64).sum(), out);
    parts.iter().for_each(|part| out.extend_from_slice(part));
}

fn field(key: u8, payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put(key, &[payload], &mut out);
    out
}
