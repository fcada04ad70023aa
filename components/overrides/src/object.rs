//! `overrides/<tenant>/overrides.json`: Tempo's document, with one more member of Vivace's own.

use bytes::Bytes;
use serde_json::{Value, json};
use vivace_shards::rand;
use xxhash_rust::xxh64::xxh64;

use crate::document::OverridesDocument;
use crate::limits::OBJECT_BYTES;
use crate::schema::Origin;

pub const FOLDER: &str = "overrides/";
const NAME: &str = "/overrides.json";
const FORMAT: u64 = 1;

pub fn key(tenant: &str) -> String {
    format!("{FOLDER}{tenant}{NAME}")
}

pub fn tenant_of(key: &str) -> Option<&str> {
    let tenant = key.strip_prefix(FOLDER)?.strip_suffix(NAME)?;
    vivace_config::tenant::validate(tenant)
        .ok()
        .map(|()| tenant)
}

/// What clients get as `ETag`, without the quotes. It is never `0`, and the same on every store.
pub fn etag(object: &[u8]) -> String {
    format!("{:016x}", xxh64(object, 0))
}

/// Without a document, a tombstone. The random revision makes the bytes of each write unique.
pub fn encode(document: Option<&OverridesDocument>) -> Bytes {
    let revision = format!("{:016x}", rand::u64());
    let own = json!({"format": FORMAT, "revision": revision, "deleted": document.is_none()});
    let text = match document.map(OverridesDocument::to_string) {
        // A document always has members: its sections.
        Some(text) => format!("{},\"vivace\":{own}}}", &text[..text.len() - 1]),
        None => format!("{{\"vivace\":{own}}}"),
    };
    text.into()
}

pub fn too_large(bytes: u64) -> Option<String> {
    (bytes > OBJECT_BYTES as u64)
        .then(|| format!("it has {bytes} bytes; the limit is {OBJECT_BYTES}"))
}

/// None for a tombstone.
pub fn decode(object: &[u8]) -> Result<Option<OverridesDocument>, String> {
    too_large(object.len() as u64).map_or(Ok(()), Err)?;
    let value: Value = serde_json::from_slice(object).map_err(|error| error.to_string())?;
    let own = &value["vivace"];
    if !own.is_null() && own["format"] != FORMAT {
        let format = &own["format"];
        return Err(format!(
            "it has format {format}; this release reads format {FORMAT}"
        ));
    }
    match own["deleted"] == true {
        true => Ok(None),
        false => OverridesDocument::read(&value, Origin::Store).map(Some),
    }
}
