//! `-read-only`: the one place that refuses every change to a store.
//!
//! The switch belongs to the process, not to a configuration, so it also covers the stores that components open for themselves.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use crate::error::Error;
use crate::storage::{Backend, Storage};

static IS_READ_ONLY: AtomicBool = AtomicBool::new(false);

/// From now on no store of this process writes, copies or deletes anything. It cannot be undone.
pub fn forbid_writes() {
    IS_READ_ONLY.store(true, SeqCst);
}

/// A read-only server does not create its local bucket, and would take a wrong path for an empty one. Blocks.
pub fn warn_if_read_only_bucket_is_missing(config: &vivace_config::Config) {
    let trace = &config.storage.trace;
    let is_local = trace.backend == vivace_config::blocks::object_stores::StoreKind::Local;
    if config.read_only && is_local && !std::path::Path::new(&trace.local.path).is_dir() {
        tracing::warn!(
            msg = "storage.trace.local.path is not a directory, so queries find no traces; a relative path starts at this process's working directory",
            path = trace.local.path
        );
    }
}

impl Storage {
    /// Returns the backend for a request that changes the object or folder `key`. Every such request gets its backend here.
    pub(crate) fn writable(&self, operation: &'static str, key: &str) -> Result<&Backend, Error> {
        self.check(key)?;
        if IS_READ_ONLY.load(SeqCst) {
            return Err(Error::Refused {
                store: self.name(),
                operation,
                key: key.to_owned(),
                cause: "this process runs with -read-only".to_owned(),
            });
        }
        Ok(&self.0)
    }
}
