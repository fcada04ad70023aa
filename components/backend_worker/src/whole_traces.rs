//! Searches of the traces of a block, each with its spans in other blocks and in live data.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use vivace_block::keys::block_folder;
use vivace_block::{BlockMeta, Commits};
use vivace_boxed::boxed;
use vivace_engine::Dedicated;
use vivace_messages::Message;
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::Source;
use vivace_querier::{FoundMemory, TenantView, runs};
use vivace_shards::BoxError;
use vivace_shards::time::sleep;

use crate::policies::Policies;
use crate::retain::{age, now};
use crate::search::search_job;
use crate::shared_traces::TracePlace;
use crate::split_traces::is_near;
use crate::worker::Worker;

/// Traces that are put together for one job.
const TRACES_AT_ONCE: usize = 16_384;

/// How often a list of blocks is taken, while live data is committed faster than it can be asked for.
const LISTS_MAX: usize = 8;
const LIST_PAUSE: Duration = Duration::from_millis(10);

/// Where else the traces of a block have spans.
pub(crate) struct WholeTraces {
    dedicated: Arc<Dedicated>,
    /// Those with spans elsewhere, ascending.
    pub split_traces: Vec<TraceId>,
    /// All sources that these may be in.
    sources: TenantView,
    /// For how long other blocks have kept traces that this one may have a part of, ascending.
    pub decided: Vec<(TraceId, Duration)>,
    /// The neighbours whose trace IDs cannot be read.
    pub unreadable: Vec<Arc<BlockMeta>>,
    _memory: FoundMemory,
}

impl Worker {
    /// Looks for other spans of a block's traces: in blocks whose ends are within the policies' reach of its own, and in live data.
    #[boxed]
    pub(crate) async fn whole_traces(
        &self,
        tenant: &Arc<str>,
        block: &Arc<BlockMeta>,
        policies: &Policies,
    ) -> Result<WholeTraces, BoxError> {
        self.check_denied_metas(block, policies.reach()).await?;
        let mut sources = self.other_sources(tenant, block, policies.reach()).await?;
        let mut known = self.known_splits(block, &sources.blocks, policies).await?;
        let (mut holders, mut uncompared) = (vec![Arc::clone(block)], vec![Arc::clone(block)]);
        for meta in sources
            .blocks
            .iter()
            .filter(|meta| is_near(block.retention_start(), meta, policies.reach()))
        {
            match known.shares_with(TracePlace::Block(meta.block_id)) {
                Some(true) => holders.push(Arc::clone(meta)),
                Some(false) => {}
                None => uncompared.push(Arc::clone(meta)),
            }
        }
        let (live, _) = sources.live_traces(&[]).await?;
        let live = live
            .into_iter()
            .map(|id| (id, TracePlace::LiveData))
            .collect();
        let mut compared = self.compare(uncompared.clone(), 1, live).await?;
        let more = compared
            .by_block
            .remove(&block.block_id)
            .unwrap_or_default();
        let is_holder = |meta: &Arc<BlockMeta>| {
            more.places.contains(&TracePlace::Block(meta.block_id))
                && !compared.unreadable.contains(meta)
        };
        holders.extend(uncompared.into_iter().skip(1).filter(is_holder));
        sources.blocks = holders.into();
        let mut split_traces = [std::mem::take(&mut known.shared.ids), more.ids].concat();
        split_traces.sort();
        split_traces.dedup();

        // After the blocks were listed: a block's decisions are stored before it is replaced.
        let (mut decided, mut memory) = (Vec::new(), FoundMemory::default());
        memory.grows(size_of_val(&split_traces[..]))?;
        for (other, end) in self.blocks_with_decisions(tenant, policies).await? {
            let shares = known.shares_with(TracePlace::Decisions(other));
            if is_near(end, block, policies.reach())
                && (shares != Some(false) || other == block.block_id)
            {
                let mut decisions = self.decisions_of(tenant, other).await?;
                decisions.retain(|(id, _)| {
                    shares != Some(true) || split_traces.binary_search(id).is_ok()
                });
                memory.grows(size_of_val(&decisions[..]))?;
                decided.append(&mut decisions);
            }
        }
        decided.sort_unstable();
        Ok(WholeTraces {
            dedicated: Arc::new(self.context.limits.dedicated(tenant)),
            split_traces,
            sources,
            decided,
            unreadable: compared.unreadable,
            _memory: memory,
        })
    }

    /// Fails if the store denies the meta of a block that may be a neighbour. Unlike damage, a denial usually ends.
    async fn check_denied_metas(&self, block: &BlockMeta, reach: Duration) -> Result<(), BoxError> {
        let (storage, tenant) = (&self.context.storage, &block.tenant_id);
        for other in self.context.blocklist.unreadable(tenant) {
            // All that is known of its end is that it was written afterwards.
            let objects = storage.list(&block_folder(tenant, other)).await?;
            if objects
                .iter()
                .any(|(_, info)| info.last_modified + reach >= block.retention_start())
                && !matches!(
                    storage.find_any_meta(tenant, other).await,
                    Err(vivace_storage::Error::Corrupt { .. })
                )
            {
                return Err(format!(
                    "its traces may have spans in block {other}, whose meta could not be read"
                )
                .into());
            }
        }
        Ok(())
    }

    /// Returns the tenant's other blocks, with its live data if the block ended within `reach`.
    async fn other_sources(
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
            let blocks = listed.live.iter().chain(listed.marked.iter());
            let others = blocks.filter(|meta| meta.block_id != block.block_id);
            let view = TenantView {
                tenant: Arc::clone(tenant),
                live,
                blocks: others.cloned().collect(),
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

    /// Returns the traces of a `slice` of the block that match a query, each judged with all of its spans. `split` has its split traces.
    pub(crate) async fn whole_traces_matching(
        &self,
        traces: &WholeTraces,
        slice: Source,
        split: &[TraceId],
        query: &str,
    ) -> Result<Vec<TraceId>, BoxError> {
        let (tenant, dedicated) = (&traces.sources.tenant, Arc::clone(&traces.dedicated));
        let job = search_job(tenant, query, 0..=u64::MAX, dedicated, split);
        let mut found = Vec::new();
        self.search(&job, slice, &mut found).await?;
        for ids in split.chunks(TRACES_AT_ONCE) {
            let source = traces.sources.traces(ids.to_vec());
            self.search(&job, source, &mut found).await?;
        }
        Ok(found)
    }
}
