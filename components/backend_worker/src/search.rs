//! Queries over single blocks, for workers.

use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_backend_worker::{BoxError, Search};
use vivace_block::BlockMeta;
use vivace_engine::AnswerOptions;
use vivace_model::TraceId;
use vivace_protocol::internal::{
    Caller, Cost, JobOutput, QueryJob, Question, SearchQuestion, Source, TraceSet,
};
use vivace_querier::Querier;
use vivace_tenants::ShardLimits;

/// What is found in so many bytes of a block is in memory at once.
const PART_BYTES: u64 = 32 << 20;

/// Ids that are looked at between two breaths.
const IDS_PER_BREATH: usize = 4096;

pub struct BlockSearch {
    pub limits: Rc<ShardLimits>,
    pub querier: Querier,
}

impl Search for BlockSearch {
    fn among<'a>(
        &'a self,
        tenant: &'a str,
        block: &'a Arc<BlockMeta>,
        is_wanted: &'a dyn Fn(&TraceId) -> bool,
    ) -> LocalBoxFuture<'a, Result<HashSet<TraceId>, BoxError>> {
        async move {
            let (tenant, mut cost) = (tenant.into(), Cost::default());
            let ids = self.querier.block_ids(&tenant, block, &mut cost).await?;
            let mut wanted = HashSet::new();
            for some in ids.chunks(IDS_PER_BREATH) {
                wanted.extend(some.iter().copied().filter(is_wanted));
                vivace_shards::breathe().await;
            }
            Ok(wanted)
        }
        .boxed_local()
    }

    fn matching<'a>(
        &'a self,
        tenant: &'a str,
        block: &'a Arc<BlockMeta>,
        query: &'a str,
        window: Option<(i64, i64)>,
    ) -> LocalBoxFuture<'a, Result<HashSet<TraceId>, BoxError>> {
        async move {
            let nanos = |time| u64::try_from(time).unwrap_or(0);
            let window = window.map_or(0..=u64::MAX, |(start, end)| nanos(start)..=nanos(end));
            let job = Arc::new(QueryJob {
                caller: Caller::unrestricted(tenant),
                question: Question::Search(SearchQuestion {
                    query: query.into(),
                    window,
                    options: AnswerOptions {
                        spans_per_set: 1,
                        ..AnswerOptions::default()
                    },
                }),
                dedicated: Arc::new(self.limits.dedicated(tenant)),
                apart: TraceSet::default(),
            });
            let parts = block.size.div_ceil(PART_BYTES).clamp(1, 1 << 16) as u32;
            let mut all = HashSet::new();
            for part in 0..parts {
                let source = Source::Block {
                    meta: Arc::clone(block),
                    part,
                    parts,
                };
                let answer = self.querier.run(&job, source).await?;
                if let JobOutput::Traces(traces) = answer.partial.found {
                    all.extend(traces.into_iter().map(|trace| trace.trace_id));
                }
            }
            Ok(all)
        }
        .boxed_local()
    }
}
