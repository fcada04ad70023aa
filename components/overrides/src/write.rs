//! Reads and conditional writes of one tenant's object.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use serde_json::Value;
use vivace_limits::Backoff;
use vivace_shards::{rand, side};
use vivace_storage::{
    ConflictRetry, DocumentUpdate, ObjectVersion, UpdateError, VerifiedWrite, WriteAttempt,
};

use crate::check::check;
use crate::document::OverridesDocument;
use crate::limits::{WRITE_ATTEMPTS, WRITE_BACKOFF};
use crate::object;
use crate::overrides::{Entry, Overrides};

const RETRY: ConflictRetry = ConflictRetry {
    attempts: WRITE_ATTEMPTS,
    pause: |storage, attempt| {
        let longest = Backoff::new(WRITE_BACKOFF / 64, WRITE_BACKOFF).delay_after(attempt + 1);
        longest * rand::below(1024) as u32 / 1024 + storage.write_interval()
    },
};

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
        tracing::warn!(
            %error,
            "failed to access the store of user-configurable overrides; the request fails with 503"
        );
        let text = "the store of overrides is unavailable; a change may still have been made";
        Self(StatusCode::SERVICE_UNAVAILABLE, text.into())
    }
}

/// With the entity tags of `If-Match`, unquoted.
pub enum Change {
    /// The document has been checked.
    Replace(OverridesDocument, Vec<String>),
    Patch(Value),
    Delete(Vec<String>),
}

/// A tenant's object in the store.
pub struct Stored {
    pub bytes: Bytes,
    version: ObjectVersion,
    revisions: Vec<u64>,
    /// None for a tombstone; an error if the object is unusable.
    pub document: Result<Option<OverridesDocument>, String>,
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
    fn apply(
        &self,
        stored: Option<&Stored>,
    ) -> Result<Option<OverridesDocument>, OverridesApiError> {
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
                OverridesDocument::patched(before, patch)
            }
        };
        document.map(Some).map_err(OverridesApiError::invalid)
    }
}

/// A change of a tenant's object. It is recognized by its random revision, which later writes list as an earlier one.
struct TenantUpdate<'a> {
    overrides: &'a Overrides,
    tenant: &'a str,
    change: Arc<Change>,
    revision: u64,
}

impl DocumentUpdate for TenantUpdate<'_> {
    type Stored = Option<Stored>;
    type Output = (Option<Arc<OverridesDocument>>, String);
    type Error = OverridesApiError;
    type WriteError = Infallible;

    async fn read(&mut self) -> Result<Option<Stored>, OverridesApiError> {
        self.overrides.read(self.tenant).await
    }

    async fn write(
        &mut self,
        stored: Option<Stored>,
    ) -> Result<WriteAttempt<Self::Output, Infallible>, OverridesApiError> {
        let (overrides, tenant) = (self.overrides, self.tenant);
        let before = stored.as_ref().map(|stored| stored.version.clone());
        let (own, change, name) = (
            overrides.clone(),
            Arc::clone(&self.change),
            tenant.to_owned(),
        );
        let revision = self.revision;
        let prepare = move || own.prepare(&name, &change, revision, stored.as_ref());
        let (document, bytes) = side::blocking(prepare).await??;
        let key = object::key(tenant);
        let output = (document.clone(), object::etag(&bytes));
        let written = overrides
            .storage()?
            .put_if_verified(&key, bytes.clone(), before.as_ref());
        let VerifiedWrite::Stored(version) = written.await? else {
            return Ok(WriteAttempt::Conflict(output));
        };
        let mut entry = Entry {
            version,
            document,
            bytes: bytes.len(),
            write: 0,
        };
        let (own, name) = (overrides.clone(), tenant.to_owned());
        let install = move || {
            let mut state = own.state();
            state.writes += 1;
            entry.write = state.writes;
            own.install(&mut state, vec![(name, Some(entry))]);
        };
        side::blocking(install).await?;
        Ok(WriteAttempt::Done(output))
    }

    /// Another writer has replaced the object since. The next poll puts its document in force.
    fn is_applied(&self, stored: &Option<Stored>) -> bool {
        stored
            .as_ref()
            .is_some_and(|stored| stored.revisions.contains(&self.revision))
    }
}

impl Overrides {
    pub(crate) async fn read(&self, tenant: &str) -> Result<Option<Stored>, OverridesApiError> {
        let key = object::key(tenant);
        let decode = |bytes: Bytes| (object::decode(&bytes), object::revisions(&bytes), bytes);
        let read = self
            .storage()?
            .read_document::<_, OverridesApiError>(&key, decode);
        Ok(read
            .await?
            .map(|((document, revisions, bytes), version)| Stored {
                bytes,
                version,
                revisions,
                document,
            }))
    }

    /// The new document with its entity tag. It is durable, and in force in this process.
    pub(crate) async fn write(
        &self,
        tenant: &str,
        change: Change,
    ) -> Result<(Option<Arc<OverridesDocument>>, String), OverridesApiError> {
        let update = TenantUpdate {
            overrides: self,
            tenant,
            change: Arc::new(change),
            revision: rand::u64(),
        };
        let updated = self.storage()?.update_document(RETRY, update).await;
        updated.map_err(|error| match error {
            UpdateError::Aborted(error) | UpdateError::Unverified { read: error, .. } => error,
            UpdateError::Write(never) => match never {},
            UpdateError::Contended => OverridesApiError::mismatch(),
        })
    }

    /// The new document and its object. Runs beside the shards.
    fn prepare(
        &self,
        tenant: &str,
        change: &Change,
        revision: u64,
        stored: Option<&Stored>,
    ) -> Result<(Option<Arc<OverridesDocument>>, Bytes), OverridesApiError> {
        let document = change.apply(stored)?;
        let earlier = stored.map_or(&[][..], |stored| &stored.revisions);
        let bytes = object::encode(document.as_ref(), revision, earlier);
        let Some(document) = document else {
            return Ok((None, bytes));
        };
        if let Change::Patch(_) = change {
            check(&document, self.config()).map_err(OverridesApiError::invalid)?;
        }
        let state = self.state();
        let admitted = state
            .totals()
            .replace(state.size_of(tenant), Some(bytes.len()));
        admitted.map_err(|why| OverridesApiError(StatusCode::INSUFFICIENT_STORAGE, why))?;
        Ok((Some(Arc::new(document)), bytes))
    }
}
