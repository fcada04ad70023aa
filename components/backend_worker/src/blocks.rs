//! Lists, marks and deletes blocks, keeping the blocklist in step with the bucket.

use uuid::Uuid;
use vivace_storage::{Error, TenantBlocks, Update};

use crate::WorkerContext;
use crate::retain::now;

impl WorkerContext {
    /// Returns a tenant's blocks, or none if they have not been listed yet. No block is both live and compacted.
    pub(crate) fn blocks(&self, tenant: &str) -> TenantBlocks {
        if self.blocklist.missing(tenant).is_some() {
            return TenantBlocks::default();
        }
        let compacted = self.blocklist.snapshot(tenant).compacted.clone();
        TenantBlocks {
            live: self.blocklist.for_queries(tenant).live.to_vec(),
            compacted,
            ..TenantBlocks::default()
        }
    }

    /// Marks an expired block, so that it is no longer searched. If the store is too full for that, deletes it.
    pub(crate) async fn mark_block(&self, tenant: &str, block: Uuid) -> Result<(), Error> {
        let mut update = Update::default();
        match self.storage.mark_compacted(tenant, block).await {
            Err(error) if error.is_not_found() => update.removed.push(block),
            // A mark needs space, which only deleting makes.
            Err(error) if error.is_full() => return self.delete_block(tenant, block).await,
            marked => {
                marked?;
                update.compacted.push((block, now()));
            }
        }
        self.blocklist.update(tenant, update);
        Ok(())
    }

    pub(crate) async fn delete_block(&self, tenant: &str, block: Uuid) -> Result<(), Error> {
        self.storage.delete_block(tenant, block).await?;
        let update = Update {
            removed: vec![block],
            ..Update::default()
        };
        self.blocklist.update(tenant, update);
        Ok(())
    }
}
