//! The list of blocks, read from the bucket. Nothing is written.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use vivace_block::BlockMeta;
use vivace_shards::BoxError;
use vivace_storage::{Error as StorageError, Storage, Update};

use super::Runner;
use super::text::say;
use crate::retain::now;

/// Metas that are read at once.
const METAS_AT_ONCE: usize = 32;

impl Runner {
    /// Lists the blocks of a tenant, or of all. Returns whose blocks these are.
    pub(super) async fn tenants(&self, only: Option<&str>) -> Result<Vec<String>, BoxError> {
        let storage = self.worker.context.storage.clone();
        let mut tenants = storage.tenants().await?;
        if only.is_none() && tenants.is_empty() {
            return Err(format!("{} has no blocks", storage.name()).into());
        }
        if let Some(only) = only {
            if !tenants.iter().any(|tenant| tenant == only) {
                let known = match tenants.is_empty() {
                    true => "it has no tenants".to_owned(),
                    false => format!("it has {}", tenants.join(", ")),
                };
                let store = storage.name();
                return Err(format!("{store} has no tenant {only}: {known}").into());
            }
            tenants = vec![only.to_owned()];
        }
        for tenant in &tenants {
            let update = list(&storage, tenant).await?;
            self.worker.context.blocklist.update(tenant, update);
        }
        self.worker.context.blocklist.set_complete();
        Ok(tenants)
    }
}

async fn list(storage: &Storage, tenant: &str) -> Result<Update, StorageError> {
    let ids = storage.block_ids(tenant).await?;
    let now = now();
    let live = ids.written.iter().map(|(block, written)| async move {
        let meta = storage.find_meta(tenant, *block).await?;
        Ok(meta.map(|meta| meta.dated(*written, now).unwrap_or(meta)))
    });
    let marked = ids
        .compacted
        .iter()
        .map(|(block, _)| async { storage.find_compacted_meta(tenant, *block).await });
    // A new block of a server that has stopped may still be in its log. One that took the place of others counts.
    let fresh = ids.fresh.iter().map(|(block, _)| async {
        let meta = storage.find_fresh_meta(tenant, *block).await?;
        Ok(meta.filter(|meta| meta.replaces.is_some()))
    });
    let mut added = read(live).await?;
    added.extend(read(marked).await?);
    added.extend(read(fresh).await?);
    Ok(Update {
        added,
        compacted: ids.compacted,
        removed: Vec::new(),
    })
}

/// Blocks that vanish meanwhile are left out, and so are those whose meta is damaged.
async fn read(
    metas: impl Iterator<Item = impl Future<Output = Result<Option<BlockMeta>, StorageError>>>,
) -> Result<Vec<BlockMeta>, StorageError> {
    let metas = stream::iter(metas).buffer_unordered(METAS_AT_ONCE);
    let metas = metas.map(|read| match read {
        Err(error @ StorageError::Corrupt { .. }) => {
            say(&format!("skipping a block: {error}"));
            Ok(None)
        }
        read => read,
    });
    let metas: Vec<Option<BlockMeta>> = metas.try_collect().await?;
    Ok(metas.into_iter().flatten().collect())
}
