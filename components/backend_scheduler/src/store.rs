//! The scheduler's objects in the bucket: the lease, renewal requests and `work.json`.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use vivace_shards::BoxError;
use vivace_shards::time::Instant;
use vivace_storage::{Error, ObjectVersion, Storage, VerifiedWrite};

/// The store counts as full for so long after a write has failed for lack of space. The scheduler retries more often.
const FULL_FOR: Duration = Duration::from_secs(30);

/// Reads and writes these objects, and remembers whether the bucket is full.
pub struct SchedulerStore {
    storage: Storage,
    full_at: Cell<Option<Instant>>,
}

impl SchedulerStore {
    pub fn new(storage: Storage) -> Self {
        Self {
            storage,
            full_at: Cell::new(None),
        }
    }

    fn noted<T>(&self, written: Result<T, Error>) -> Result<T, BoxError> {
        if written.as_ref().is_err_and(Error::is_full) {
            self.full_at.set(Some(Instant::now()));
        }
        Ok(written?)
    }

    /// Whether a write has just failed for lack of space.
    pub fn is_full(&self) -> bool {
        let full_at = self.full_at.get();
        full_at.is_some_and(|at| at.elapsed() < FULL_FOR)
    }

    pub(crate) fn storage(&self) -> &Storage {
        &self.storage
    }

    pub(crate) fn write_interval(&self) -> Duration {
        self.storage.write_interval()
    }

    pub(crate) async fn get(&self, key: &str) -> Result<Option<(Bytes, ObjectVersion)>, BoxError> {
        Ok(self.storage.get_versioned(key).await?)
    }

    pub(crate) async fn put(&self, key: &str, bytes: Bytes) -> Result<(), BoxError> {
        self.noted(self.storage.put(key, bytes).await)
    }

    /// See [`Storage::put_if_verified`].
    pub(crate) async fn put_if(
        &self,
        key: &str,
        bytes: Bytes,
        version: Option<ObjectVersion>,
    ) -> Result<VerifiedWrite, BoxError> {
        let written = self.storage.put_if_verified(key, bytes, version.as_ref());
        self.noted(written.await)
    }
}
