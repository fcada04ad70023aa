//! The worker's way to the store and the list of blocks.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chrono::{DateTime, Utc};
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;
use vivace_backend_worker::{BoxError, Bucket, MarkedBlock, TenantBlocks, UploadStream};
use vivace_block::BlockMeta;
use vivace_shards::time::unix_nanos;
use vivace_storage::{Blocklist, Storage, Update, Upload, Version};

use crate::Context;

/// The blocks that workers read and write.
pub struct WorkBucket {
    storage: Storage,
    blocklist: Arc<Blocklist>,
}

impl WorkBucket {
    pub fn new(context: &Context) -> Self {
        Self {
            storage: context.storage.clone(),
            blocklist: Arc::clone(&context.blocklist),
        }
    }
}

fn now() -> DateTime<Utc> {
    DateTime::from_timestamp_nanos(unix_nanos().cast_signed())
}

impl Bucket for WorkBucket {
    fn blocks(&self, tenant: &str) -> TenantBlocks {
        if self.blocklist.missing(tenant).is_some() {
            return TenantBlocks::default();
        }
        let blocks = self.blocklist.snapshot(tenant);
        let marked = blocks.compacted.iter().map(|block| MarkedBlock {
            meta: Arc::clone(&block.meta),
            since: block.compacted_time,
        });
        TenantBlocks {
            live: self.blocklist.for_queries(tenant).live.to_vec(),
            marked: marked.collect(),
        }
    }

    fn settled<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<Option<BlockMeta>, BoxError>> {
        async move { Ok(self.storage.find_settled_meta(tenant, block).await?) }.boxed_local()
    }

    fn is_fresh<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<bool, BoxError>> {
        async move { Ok(self.storage.is_fresh(tenant, block).await?) }.boxed_local()
    }

    fn existing<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<Option<BlockMeta>, BoxError>> {
        async move { Ok(self.storage.find_any_meta(tenant, block).await?) }.boxed_local()
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        range: Range<u64>,
    ) -> LocalBoxFuture<'a, Result<Bytes, BoxError>> {
        async move { Ok(self.storage.get_range(key, range).await?) }.boxed_local()
    }

    fn upload<'a>(
        &'a self,
        key: &'a str,
    ) -> LocalBoxFuture<'a, Result<Box<dyn UploadStream>, BoxError>> {
        let upload = self.storage.upload(key);
        async move { Ok(Box::new(Stream(upload?)) as Box<dyn UploadStream>) }.boxed_local()
    }

    fn get<'a>(
        &'a self,
        key: &'a str,
    ) -> LocalBoxFuture<'a, Result<Option<(Bytes, String)>, BoxError>> {
        async move {
            let found = self.storage.get_versioned(key).await?;
            Ok(found.map(|(bytes, version)| (bytes, version.as_str().to_owned())))
        }
        .boxed_local()
    }

    fn put_if<'a>(
        &'a self,
        key: &'a str,
        bytes: Bytes,
        version: Option<String>,
    ) -> LocalBoxFuture<'a, Result<bool, BoxError>> {
        async move {
            let version = version.map(Version::from);
            let written = self.storage.put_if(key, bytes, version.as_ref()).await?;
            Ok(written.is_some())
        }
        .boxed_local()
    }

    fn remove<'a>(&'a self, key: &'a str) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        async move { Ok(self.storage.delete(key).await?) }.boxed_local()
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Bytes) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        async move { Ok(self.storage.put(key, bytes).await?) }.boxed_local()
    }

    fn delete_sidecar<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        async move { Ok(self.storage.delete_sidecar(tenant, block).await?) }.boxed_local()
    }

    fn add(&self, meta: BlockMeta) {
        self.blocklist.add(meta);
    }

    fn publish<'a>(&'a self, meta: &'a BlockMeta) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        async move { Ok(self.storage.publish_merged(meta).await?) }.boxed_local()
    }

    fn mark<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        async move {
            let mut update = Update::default();
            match self.storage.mark_compacted(tenant, block).await {
                Err(error) if error.is_not_found() => update.removed.push(block),
                // A mark needs space, which only deleting makes.
                Err(error) if error.is_full() => return self.delete(tenant, block).await,
                marked => {
                    marked?;
                    update.compacted.push((block, now()));
                }
            }
            self.blocklist.update(tenant, update);
            Ok(())
        }
        .boxed_local()
    }

    fn delete<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        async move {
            self.storage.delete_block(tenant, block).await?;
            let update = Update {
                removed: vec![block],
                ..Update::default()
            };
            self.blocklist.update(tenant, update);
            Ok(())
        }
        .boxed_local()
    }

    fn orphans<'a>(
        &'a self,
        tenant: &'a str,
        age: Duration,
    ) -> LocalBoxFuture<'a, Result<Vec<Uuid>, BoxError>> {
        async move { Ok(self.storage.orphans(tenant, now() - age).await?) }.boxed_local()
    }
}

struct Stream(Upload);

impl UploadStream for Stream {
    fn write(&mut self, bytes: Bytes) -> LocalBoxFuture<'_, Result<(), BoxError>> {
        async move { Ok(self.0.write(bytes).await?) }.boxed_local()
    }

    fn finish(self: Box<Self>) -> LocalBoxFuture<'static, Result<(), BoxError>> {
        async move { Ok(self.0.finish().await?) }.boxed_local()
    }
}
