//! What stands between one bad answer and the loss of everything that is known of a tenant.
//!
//! Blocks are marked compacted long before they are deleted. Live ones that are simply gone, all at once, mean another bucket, a
//! replica that is behind, a disk that is not mounted, or somebody who has deleted them. Queries would find nothing and not say so;
//! hence the list stays until the blocks themselves are found missing in two polls in a row.

use std::collections::HashSet;

use uuid::Uuid;
use vivace_block::keys::{self, BlockObject};

use super::Poller;
use super::fresh::Fresh;
use crate::blocklist::TenantBlocks;
use crate::error::Error;
use crate::limits::BLOCKS_ASKED_FOR;

impl Poller {
    /// Refuses what a poll has `found` if it has none of the live blocks that were known before it began. An error, for which the
    /// list stays, until a second poll confirms it.
    pub(super) async fn check_loss(
        &self,
        tenant: &str,
        known: &TenantBlocks,
        found: &TenantBlocks,
        fresh: &[Fresh],
    ) -> Result<(), Error> {
        let live = found.live.iter().map(|meta| meta.block_id);
        let compacted = found.compacted.iter().map(|block| block.meta.block_id);
        // Not every poller reads these, but its process may have made them.
        let fresh = fresh.iter().map(|one| one.block);
        let found: HashSet<Uuid> = live.chain(compacted).chain(fresh).collect();
        // This process may have deleted some meanwhile.
        let now = self.list.snapshot(tenant);
        let mut gone = Vec::new();
        for meta in &known.live {
            if found.contains(&meta.block_id) {
                self.lost.borrow_mut().remove(tenant);
                return Ok(());
            }
            if now.is_live(meta) {
                gone.push(meta.block_id);
            }
        }
        if gone.is_empty() {
            self.lost.borrow_mut().remove(tenant);
            return Ok(());
        }
        let error = |cause: String| Error::Unavailable {
            store: self.storage.name(),
            operation: "list",
            key: keys::tenant_folder(tenant),
            cause,
        };
        let step = gone.len().div_ceil(BLOCKS_ASKED_FOR);
        for block in gone.iter().step_by(step) {
            for object in [
                BlockObject::FreshMeta,
                BlockObject::Meta,
                BlockObject::CompactedMeta,
            ] {
                let key = keys::block_object(tenant, *block, object);
                if self.storage.head(&key).await?.is_some() {
                    return Err(error(format!(
                        "none of the {} known blocks is listed, but {key} exists; keeping the previous blocklist",
                        gone.len()
                    )));
                }
            }
        }
        if self.lost.borrow_mut().insert(tenant.to_owned()) {
            return Err(error(format!(
                "all of the {} known blocks are gone; keeping the previous blocklist until the next poll confirms it",
                gone.len()
            )));
        }
        self.lost.borrow_mut().remove(tenant);
        tracing::warn!(
            tenant,
            blocks = gone.len(),
            "all known blocks of the tenant are gone from the object store; if that is not intended, check the bucket's name, prefix and lifecycle rules"
        );
        Ok(())
    }

    /// A tenant that has blocks in the list and no folder in the store any more.
    pub(super) async fn poll_missing(&self, tenant: &str) -> Result<(), Error> {
        let known = self.list.snapshot(tenant);
        self.check_loss(tenant, &known, &TenantBlocks::default(), &[])
            .await
    }
}
