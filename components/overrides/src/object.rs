//! `overrides/<tenant>/overrides.json`: Tempo's document, with one more member of Vivace's own.

use bytes::Bytes;
use serde_json::{Value, json};
use xxhash_rust::xxh64::xxh64;

use crate::document::OverridesDocument;
use crate::limits::{EARLIER_REVISIONS, OBJECT_BYTES};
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

/// The revision of an object, then those that it has replaced. Tempo's objects have none.
pub fn revisions(object: &[u8]) -> Vec<u64> {
    if too_large(object.len() as u64).is_some() {
        return Vec::new();
    }
    let value: Value = serde_json::from_slice(object).unwrap_or_default();
    let own = &value["vivace"];
    let earlier = own["earlier"].as_array().into_iter().flatten();
    std::iter::once(&own["revision"])
        .chain(earlier)
        .filter_map(|revision| u64::from_str_radix(revision.as_str()?, 16).ok())
        .collect()
}

/// Without a document, a tombstone. A random `revision` makes the bytes of each write unique.
pub fn encode(document: Option<&OverridesDocument>, revision: u64, earlier: &[u64]) -> Bytes {
    let hex = |revision: &u64| format!("{revision:016x}");
    let earlier: Vec<String> = earlier.iter().take(EARLIER_REVISIONS).map(hex).collect();
    let own = json!({
        "format": FORMAT,
        "revision": hex(&revision),
        "earlier": earlier,
        "deleted": document.is_none(),
    });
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
