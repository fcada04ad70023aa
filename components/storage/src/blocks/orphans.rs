//! Folders of blocks without any meta: left by a writer that crashed or lost a race, or by a deletion that was cut short.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use uuid::Uuid;
use vivace_block::keys;
use vivace_boxed::boxed;

use super::METAS;
use crate::error::Error;
use crate::info::{Objects, PageRequest};
use crate::storage::Storage;

/// In a bucket that also has user-configurable overrides, `overrides/<UUID>/` is a tenant's document, not a block.
const OVERRIDES: &str = "overrides.json";

impl Storage {
    /// Blocks that have no meta of any kind, not even a damaged one, and no object that was written at or after `before`.
    #[boxed]
    pub async fn orphans(&self, tenant: &str, before: DateTime<Utc>) -> Result<Vec<Uuid>, Error> {
        let folder = keys::tenant_folder(tenant);
        self.check(&folder)?;
        let listed = self.list_blocks(&folder, |_| true).await?;
        let mut orphans = Vec::new();
        for block in abandoned(&folder, &listed, before).await {
            // Deleting cannot be undone, so one listing is not enough: the block is listed again, and each meta is asked for by name.
            let own = keys::block_folder(tenant, block);
            let again = self.pages(PageRequest::new(&own, |_| true), None).await?;
            if abandoned(&folder, &again, before).await == [block] && !self.has_meta(&own).await? {
                orphans.push(block);
            }
        }
        Ok(orphans)
    }

    async fn has_meta(&self, block_folder: &str) -> Result<bool, Error> {
        for name in METAS {
            if self.head(&format!("{block_folder}{name}")).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

async fn abandoned(folder: &str, objects: &Objects, before: DateTime<Utc>) -> Vec<Uuid> {
    const OBJECTS_PER_PAUSE: usize = 1024;
    let mut stays: BTreeMap<Uuid, bool> = BTreeMap::new();
    for some in objects.chunks(OBJECTS_PER_PAUSE) {
        for (key, info) in some {
            let parts = key.strip_prefix(folder).and_then(|key| key.split_once('/'));
            if let Some((block, name)) = parts
                && let Some(block) = keys::parse_block_id(block)
            {
                *stays.entry(block).or_default() |=
                    METAS.contains(&name) || name == OVERRIDES || info.last_modified >= before;
            }
        }
        vivace_shards::breathe().await;
    }
    let gone = stays.into_iter().filter(|(_, stays)| !stays);
    gone.map(|(block, _)| block).collect()
}
