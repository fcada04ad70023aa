//! Small documents in the bucket that several processes read, poll and change. Their formats belong to the callers.
//!
//! A conditional write that is reported as failed may have been made: its response was lost, or a retry met the first attempt. So a change
//! must be idempotent ([`Storage::modify_document`]), or recognizable in the document ([`Storage::update_document`]).

mod update;

use std::time::Duration;

use bytes::Bytes;
use vivace_boxed::boxed;
use vivace_shards::side;
use vivace_shards::time::timeout;

pub use self::update::{
    ConflictRetry, DocumentUpdate, Modification, ModifyError, UpdateError, WriteAttempt,
};
use crate::conditional::{ConditionalGet, ObjectVersion};
use crate::error::Error;
use crate::storage::Storage;

/// Why [`Storage::poll_document`] failed.
#[derive(Debug, thiserror::Error)]
pub enum DocumentPollError {
    #[error(transparent)]
    Storage(#[from] Error),
    #[error(transparent)]
    Side(#[from] side::Error),
    #[error("no response within {0:?}")]
    TimedOut(Duration),
}

/// The result of [`Storage::put_if_verified`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VerifiedWrite {
    Stored(ObjectVersion),
    /// What the store has instead.
    Conflict(Option<(Bytes, ObjectVersion)>),
}

impl Storage {
    /// Reads a document with its version, and parses it on the side runtime. None if there is none.
    pub async fn read_document<T, E>(
        &self,
        key: &str,
        parse: impl FnOnce(Bytes) -> T + Send + 'static,
    ) -> Result<Option<(T, ObjectVersion)>, E>
    where
        T: Send + 'static,
        E: From<Error> + From<side::Error>,
    {
        let Some((bytes, version)) = self.get_versioned(key).await? else {
            return Ok(None);
        };
        Ok(Some((side::blocking(move || parse(bytes)).await?, version)))
    }

    /// As [`Storage::read_document`], unless the document still has the `known` version. `limit` bounds the read, not the parsing.
    pub async fn poll_document<T: Send + 'static>(
        &self,
        key: &str,
        known: Option<&ObjectVersion>,
        limit: Duration,
        parse: impl FnOnce(Bytes) -> T + Send + 'static,
    ) -> Result<ConditionalGet<T>, DocumentPollError> {
        let fetched = timeout(limit, self.get_if_changed(key, known)).await;
        Ok(
            match fetched.map_err(|_| DocumentPollError::TimedOut(limit))?? {
                ConditionalGet::Unchanged => ConditionalGet::Unchanged,
                ConditionalGet::Absent => ConditionalGet::Absent,
                ConditionalGet::Changed(bytes, version) => {
                    ConditionalGet::Changed(side::blocking(move || parse(bytes)).await?, version)
                }
            },
        )
    }

    /// As [`Storage::put_if`], but reads the object back if the condition fails, to recognize a retry that met its own first attempt.
    /// No other write may have the same bytes. A write that has been replaced in between counts as a conflict.
    #[boxed]
    pub async fn put_if_verified(
        &self,
        key: &str,
        bytes: Bytes,
        version: Option<&ObjectVersion>,
    ) -> Result<VerifiedWrite, Error> {
        if let Some(version) = self.put_if(key, bytes.clone(), version).await? {
            return Ok(VerifiedWrite::Stored(version));
        }
        Ok(match self.get_versioned(key).await? {
            Some((found, version)) if found == bytes => VerifiedWrite::Stored(version),
            found => VerifiedWrite::Conflict(found),
        })
    }
}
