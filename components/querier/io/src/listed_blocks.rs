//! The querier's way to the store, the caches in front of it and the blocklist.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{LocalBoxFuture, try_join_all};
use futures_util::lock::Mutex;
use futures_util::{FutureExt as _, TryFutureExt as _};
use uuid::Uuid;
use vivace_block::keys::{self, BlockObject};
use vivace_block::{BlockMeta, Countable, TraceIndexObject};
use vivace_cache::Role;
use vivace_querier::{BlockSource, ObjectPart, ObjectReadError, REQUEST_BYTES};
use vivace_storage::{Blocklist, Error as StorageError, Poller, Storage, Update};

/// The blocks that queries see.
pub struct ListedBlocks {
    storage: Storage,
    caches: Option<vivace_cache::Caches>,
    blocklist: Arc<Blocklist>,
    /// Lookups by id take no older list: live stores may have let go of spans that it does not have.
    age_most: Duration,
    /// For lists that turn out to be old. One list is read at a time.
    poller: Mutex<Poller>,
    reads_sidecars: bool,
}

impl ListedBlocks {
    /// `poller` polls `blocklist`. `max_age`: for how long live stores keep what is in blocks.
    pub fn new(
        storage: Storage,
        caches: Option<vivace_cache::Caches>,
        blocklist: Arc<Blocklist>,
        poller: Poller,
        max_age: Duration,
    ) -> Self {
        Self {
            storage,
            caches,
            blocklist,
            age_most: max_age,
            poller: Mutex::new(poller),
            reads_sidecars: true,
        }
    }

    /// `querier.read_sidecars`
    pub fn reading_sidecars(self, reads_sidecars: bool) -> Self {
        Self {
            reads_sidecars,
            ..self
        }
    }

    async fn read_store(&self, key: &str, part: ObjectPart) -> Result<Bytes, ObjectReadError> {
        let read = match part.range() {
            Some(range) => self.storage.get_range(key, range).await,
            None => self.storage.get(key).await,
        };
        read.map_err(|error| store_error(&error))
    }

    fn has_page_cache(&self) -> bool {
        let caches = self.caches.as_ref();
        caches.is_some_and(|caches| caches.has(Role::ParquetPage))
    }

    fn is_listed(&self, meta: &BlockMeta) -> bool {
        let blocks = self.blocklist.for_trace_by_id(&meta.tenant_id);
        blocks.iter().any(|one| one.block_id == meta.block_id)
    }

    fn known<T>(&self, tenant: &str, list: impl FnOnce(&Blocklist) -> T) -> Result<T, String> {
        match self.blocklist.missing(tenant) {
            Some(why) => Err(why),
            None => Ok(list(&self.blocklist)),
        }
    }
}

impl BlockSource for ListedBlocks {
    fn of_tenant(&self, tenant: &str) -> Result<Arc<[Arc<BlockMeta>]>, String> {
        match self.blocklist.age(tenant) {
            Some(age) if age > self.age_most => Err(format!(
                "the blocklist is stale: it was last polled {age:.0?} ago, and live stores keep flushed spans for only {:?}",
                self.age_most
            )),
            _ => self.known(tenant, |list| list.for_trace_by_id(tenant)),
        }
    }

    fn countable(&self, tenant: &str) -> Result<Countable, String> {
        self.known(tenant, |list| list.for_queries(tenant))
    }

    fn unreadable(&self, tenant: &str) -> Vec<Uuid> {
        self.blocklist.unreadable(tenant)
    }

    fn compacted(&self, tenant: &str, blocks: &[Uuid]) -> Option<Vec<Arc<BlockMeta>>> {
        let listed = self.blocklist.snapshot(tenant);
        let find = |id: &Uuid| {
            let mut newest_first = listed.compacted.iter().map(|block| &block.meta);
            newest_first.find(|meta| meta.block_id == *id).cloned()
        };
        blocks.iter().map(find).collect()
    }

    fn is_gone<'a>(&'a self, meta: &'a BlockMeta) -> LocalBoxFuture<'a, bool> {
        async move {
            if !self.is_listed(meta) {
                return true;
            }
            // Blocks are marked compacted before they are deleted. So this one is damaged, and no reason to list the tenant for each query.
            let key = keys::block_object(&meta.tenant_id, meta.block_id, BlockObject::Meta);
            if self.storage.get(&key).await.is_ok() {
                return false;
            }
            let poller = self.poller.lock().await;
            // Another one may have waited for the same news.
            if self.is_listed(meta)
                && let Err(error) = poller.refresh(&meta.tenant_id).await
            {
                tracing::warn!(tenant = meta.tenant_id, %error, "failed to refresh a stale blocklist");
            }
            let blocks = self.blocklist.snapshot(&meta.tenant_id);
            let mut compacted = blocks.compacted.iter();
            if compacted.any(|one| one.meta.block_id == meta.block_id) {
                // Somebody is deleting it, one object after the other.
                let removed = vec![meta.block_id];
                let update = Update {
                    removed,
                    ..Update::default()
                };
                self.blocklist.update(&meta.tenant_id, update);
            }
            !self.is_listed(meta)
        }
        .boxed_local()
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        part: ObjectPart,
    ) -> LocalBoxFuture<'a, Result<Bytes, ObjectReadError>> {
        async move {
            let role = role_of(&part);
            let Some(caches) = self.caches.as_ref().filter(|caches| caches.has(role)) else {
                return self.read_store(key, part).await;
            };
            let name = match part.clone().range() {
                Some(range) => format!("{key}:{}:{}", range.start, range.end - range.start),
                None => key.to_owned(),
            };
            if let Some(bytes) = caches.get(role, &name).await {
                return Ok(bytes);
            }
            let bytes = self.read_store(key, part).await?;
            caches.put(role, &name, bytes.clone());
            Ok(bytes)
        }
        .boxed_local()
    }

    fn read_pages<'a>(
        &'a self,
        key: &'a str,
        ranges: &'a [Range<u64>],
    ) -> LocalBoxFuture<'a, Result<Vec<Bytes>, ObjectReadError>> {
        if self.has_page_cache() {
            let reads = ranges
                .iter()
                .map(|range| self.read(key, ObjectPart::Pages(range.clone())));
            return try_join_all(reads).boxed_local();
        }
        let read = self.storage.get_ranges(key, ranges);
        read.map_err(|error| store_error(&error)).boxed_local()
    }

    fn reads_sidecar(&self, meta: &BlockMeta) -> bool {
        self.reads_sidecars && !meta.is_small()
    }

    fn trace_indexes(&self, tenant: &str) -> Vec<TraceIndexObject> {
        match self.reads_sidecars {
            true => self.blocklist.snapshot(tenant).trace_indexes.clone(),
            false => Vec::new(),
        }
    }

    fn request_bytes(&self) -> u64 {
        match self.storage.is_local() && !self.has_page_cache() {
            true => FILE_READ_BYTES,
            false => REQUEST_BYTES,
        }
    }
}

/// What opening a file and reading of it costs, in bytes that are copied meanwhile.
const FILE_READ_BYTES: u64 = 16 << 10;

/// The indexes of pages are read with the footer, so they have no cache of their own.
fn role_of(part: &ObjectPart) -> Role {
    match part {
        ObjectPart::Bloom => Role::Bloom,
        ObjectPart::Footer(_) | ObjectPart::SidecarDirectory => Role::ParquetFooter,
        ObjectPart::Pages(_) | ObjectPart::SidecarPages(_) => Role::ParquetPage,
    }
}

fn store_error(error: &StorageError) -> ObjectReadError {
    match error {
        StorageError::NotFound { .. } => ObjectReadError::NotFound,
        StorageError::Refused { .. } => ObjectReadError::Refused(error.to_string()),
        StorageError::WrongLength { .. }
        | StorageError::TooLarge { .. }
        | StorageError::Corrupt { .. } => ObjectReadError::Damaged(error.to_string()),
        _ => ObjectReadError::Other {
            text: error.to_string(),
            retryable: error.is_retryable(),
        },
    }
}
