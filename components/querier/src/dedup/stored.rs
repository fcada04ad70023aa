//! Which spans of a partition blocks have already.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_block::BlockMeta;
use vivace_model::SpanBatch;
use vivace_shards::BoxError;

use super::{BatchOrigin, Stored};
use crate::{Error, Querier};

/// Lists of blocks that are begun with at most, while blocks of them are being deleted.
const LISTS_MAX: usize = 4;

/// The spans that blocks have.
#[derive(Clone)]
pub struct StoredSpans {
    pub querier: Querier,
    /// The log whose blocks need not be asked for what is remembered. None: all blocks are asked.
    pub log_id: Option<u64>,
}

impl StoredSpans {
    async fn rows(
        &self,
        place: BatchOrigin<'_>,
        batches: &[(u64, SpanBatch)],
    ) -> Result<Vec<Vec<u32>>, Error> {
        let listed = self.querier.countable(place.tenant)?;
        let first_end = Querier::first_end(batches).await;
        let asked = |blocks: &[Arc<BlockMeta>]| {
            let after = blocks.iter();
            let after = after.filter(|meta| meta.end_time.timestamp() >= first_end);
            let asked = after.filter(|meta| !self.is_known(place, meta));
            asked.cloned().collect::<Vec<_>>()
        };
        let (live, marked) = (asked(&listed.live), asked(&listed.marked));
        let tenant: Arc<str> = place.tenant.into();
        self.querier
            .stored_rows(&tenant, live, marked, batches)
            .await
    }

    /// Whether a block can't have a span of the partition that the live store does not remember.
    fn is_known(&self, place: BatchOrigin<'_>, meta: &BlockMeta) -> bool {
        meta.origin.is_some_and(|origin| {
            let is_remembered = || origin.first_offset >= place.known_from;
            Some(origin.log) == self.log_id
                && (origin.partition != place.partition || is_remembered())
        })
    }
}

impl Stored for StoredSpans {
    fn find<'a>(
        &'a self,
        place: BatchOrigin<'a>,
        batches: &'a [(u64, SpanBatch)],
    ) -> LocalBoxFuture<'a, Result<Vec<Vec<u32>>, BoxError>> {
        async move {
            let mut lists = 1;
            loop {
                match self.rows(place, batches).await {
                    Err(Error::Outdated { .. }) if lists < LISTS_MAX => lists += 1,
                    found => return Ok(found?),
                }
            }
        }
        .boxed_local()
    }
}

/// Stands for blocks that can't be read: what is not remembered is new.
pub struct NothingStored;

impl Stored for NothingStored {
    fn find<'a>(
        &'a self,
        _: BatchOrigin<'a>,
        _: &'a [(u64, SpanBatch)],
    ) -> LocalBoxFuture<'a, Result<Vec<Vec<u32>>, BoxError>> {
        async { Ok(Vec::new()) }.boxed_local()
    }
}
