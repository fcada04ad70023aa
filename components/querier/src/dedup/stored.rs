//! Which spans of a partition blocks have already.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_block::BlockMeta;
use vivace_model::SpanBatch;
use vivace_shards::BoxError;
use vivace_shards::time::unix_nanos;

use super::{BatchOrigin, Stored};
use crate::{Error, Querier};

/// Lists of blocks that are begun with at most, while blocks of them are being deleted.
const LISTS_MAX: usize = 4;

/// A merged block that ended less than this ago is judged by its inputs.
const RECENT_MERGE_SECONDS: i64 = 600;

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
            Vec::from_iter(asked.filter_map(|meta| self.unknown_part(place, meta)))
        };
        let (live, marked) = (asked(&listed.live), asked(&listed.marked));
        let tenant: Arc<str> = place.tenant.into();
        self.querier
            .stored_rows(&tenant, live, marked, batches)
            .await
    }

    /// A merged block has no origin, and would be asked for every trace that its newest input shares with the next section. So it gets
    /// the end of its newest input that is not known. None: all are known.
    fn unknown_part(
        &self,
        place: BatchOrigin<'_>,
        meta: &Arc<BlockMeta>,
    ) -> Option<Arc<BlockMeta>> {
        // Older blocks are seldom asked, and their inputs are far down the list, or deleted.
        let is_recent = meta.end_time.timestamp() + RECENT_MERGE_SECONDS
            > (unix_nanos() / 1_000_000_000).cast_signed();
        let inputs = (meta.replaces.as_ref().filter(|_| is_recent))
            .and_then(|replaces| {
                self.querier
                    .blocks()
                    .compacted(place.tenant, &replaces.blocks)
            })
            .filter(|inputs| {
                !inputs.is_empty() && inputs.iter().all(|input| input.origin.is_some())
            });
        let Some(inputs) = inputs else {
            return Some(Arc::clone(meta));
        };
        let unknown = inputs.iter().filter(|input| !self.is_known(place, input));
        Some(Arc::new(BlockMeta {
            end_time: unknown.map(|input| input.end_time).max()?,
            ..BlockMeta::clone(meta)
        }))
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
