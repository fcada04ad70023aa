//! Read, change, write conditionally, and start over if another writer was first.

use std::time::Duration;

use bytes::Bytes;
use vivace_shards::time::sleep;

use crate::conditional::ObjectVersion;
use crate::error::Error;
use crate::storage::Storage;

/// How often a write is attempted while other writers are first.
#[derive(Clone, Copy)]
pub struct ConflictRetry {
    pub attempts: u32,
    /// The pause after the attempt with this number, from 0.
    pub pause: fn(&Storage, u32) -> Duration,
}

/// What an idempotent change makes of the document that it has read.
pub enum Modification<T> {
    /// The document has the change already.
    Unchanged(T),
    /// The result, the new document, and the version that was read.
    Changed(T, Bytes, Option<ObjectVersion>),
}

/// Why [`Storage::modify_document`] failed. The change may have been made in either case.
#[derive(Debug, PartialEq, Eq)]
pub enum ModifyError {
    Write(Error),
    /// All attempts met a conflict.
    Contended,
}

/// How one attempt of a [`DocumentUpdate`] has ended. `T` is the result of the update if the document has the change.
pub enum WriteAttempt<T, W> {
    /// The store has confirmed the write, or there was nothing to write.
    Done(T),
    /// The condition did not hold.
    Conflict(T),
    Failed(T, W),
}

/// Why [`Storage::update_document`] failed.
#[derive(Debug, PartialEq, Eq)]
pub enum UpdateError<E, W> {
    /// The first read failed, or [`DocumentUpdate::write`] gave up.
    Aborted(E),
    /// The write failed, and the document did not have the change afterwards. The request may still be on its way.
    Write(W),
    /// The document could not be read back after a conflict or a failed write, so it may have the change.
    Unverified { read: E, write: Option<W> },
    /// All attempts met a conflict.
    Contended,
}

/// A change that must not be applied twice.
pub trait DocumentUpdate {
    /// The document as it was read, with its version.
    type Stored;
    type Output;
    type Error;
    type WriteError;

    /// Whether a failed write is followed by the same pause as a conflict, so that a late request can arrive before the read.
    const PAUSES_AFTER_FAILURE: bool = false;

    fn read(&mut self) -> impl Future<Output = Result<Self::Stored, Self::Error>>;

    /// Applies the change to `stored`, and writes the result if the document still has that version.
    fn write(
        &mut self,
        stored: Self::Stored,
    ) -> impl Future<Output = Result<WriteAttempt<Self::Output, Self::WriteError>, Self::Error>>;

    /// Whether an earlier attempt is in the document, although the store did not confirm it.
    fn is_applied(&self, stored: &Self::Stored) -> bool;

    /// Called for each attempt that is known to have lost to another writer.
    fn on_conflict(&self) {}
}

impl Storage {
    /// Makes an idempotent change, durably. `change` reads the document, and is called again after each conflict; that is also how it
    /// finds a write of its own whose response was lost. The outer error is that of `change`.
    pub async fn modify_document<T, E>(
        &self,
        key: &str,
        retry: ConflictRetry,
        change: impl AsyncFn() -> Result<Modification<T>, E>,
    ) -> Result<Result<T, ModifyError>, E> {
        for attempt in 0..retry.attempts {
            let (output, bytes, version) = match change().await? {
                Modification::Unchanged(output) => return Ok(Ok(output)),
                Modification::Changed(output, bytes, version) => (output, bytes, version),
            };
            match self.put_if(key, bytes, version.as_ref()).await {
                Ok(Some(_)) => return Ok(Ok(output)),
                Ok(None) => sleep((retry.pause)(self, attempt)).await,
                Err(error) => return Ok(Err(ModifyError::Write(error))),
            }
        }
        Ok(Err(ModifyError::Contended))
    }

    /// Makes a change once, durably. After each attempt that the store has not confirmed, the last one included, the document is read
    /// back. Only a conflict is retried: the request of a failed write may still arrive.
    pub async fn update_document<U: DocumentUpdate>(
        &self,
        retry: ConflictRetry,
        mut update: U,
    ) -> Result<U::Output, UpdateError<U::Error, U::WriteError>> {
        let mut stored = update.read().await.map_err(UpdateError::Aborted)?;
        for attempt in 0..retry.attempts {
            let (output, write) = match update.write(stored).await.map_err(UpdateError::Aborted)? {
                WriteAttempt::Done(output) => return Ok(output),
                WriteAttempt::Conflict(output) => (output, None),
                WriteAttempt::Failed(output, error) => (output, Some(error)),
            };
            if write.is_none() || U::PAUSES_AFTER_FAILURE {
                sleep((retry.pause)(self, attempt)).await;
            }
            stored = match update.read().await {
                Ok(stored) => stored,
                Err(read) => return Err(UpdateError::Unverified { read, write }),
            };
            if update.is_applied(&stored) {
                return Ok(output);
            }
            if let Some(error) = write {
                return Err(UpdateError::Write(error));
            }
            update.on_conflict();
        }
        Err(UpdateError::Contended)
    }
}
