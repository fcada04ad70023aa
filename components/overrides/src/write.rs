//! Reads and conditional writes of one tenant's object.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use serde_json::Value;
use vivace_shards::time::sleep;
use vivace_shards::{rand, side};
use vivace_storage::Version;

use crate::check::check;
use crate::document::Document;
use crate::limits::{WRITE_ATTEMPTS, WRITE_BACKOFF};
use crate::object;
use crate::overrides::{Entry, Overrides};

/// The status and the text of a response.
pub struct OverridesApiError(pub StatusCode, pub String);

impl OverridesApiError {
    pub fn invalid(message: impl Into<String>) -> Self {
        Self(StatusCode::BAD_REQUEST, message.into())
    }

    pub fn not_found() -> Self {
        Self(StatusCode::NOT_FOUND, String::new())
    }

    fn mismatch() -> Self {
        Self(
            StatusCode::PRECONDITION_FAILED,
            "version does not match".into(),
        )
    }
}

impl From<side::Error> for OverridesApiError {
    fn from(error: side::Error) -> Self {
        Self(StatusCode::SERVICE_UNAVAILABLE, error.to_string())
    }
}

/// Tenants are not told the names of buckets and paths.
impl From<vivace_storage::Error> for OverridesApiError {
    fn from(error: vivace_storage::Error) -> Self {
        tracing::warn!(%error, "failed to access user-configurable overrides");
        let text = "the store of overrides is unavailable; a change may still have been made";
        Self(StatusCode::SERVICE_UNAVAILABLE, text.into())
    }
}

/// With the entity tags of `If-Match`, unquoted.
pub enum Change {
    /// The document has been checked.
    Replace(Document, Vec<String>),
    Patch(Value),
    Delete(Vec<String>),
}

/// A tenant's object in the store.
pub struct Stored {
    pub bytes: Bytes,
    version: Version,
    /// None for a tombstone; an error if the object is unusable.
    pub document: Result<Option<Document>, String>,
}

impl Stored {
    /// Says how to repair it.
    pub fn unusable(&self, why: &str) -> OverridesApiError {
        let etag = object::etag(&self.bytes);
        let text = format!(
            "the stored overrides are unusable: {why}; replace or delete them with If-Match: {etag}"
        );
        OverridesApiError(StatusCode::INTERNAL_SERVER_ERROR, text)
    }
}

impl Change {
    /// The document after the change.
    fn apply(&self, stored: Option<&Stored>) -> Result<Option<Document>, OverridesApiError> {
        let stored = stored.filter(|stored| !matches!(stored.document, Ok(None)));
        let etag = stored.map(|stored| object::etag(&stored.bytes));
        let matches = |tags: &[String]| match &etag {
            Some(etag) => tags.iter().any(|tag| tag == etag || tag == "*"),
            None => tags.iter().any(|tag| tag == "0"),
        };
        let document = match self {
            Self::Delete(_) if stored.is_none() => return Err(OverridesApiError::not_found()),
            Self::Delete(tags) if matches(tags) => return Ok(None),
            Self::Replace(document, tags) if matches(tags) => Ok(document.clone()),
            Self::Delete(_) | Self::Replace(..) => return Err(OverridesApiError::mismatch()),
            Self::Patch(patch) => {
                let before = match stored.map(|stored| (stored, &stored.document)) {
                    Some((stored, Err(why))) => return Err(stored.unusable(why)),
                    Some((_, Ok(document))) => document.as_ref(),
                    None => None,
                };
                Document::patched(before, patch)
            }
        };
        document.map(Some).map_err(OverridesApiError::invalid)
    }
}

impl Overrides {
    pub(crate) async fn read(&self, tenant: &str) -> Result<Option<Stored>, OverridesApiError> {
        let read = self.storage()?.get_versioned(&object::key(tenant)).await?;
        let Some((bytes, version)) = read else {
            return Ok(None);
        };
        let decode = move || Stored {
            document: object::decode(&bytes),
            bytes,
            version,
        };
        Ok(Some(side::blocking(decode).await?))
    }

    /// The new document with its entity tag. It is durable, and in force in this process.
    pub(crate) async fn write(
        &self,
        tenant: &str,
        change: Change,
    ) -> Result<(Option<Arc<Document>>, String), OverridesApiError> {
        let (change, key) = (Arc::new(change), object::key(tenant));
        let mut stored = self.read(tenant).await?;
        for attempt in 0..WRITE_ATTEMPTS {
            let before = stored.as_ref().map(|stored| stored.version.clone());
            let (own, change, name) = (self.clone(), Arc::clone(&change), tenant.to_owned());
            let prepare = move || own.prepare(&name, &change, stored.as_ref());
            let document = side::blocking(prepare).await??;
            let bytes = object::encode(document.as_deref());
            let storage = self.storage()?;
            let version = match storage.put_if(&key, bytes.clone(), before.as_ref()).await? {
                Some(version) => version,
                // Another writer was first, or a retry met its own first attempt.
                None => match self.read(tenant).await? {
                    Some(found) if found.bytes == bytes => found.version,
                    _ => {
                        let longest = WRITE_BACKOFF / (1 << 6_u32.saturating_sub(attempt));
                        let share = rand::below(1024) as u32;
                        sleep(longest * share / 1024 + storage.write_interval()).await;
                        stored = self.read(tenant).await?;
                        continue;
                    }
                },
            };
            let mut entry = Entry {
                version,
                document: document.clone(),
                bytes: bytes.len(),
                write: 0,
            };
            let (own, name) = (self.clone(), tenant.to_owned());
            let install = move || {
                let mut state = own.state();
                state.writes += 1;
                entry.write = state.writes;
                own.install(&mut state, vec![(name, Some(entry))]);
            };
            side::blocking(install).await?;
            return Ok((document, object::etag(&bytes)));
        }
        Err(OverridesApiError::mismatch())
    }

    /// Runs beside the shards.
    fn prepare(
        &self,
        tenant: &str,
        change: &Change,
        stored: Option<&Stored>,
    ) -> Result<Option<Arc<Document>>, OverridesApiError> {
        let Some(document) = change.apply(stored)? else {
            return Ok(None);
        };
        if let Change::Patch(_) = change {
            check(&document, self.config()).map_err(OverridesApiError::invalid)?;
        }
        let bytes = object::encode(Some(&document)).len();
        let state = self.state();
        let admitted = state.totals().replace(state.size_of(tenant), Some(bytes));
        admitted.map_err(|why| OverridesApiError(StatusCode::INSUFFICIENT_STORAGE, why))?;
        Ok(Some(Arc::new(document)))
    }
}
