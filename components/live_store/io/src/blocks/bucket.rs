//! The block builder's way to the store and the blocklist.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_block_builder::{BoxError, Bucket};
use vivace_storage::{Blocklist, Storage};

/// The blocks of a process that makes all of them itself.
pub struct OwnBucket {
    pub storage: Storage,
    pub blocklist: Arc<Blocklist>,
}

impl Bucket for OwnBucket {
    fn existing<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<Option<BlockMeta>, BoxError>> {
        async move {
            let (storage, id) = (&self.storage, block);
            if let Some(meta) = storage.find_fresh_meta(tenant, id).await? {
                return Ok(Some(meta));
            }
            if let Some(meta) = storage.find_meta(tenant, id).await? {
                return Ok(Some(meta));
            }
            let compacted = storage.find_compacted_meta(tenant, id).await?;
            if let Some(meta) = &compacted {
                // Its spans are in the block that took its place: it must not count beside that one.
                self.blocklist.add_compacted(meta.clone());
            }
            Ok(compacted)
        }
        .boxed_local()
    }

    fn delete_sidecar<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        async move { Ok(self.storage.delete_sidecar(tenant, block).await?) }.boxed_local()
    }

    fn commit(&self, partition: u32, next_offset: u64, blocks: Vec<BlockMeta>) {
        self.blocklist.commit(partition, next_offset, blocks);
    }

    fn publish<'a>(&'a self, meta: &'a BlockMeta) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        let published = self.storage.publish(&meta.tenant_id, meta.block_id);
        async move { Ok(published.await?) }.boxed_local()
    }
}
