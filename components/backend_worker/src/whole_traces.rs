//! Searches of the traces of a block, each with its spans in other blocks and in live data.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use vivace_block::{BlockMeta, Commits};
use vivace_engine::Dedicated;
use vivace_messages::Message;
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{Cost, TraceSet};
use vivace_querier::{FoundMemory, Overlap, TenantView, runs};
use vivace_shards::BoxError;
use vivace_shards::time::sleep;

use crate::retain::{age, now};
use crate::search::search_job;
use crate::worker::Worker;

/// Traces that are put together for one job.
const TRACES_AT_ONCE: usize = 16_384;

/// How often a list of blocks is taken, while live data is committed faster than it can be asked for.
const LISTS_MAX: usize = 8;
const LIST_PAUSE: Duration = Duration::from_millis(10);

/// The traces of a block, and where else they have spans.
pub(crate) struct WholeTraces {
    block: Arc<BlockMeta>,
    dedicated: Arc<Dedicated>,
    /// Ascending.
    pub all: Arc<[TraceId]>,
    /// Those with spans elsewhere, ascending.
    pub split_traces: Vec<TraceId>,
    /// All sources that these may be in.
    sources: TenantView,
    _memory: FoundMemory,
}

impl Worker {
    /// Lists the traces of a block. Their other spans are searched for in blocks whose ends are within `reach` of its own.
    pub(crate) async fn whole_traces(
        &self,
        tenant: Arc<str>,
        block: &Arc<BlockMeta>,
        reach: Duration,
    ) -> Result<WholeTraces, BoxError> {
        let sources = self.sources(&tenant, block, reach).await?;
        let mut cost = Cost::default();
        let all = self.querier.block_ids(&tenant, block, &mut cost).await?;
        let (mut apart, mut memory) = (TraceSet::default(), FoundMemory::default());
        let beside = |live: &Arc<[SpanBatch]>, other: Option<&Arc<BlockMeta>>| TenantView {
            tenant: Arc::clone(&tenant),
            live: Arc::clone(live),
            blocks: std::iter::once(block).chain(other).cloned().collect(),
        };
        let others = sources.blocks.iter();
        let others = others.filter(|meta| meta.block_id != block.block_id);
        let mut views: Vec<TenantView> = others
            .map(|other| beside(&Arc::default(), Some(other)))
            .collect();
        if !sources.live.is_empty() {
            views.push(beside(&sources.live, None));
        }
        // One after the other: only two lists of ids are in memory at once.
        for view in views {
            let Overlap { traces, memory: of } =
                self.querier.overlap(&view, &[], &mut cost).await?;
            let here = |id: &TraceId| all.binary_search(id).is_ok();
            let before = apart.len();
            apart.extend(traces.into_iter().filter(here));
            memory.grows((apart.len() - before) * size_of::<TraceId>() * 2)?;
            drop(of);
        }
        let mut apart: Vec<TraceId> = apart.into_iter().collect();
        apart.sort_unstable();
        Ok(WholeTraces {
            block: Arc::clone(block),
            dedicated: Arc::new(self.context.limits.dedicated(&tenant)),
            all,
            split_traces: apart,
            sources,
            _memory: memory,
        })
    }

    /// Where parts of a block's traces may be: the block, others that ended at about the same time, and live data if that is recent.
    async fn sources(
        &self,
        tenant: &Arc<str>,
        block: &Arc<BlockMeta>,
        reach: Duration,
    ) -> Result<TenantView, BoxError> {
        let is_recent = age(now(), block) <= reach;
        let mut lists = 1;
        loop {
            let listed = self.querier.countable(tenant)?;
            let live = match is_recent {
                false => Default::default(),
                true => match self.live(tenant, &listed.commits).await {
                    Ok(live) => live,
                    Err(_) if lists < LISTS_MAX => {
                        lists += 1;
                        sleep(LIST_PAUSE).await;
                        continue;
                    }
                    Err(error) => return Err(error),
                },
            };
            let is_near = |meta: &&Arc<BlockMeta>| {
                let apart = (meta.retention_start() - block.retention_start()).abs();
                apart.to_std().is_ok_and(|apart| apart <= reach)
            };
            let blocks = listed.live.iter().chain(listed.marked.iter());
            let blocks = blocks.filter(is_near);
            let others = blocks.filter(|meta| meta.block_id != block.block_id);
            let view = TenantView {
                tenant: Arc::clone(tenant),
                live,
                blocks: std::iter::once(block).chain(others).cloned().collect(),
            };
            return Ok(view);
        }
    }

    /// What every shard has that is not committed.
    async fn live(
        &self,
        tenant: &Arc<str>,
        commits: &Arc<Commits>,
    ) -> Result<Arc<[SpanBatch]>, BoxError> {
        let shards = self.shards.as_ref().ok_or(
            "the block is too recent: its traces may have more spans in live data, which only a running server can read",
        )?;
        let asked = (0..shards.count()).map(|shard| {
            let taken = shards.ask(shard, |reply| Message::Snapshot {
                tenant: Arc::clone(tenant),
                commits: Arc::clone(commits),
                reply,
            });
            async move { Ok::<_, BoxError>(taken.await??) }
        });
        let (snapshots, mut batches) = (try_join_all(asked).await?, Vec::new());
        for live in snapshots.iter().flat_map(|snapshot| &snapshot.runs) {
            batches.extend(runs::read(live).await?.into_iter().map(|(_, batch)| batch));
        }
        Ok(batches.into())
    }

    /// Returns the traces that match a query, each judged with all of its spans.
    pub(crate) async fn whole_traces_matching(
        &self,
        traces: &WholeTraces,
        query: &str,
    ) -> Result<Vec<TraceId>, BoxError> {
        let (tenant, dedicated) = (&traces.sources.tenant, Arc::clone(&traces.dedicated));
        let apart = traces.split_traces.iter().copied().collect();
        let job = search_job(tenant, query, 0..=u64::MAX, dedicated, apart);
        let mut found = Vec::new();
        self.search_block(&job, &traces.block, &mut found).await?;
        for ids in traces.split_traces.chunks(TRACES_AT_ONCE) {
            let source = traces.sources.traces(ids.to_vec());
            self.search(&job, source, &mut found).await?;
        }
        Ok(found)
    }
}
