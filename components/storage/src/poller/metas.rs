//! Reading the metas of blocks that a listing has found. One that is damaged harms only its block.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_block::keys::BlockObject;
use vivace_limits::Backoff;
use vivace_shards::time::sleep;

use super::Poller;
use crate::error::Error;
use crate::limits::{META_ATTEMPTS, META_RETRY};

/// Where the meta of a block that was listed as live or fresh is looked for. It may be published or marked meanwhile.
pub(super) const OF_LIVE: &[BlockObject] = &[
    BlockObject::Meta,
    BlockObject::FreshMeta,
    BlockObject::Meta,
    BlockObject::CompactedMeta,
];
pub(super) const OF_COMPACTED: &[BlockObject] = &[BlockObject::CompactedMeta];

pub(super) enum Read {
    /// And the name under which it was found.
    Meta(Arc<BlockMeta>, BlockObject),
    /// Deleted since the listing.
    Gone,
    Unreadable(Error),
}

/// Metas that came with a listing, and need not be read.
#[derive(Default)]
pub(super) struct GivenMetas {
    metas: HashMap<Uuid, Arc<BlockMeta>>,
    /// One that was not given has been deleted since the listing.
    pub is_any_gone: bool,
}

impl GivenMetas {
    pub fn new(metas: Vec<Arc<BlockMeta>>) -> Self {
        let metas = metas.into_iter().map(|meta| (meta.block_id, meta));
        Self {
            metas: metas.collect(),
            is_any_gone: false,
        }
    }
}

impl Poller {
    /// An error: the store is in trouble, not a single block.
    pub(super) async fn read_metas(
        &self,
        tenant: &str,
        blocks: impl IntoIterator<Item = Uuid>,
        names: &[BlockObject],
        given: &mut GivenMetas,
    ) -> Result<Vec<(Uuid, Read)>, Error> {
        let (mut found, mut unknown) = (Vec::new(), Vec::new());
        for block in blocks {
            match given.metas.remove(&block) {
                Some(meta) => found.push((block, Read::Meta(meta, names[0]))),
                None => unknown.push(block),
            }
        }
        let reads = unknown.into_iter().map(|block| async move {
            let mut read = Read::Gone;
            for name in names {
                match self.read_meta(tenant, block, *name).await {
                    Ok(meta) => return Ok((block, Read::Meta(Arc::new(meta), *name))),
                    Err(error) if error.is_not_found() => {}
                    Err(error @ (Error::Unavailable { .. } | Error::Config { .. })) => {
                        return Err(error);
                    }
                    Err(error) => read = Read::Unreadable(error),
                }
            }
            Ok((block, read))
        });
        let read: Vec<(Uuid, Read)> = stream::iter(reads)
            .buffer_unordered(self.config.metas_at_once)
            .try_collect()
            .await?;
        given.is_any_gone |= read.iter().any(|(_, read)| matches!(read, Read::Gone));
        found.extend(read);
        Ok(found)
    }

    /// Retries some times: of thousands of metas one that fails would otherwise cost all the others.
    async fn read_meta(
        &self,
        tenant: &str,
        block: Uuid,
        name: BlockObject,
    ) -> Result<BlockMeta, Error> {
        let mut backoff = Backoff::new(META_RETRY, Duration::MAX);
        for _ in 1..META_ATTEMPTS {
            match self.storage.meta(tenant, block, name).await {
                Err(error) if error.is_retryable() => sleep(backoff.next_delay()).await,
                outcome => return outcome,
            }
        }
        self.storage.meta(tenant, block, name).await
    }
}
