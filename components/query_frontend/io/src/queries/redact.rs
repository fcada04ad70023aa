//! What a redaction is about to remove: everywhere, live data included.

use std::ops::RangeInclusive;
use std::sync::Arc;

use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use vivace_admission::{DataSource, Origin, Ticket};
use vivace_block::BlockMeta;
use vivace_boxed::boxed;
use vivace_engine::AnswerOptions;
use vivace_messages::block_error;
use vivace_model::TraceId;
use vivace_protocol::backend_work::Criteria;
use vivace_protocol::internal::{Caller, Question, SearchQuestion, TraceSet};
use vivace_query_frontend::{RequiredCoverage, TraceSourceError};

use super::search::traces;
use super::source::ShardQueries;
use super::view::ReplicatedBlocks;
use crate::cluster::LiveStores;

/// Traces that one redaction removes: every query has to know them until it is done.
const TRACES_MOST: usize = 1_000_000;

/// Jobs that run at once on each shard.
const JOBS_PER_SHARD: usize = 2;

/// Trace IDs that are looked up at once. A query lists them, so they are fewer than its maximum depth.
const IDS_AT_ONCE: usize = 32;

fn search_question(query: &str, window: RangeInclusive<u64>) -> SearchQuestion {
    SearchQuestion {
        query: query.into(),
        window,
        options: AnswerOptions {
            spans_per_set: 1,
            ..AnswerOptions::default()
        },
    }
}

impl ShardQueries {
    /// How many of the traces that are meant exist. Fails if a block or partition can't be read.
    #[boxed]
    pub async fn count_to_redact(
        &self,
        tenant: &str,
        criteria: &Criteria,
    ) -> Result<usize, TraceSourceError> {
        let caller = &Caller::unrestricted(tenant);
        let found = match criteria {
            Criteria::TraceIds(ids) => self.existing(caller, ids).await?,
            Criteria::Query { text, window } => self.matching(caller, text, *window).await?,
        };
        Ok(found.len())
    }

    /// Those of these traces that have a span anywhere.
    async fn existing(
        &self,
        caller: &Caller,
        ids: &[[u8; 16]],
    ) -> Result<TraceSet, TraceSourceError> {
        let (inner, window) = (&self.inner, 0..=u64::MAX);
        let mut ids: Vec<TraceId> = ids.iter().map(|id| TraceId(*id)).collect();
        ids.sort_unstable();
        ids.dedup();
        let question = search_question("{}", window.clone());
        let job = inner.job(caller, Question::Search(question));
        let query_view = inner
            .view(
                caller,
                &window,
                ReplicatedBlocks::Read,
                RequiredCoverage::Everything,
            )
            .await?;
        let mut all = TraceSet::default();
        for some in ids.chunks(IDS_AT_ONCE) {
            let stored = inner
                .join_results(&job, &query_view, &query_view.stored, some)
                .await?;
            all.extend(stored.into_iter().map(|trace| trace.trace_id));
            let missing = some.iter().filter(|id| !all.contains(*id));
            let missing: Vec<String> = missing
                .map(|id| format!("trace:id = \"{:032x}\"", u128::from_be_bytes(id.0)))
                .collect();
            if !missing.is_empty() {
                // A search, because a lookup by ID may pin the trace.
                let query = format!("{{ {} }}", missing.join(" || "));
                let question = search_question(&query, window.clone());
                all.extend(self.in_samplers(caller, &question).await?);
            }
        }
        Ok(all)
    }

    async fn in_samplers(
        &self,
        caller: &Caller,
        question: &SearchQuestion,
    ) -> Result<Vec<TraceId>, TraceSourceError> {
        let Some(samplers) = self.samplers_of(&caller.tenant) else {
            return Ok(Vec::new());
        };
        let recent = samplers.matching(&caller.tenant, question).await;
        recent.map_err(|error| TraceSourceError::Unavailable(error.to_string()))
    }

    /// The traces that are meant: the IDs, or those that match the query.
    #[boxed]
    pub async fn to_redact(
        &self,
        tenant: &str,
        criteria: &Criteria,
    ) -> Result<TraceSet, TraceSourceError> {
        let caller = &Caller::unrestricted(tenant);
        match criteria {
            Criteria::TraceIds(ids) => Ok(ids.iter().map(|id| TraceId(*id)).collect()),
            Criteria::Query { text, window } => self.matching(caller, text, *window).await,
        }
    }

    /// Whether a tenant without blocks may have spans of some traces. False only if that is certain.
    #[boxed]
    pub async fn may_be_live(&self, tenant: &str, traces: &TraceSet) -> bool {
        let caller = &Caller::unrestricted(tenant);
        let places = self.inner.places(caller, RequiredCoverage::Everything);
        match places.await {
            Ok((_, live, _)) if self.inner.workers.live.stores().is_some() => !live.is_empty(),
            Ok(_) => {
                let ids: Vec<[u8; 16]> = traces.iter().map(|id| id.0).collect();
                let found = self.existing(caller, &ids).await;
                !found.is_ok_and(|found| found.is_empty())
            }
            Err(_) => true,
        }
    }

    /// Whether a live store may have records of a Kafka partition.
    pub fn has_live_store(&self, partition: u32) -> bool {
        let in_use = self
            .inner
            .workers
            .live
            .stores()
            .and_then(LiveStores::partitions_in_use);
        in_use.is_none_or(|all| all.contains(&partition))
    }

    /// Returns those of some traces that a block has, even hidden ones.
    #[boxed]
    pub async fn traces_in_block(
        &self,
        meta: &Arc<BlockMeta>,
        traces: &TraceSet,
    ) -> Result<Vec<TraceId>, TraceSourceError> {
        let found = self.inner.querier.traces_among(meta, traces).await;
        found.map_err(|error| block_error(&error))
    }

    /// Traces with a span that matches, wherever the span is. Fails if a block or partition can't be read.
    async fn matching(
        &self,
        caller: &Caller,
        query: &str,
        window: Option<(i64, i64)>,
    ) -> Result<TraceSet, TraceSourceError> {
        let all = self.first_matching(caller, query, window).await?;
        if all.len() > TRACES_MOST {
            return Err(TraceSourceError::Failed(format!(
                "the query matches more than {TRACES_MOST} traces, the limit for one redaction; narrow its time range"
            )));
        }
        Ok(all)
    }

    /// The same, but it stops once it has more traces than a redaction may remove.
    pub(super) async fn first_matching(
        &self,
        caller: &Caller,
        query: &str,
        window: Option<(i64, i64)>,
    ) -> Result<TraceSet, TraceSourceError> {
        let inner = &self.inner;
        let nanos = |time| u64::try_from(time).unwrap_or(0);
        let window = window.map_or(0..=u64::MAX, |(start, end)| nanos(start)..=nanos(end));
        let question = search_question(query, window.clone());
        let mut all = TraceSet::default();
        // Spans move from samplers to live data, so samplers are asked first.
        all.extend(self.in_samplers(caller, &question).await?);
        let job = inner.job(caller, Question::Search(question));
        let query_view = inner
            .view(
                caller,
                &window,
                ReplicatedBlocks::Read,
                RequiredCoverage::Everything,
            )
            .await?;
        let target = inner.search.target_bytes;
        let mut stage = inner.jobs(job, query_view, target, traces).await?.stage;
        loop {
            let found = stream::iter(stage.jobs).map(async |job| {
                let run = async |ticket: &Ticket| {
                    (job.run)()
                        .await
                        .inspect(|(_, cost)| ticket.add_cpu_time(cost.cpu_time))
                };
                let scheduler = inner.querier.scheduler();
                scheduler
                    .run_job(
                        Origin::Maintenance,
                        DataSource::Blocks,
                        &caller.tenant,
                        run,
                        TraceSourceError::is_busy,
                    )
                    .await
            });
            let mut found = found.buffer_unordered(JOBS_PER_SHARD * inner.workers.count());
            loop {
                if all.len() > TRACES_MOST {
                    return Ok(all);
                }
                let Some((some, _)) = found.try_next().await? else {
                    break;
                };
                all.extend(some.into_iter().flatten().map(|trace| trace.trace_id));
            }
            match stage.next {
                Some(next) => stage = next.stage.await?,
                None => return Ok(all),
            }
        }
    }
}
