//! The scheduler's way to the list of blocks, the overrides and the store.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_backend_scheduler::{Blocks, BoxError, Store, TenantLimits, Tenants, Version};
use vivace_block::BlockMeta;
use vivace_shards::time::Instant;
use vivace_storage::{Blocklist, Error, Storage};
use vivace_tenants::ShardLimits;

pub struct ListedBlocks(pub Arc<Blocklist>);

impl Blocks for ListedBlocks {
    fn tenants(&self) -> Option<Vec<String>> {
        self.0.is_complete().then(|| self.0.tenants())
    }

    fn live(&self, tenant: &str) -> Arc<[Arc<BlockMeta>]> {
        self.0.for_queries(tenant).live
    }
}

pub struct Overrides(pub Rc<ShardLimits>);

impl Tenants for Overrides {
    fn limits(&self, tenant: &str) -> TenantLimits {
        let limits = self.0.of(tenant);
        let compaction = &limits.limits.compaction;
        TenantLimits {
            compaction_window: compaction.compaction_window.as_std(),
            compaction_disabled: compaction.compaction_disabled,
        }
    }
}

/// The store counts as full for so long after a write has failed for lack of space. The scheduler retries more often.
const FULL_FOR: Duration = Duration::from_secs(30);

pub struct BucketObjects {
    storage: Storage,
    full_at: Cell<Option<Instant>>,
}

impl BucketObjects {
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
}

impl Store for BucketObjects {
    fn is_full(&self) -> bool {
        let full_at = self.full_at.get();
        full_at.is_some_and(|at| at.elapsed() < FULL_FOR)
    }

    fn write_interval(&self) -> Duration {
        self.storage.write_interval()
    }

    fn get<'a>(
        &'a self,
        key: &'a str,
    ) -> LocalBoxFuture<'a, Result<Option<(Bytes, Version)>, BoxError>> {
        async move {
            let found = self.storage.get_versioned(key).await?;
            Ok(found.map(|(bytes, version)| (bytes, Version(version.as_str().to_owned()))))
        }
        .boxed_local()
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Bytes) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        async move { self.noted(self.storage.put(key, bytes).await) }.boxed_local()
    }

    fn put_if<'a>(
        &'a self,
        key: &'a str,
        bytes: Bytes,
        version: Option<Version>,
    ) -> LocalBoxFuture<'a, Result<Option<Version>, BoxError>> {
        async move {
            let version = version.map(|version| vivace_storage::Version::from(version.0));
            let written = self.noted(self.storage.put_if(key, bytes, version.as_ref()).await)?;
            Ok(written.map(|version| Version(version.as_str().to_owned())))
        }
        .boxed_local()
    }
}
