//! What a retry of a section does with the blocks of earlier attempts: it adopts all of a tenant's, or deletes them.

use uuid::Uuid;
use vivace_block::{BlockMeta, id};
use vivace_storage::{Blocklist, Error as StorageError, Storage, Update};

use crate::limits::MAX_RANGES;

pub(crate) struct EarlierBlocks<'d> {
    pub storage: &'d Storage,
    pub blocklist: &'d Blocklist,
}

impl EarlierBlocks<'_> {
    /// A tenant's block with its parts, if it is complete. Otherwise nothing is left of it.
    pub async fn adopt(
        &self,
        tenant: &str,
        block: Uuid,
    ) -> Result<Option<Vec<BlockMeta>>, StorageError> {
        // The section is the same as then, so a block with a meta is whole.
        if let Some(meta) = self.existing(tenant, block).await? {
            let mut metas = self.parts(tenant, block).await?;
            metas.push(meta);
            return Ok(Some(metas));
        }
        // This attempt may leave out traces that have been redacted since, and write fewer objects.
        self.storage.delete_sidecar(tenant, block).await?;
        self.delete_parts(tenant, block).await?;
        self.storage.delete_block(tenant, block).await?;
        Ok(None)
    }

    /// The complete blocks that were split off a block.
    async fn parts(&self, tenant: &str, block: Uuid) -> Result<Vec<BlockMeta>, StorageError> {
        let mut parts = Vec::new();
        loop {
            let next = id::part(block, parts.len() as u32 + 1);
            match self.existing(tenant, next).await? {
                Some(meta) => parts.push(meta),
                None => return Ok(parts),
            }
        }
    }

    /// Removes the parts of an attempt that did not finish: with other settings or redactions, this one may split elsewhere. The last
    /// goes first, so that the others are still found after a crash.
    async fn delete_parts(&self, tenant: &str, block: Uuid) -> Result<(), StorageError> {
        let (storage, parts) = (self.storage, self.parts(tenant, block).await?);
        self.delete_unfinished(tenant, block, parts.len() as u32)
            .await?;
        for meta in parts.iter().rev() {
            storage.delete_sidecar(tenant, meta.block_id).await?;
            storage.delete_block(tenant, meta.block_id).await?;
            let update = Update {
                removed: vec![meta.block_id],
                ..Update::default()
            };
            self.blocklist.update(tenant, update);
        }
        Ok(())
    }

    /// Removes what shards have uploaded of a block's ranges: the last range has the block's own ID, and the others follow so many
    /// complete parts.
    pub async fn delete_ranges(
        &self,
        tenant: &str,
        block: Uuid,
        parts: u32,
    ) -> Result<(), StorageError> {
        self.delete_unfinished(tenant, block, parts).await?;
        self.storage.delete_block(tenant, block).await
    }

    /// Removes what shards have uploaded of the parts that follow so many complete ones.
    async fn delete_unfinished(
        &self,
        tenant: &str,
        block: Uuid,
        parts: u32,
    ) -> Result<(), StorageError> {
        for number in 1..=MAX_RANGES {
            self.storage
                .delete_block(tenant, id::part(block, parts + number))
                .await?;
        }
        Ok(())
    }

    /// The meta of a block that is in the bucket, whatever has become of it since.
    async fn existing(&self, tenant: &str, block: Uuid) -> Result<Option<BlockMeta>, StorageError> {
        let storage = self.storage;
        if let Some(meta) = storage.find_fresh_meta(tenant, block).await? {
            return Ok(Some(meta));
        }
        if let Some(meta) = storage.find_meta(tenant, block).await? {
            return Ok(Some(meta));
        }
        let compacted = storage.find_compacted_meta(tenant, block).await?;
        if let Some(meta) = &compacted {
            // Its spans are in the block that took its place: it must not count beside that one.
            self.blocklist.add_compacted(meta.clone());
        }
        Ok(compacted)
    }
}
