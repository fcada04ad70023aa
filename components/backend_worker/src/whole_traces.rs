//! Queries over the traces of a block, each with all that there is of it.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chrono::DateTime;
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use vivace_backend_worker::{BoxError, Traces, WholeTraces};
use vivace_block::{BlockMeta, Commits};
use vivace_engine::{AnswerOptions, Dedicated};
use vivace_live_store_io::Message;
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{
    Caller, Cost, JobOutput, QueryJob, Question, SearchQuestion, Source, TraceSet,
};
use vivace_querier::{FoundMemory, Overlap, Querier, View};
use vivace_shards::memory::Charge;
use vivace_shards::peer::Peers;
use vivace_shards::time::{sleep, unix_nanos};
use vivace_tenants::ShardLimits;

/// What is found in so many bytes of a block is in memory at once.
const PART_BYTES: u64 = 32 << 20;

/// Traces that are put together for one job.
const TRACES_AT_ONCE: usize = 16_384;

/// How often a list of blocks is taken, while live data is committed faster than it can be asked for.
const LISTS_MAX: usize = 8;
const LIST_PAUSE: Duration = Duration::from_millis(10);

pub struct BlockTraces {
    pub limits: Rc<ShardLimits>,
    pub querier: Querier,
    /// None: there is no live data here.
    pub shards: Option<Peers<Message>>,
}

/// The traces of a block, and where else they are.
struct Opened {
    querier: Querier,
    tenant: Arc<str>,
    block: Arc<BlockMeta>,
    dedicated: Arc<Dedicated>,
    /// Ascending.
    all: Arc<[TraceId]>,
    /// Those with parts elsewhere, in the order of their ids.
    apart: Vec<TraceId>,
    /// All places that these may be in.
    places: View,
    _memory: FoundMemory,
    _charges: Vec<Charge>,
}

impl Traces for BlockTraces {
    fn open<'a>(
        &'a self,
        tenant: &'a str,
        block: &'a Arc<BlockMeta>,
        reach: Duration,
    ) -> LocalBoxFuture<'a, Result<Box<dyn WholeTraces>, BoxError>> {
        async move {
            let opened = self.opened(tenant.into(), block, reach).await?;
            Ok(Box::new(opened) as Box<dyn WholeTraces>)
        }
        .boxed_local()
    }
}

impl BlockTraces {
    async fn opened(
        &self,
        tenant: Arc<str>,
        block: &Arc<BlockMeta>,
        reach: Duration,
    ) -> Result<Opened, BoxError> {
        let (places, charges) = self.places(&tenant, block, reach).await?;
        let mut cost = Cost::default();
        let all = self.querier.block_ids(&tenant, block, &mut cost).await?;
        let (mut apart, mut memory) = (TraceSet::default(), FoundMemory::default());
        let beside = |live: &Arc<[SpanBatch]>, other: Option<&Arc<BlockMeta>>| View {
            tenant: Arc::clone(&tenant),
            live: Arc::clone(live),
            blocks: std::iter::once(block).chain(other).cloned().collect(),
        };
        let others = places.blocks.iter();
        let others = others.filter(|meta| meta.block_id != block.block_id);
        let mut views: Vec<View> = others
            .map(|other| beside(&Arc::default(), Some(other)))
            .collect();
        if !places.live.is_empty() {
            views.push(beside(&places.live, None));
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
        Ok(Opened {
            querier: self.querier.clone(),
            block: Arc::clone(block),
            dedicated: Arc::new(self.limits.dedicated(&tenant)),
            all,
            apart,
            places,
            _memory: memory,
            _charges: charges,
            tenant,
        })
    }

    /// Where parts of a block's traces may be: the block, others that ended at about the same time, and live data if that is recent.
    async fn places(
        &self,
        tenant: &Arc<str>,
        block: &Arc<BlockMeta>,
        reach: Duration,
    ) -> Result<(View, Vec<Charge>), BoxError> {
        let now = DateTime::from_timestamp_nanos(unix_nanos().cast_signed());
        let is_recent = (now - block.retention_start()).to_std().unwrap_or_default() <= reach;
        let mut lists = 1;
        loop {
            let listed = self.querier.countable(tenant)?;
            let (live, charges) = match is_recent {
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
            let view = View {
                tenant: Arc::clone(tenant),
                live,
                blocks: std::iter::once(block).chain(others).cloned().collect(),
            };
            return Ok((view, charges));
        }
    }

    /// What every shard has that is not committed.
    async fn live(
        &self,
        tenant: &Arc<str>,
        commits: &Arc<Commits>,
    ) -> Result<(Arc<[SpanBatch]>, Vec<Charge>), BoxError> {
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
        let (mut batches, mut charges) = (Vec::new(), Vec::new());
        for snapshot in try_join_all(asked).await? {
            batches.extend(snapshot.batches.into_iter().map(|one| one.batch));
            charges.extend(snapshot.charges);
        }
        Ok((batches.into(), charges))
    }
}

impl WholeTraces for Opened {
    fn all(&self) -> &[TraceId] {
        &self.all
    }

    fn parted(&self) -> &[TraceId] {
        &self.apart
    }

    fn matching<'a>(
        &'a self,
        query: &'a str,
    ) -> LocalBoxFuture<'a, Result<Vec<TraceId>, BoxError>> {
        async move {
            let job = Arc::new(QueryJob {
                caller: Caller::unrestricted(Arc::clone(&self.tenant)),
                question: Question::Search(SearchQuestion {
                    query: query.into(),
                    window: 0..=u64::MAX,
                    options: AnswerOptions {
                        spans_per_set: 1,
                        ..AnswerOptions::default()
                    },
                }),
                dedicated: Arc::clone(&self.dedicated),
                apart: self.apart.iter().copied().collect(),
            });
            let mut found = Vec::new();
            let parts = self.block.size.div_ceil(PART_BYTES).clamp(1, 1 << 16) as u32;
            for part in 0..parts {
                let source = Source::Block {
                    meta: Arc::clone(&self.block),
                    part,
                    parts,
                };
                self.run(&job, source, &mut found).await?;
            }
            for ids in self.apart.chunks(TRACES_AT_ONCE) {
                let source = self.places.traces(ids.to_vec());
                self.run(&job, source, &mut found).await?;
            }
            Ok(found)
        }
        .boxed_local()
    }
}

impl Opened {
    async fn run(
        &self,
        job: &Arc<QueryJob>,
        source: Source,
        found: &mut Vec<TraceId>,
    ) -> Result<(), BoxError> {
        let answer = self.querier.run(job, source).await?;
        if let JobOutput::Traces(traces) = answer.partial.found {
            found.extend(traces.into_iter().map(|trace| trace.trace_id));
        }
        Ok(())
    }
}
