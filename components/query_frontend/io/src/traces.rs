//! The query frontend's way to spans: live data of every shard, and blocks.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use vivace_messages::Message;
use vivace_messages::{ask_error, block_error, http_status, lookup_error};
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{BlockLookup, Caller, FromBlocks, Request, wire};
use vivace_protocol::trace::Fragment;
use vivace_querier::{Querier, QueryOperation, RequestMetrics};
use vivace_query_frontend::limits::BEGINNINGS_MAX;
use vivace_query_frontend::{
    Coverage, LivePolicy, Recent, RecordExtent, RequiredCoverage, TraceSource, TraceSourceError,
};
use vivace_redaction::{Redactions, RunningRedaction};
use vivace_shards::peer::Peers;

use crate::queries::{Others, ShardQueries, Workers};
use crate::timeout::JobTimeout;

/// Finds traces in all live data. All of it is asked: the number of partitions may have been another when a trace was written.
pub struct Traces {
    pub queries: ShardQueries,
    /// Looks into blocks.
    pub querier: Querier,
    pub redactions: Arc<Redactions>,
    /// What this process has taken in.
    pub live: Arc<vivace_live_store::SharedLiveState>,
    pub policy: LivePolicy,
    /// Where this process is the querier too.
    pub requests: Option<RequestMetrics>,
    pub timeout: JobTimeout,
}

impl Traces {
    /// What the shards of this process have.
    async fn of_shards(
        shards: &Peers<Message>,
        caller: &Caller,
        trace_id: TraceId,
    ) -> Result<Vec<Fragment>, TraceSourceError> {
        let asked = (0..shards.count()).map(|shard| {
            let found = shards.ask(shard, |reply| Message::FindTrace {
                caller: caller.clone(),
                trace_id,
                known: None,
                reply,
            });
            async move {
                let found = found.await.map_err(ask_error)?;
                found.map_err(|error| lookup_error(&error))
            }
        });
        Ok(try_join_all(asked).await?.concat())
    }

    /// Everything that live stores have. Queriers may know fewer blocks than this process, so it begins before the commits that are known
    /// here; what is in blocks as well comes twice.
    async fn of_live_stores(
        &self,
        others: &Others,
        caller: &Caller,
        trace: TraceId,
    ) -> Result<Recent, TraceSourceError> {
        let blocks = self.querier.countable(&caller.tenant);
        let commits = blocks.map_err(|error| block_error(&error))?.commits;
        // Whether an outage fails the lookup depends on what blocks have.
        let coverage = Coverage::new(caller.clone(), commits, RequiredCoverage::Nothing);
        let stores = &others.live_stores;
        let live = stores.live_data(&coverage, RecordExtent::All).await?;
        let request = |live| Request::FindLive {
            caller: caller.clone(),
            live,
            trace,
        };
        let found = stores.ask_all(&coverage, &live, request, wire::decode_gathered);
        let batches = found.await?.into_iter().flat_map(|one| one.batches);
        Ok(Recent {
            fragments: fragments(batches.collect()),
            gaps: coverage.gaps().get(),
            outage: coverage.take_outage(),
            ..Recent::default()
        })
    }
}

/// Batches that have one trace only.
fn fragments(batches: Vec<SpanBatch>) -> Vec<Fragment> {
    let whole = |batch: SpanBatch| Fragment {
        rows: 0..batch.view().span_count(),
        batch,
    };
    batches.into_iter().map(whole).collect()
}

impl TraceSource for Traces {
    fn find_recent<'a>(
        &'a self,
        caller: &'a Caller,
        trace_id: TraceId,
    ) -> LocalBoxFuture<'a, Result<Recent, TraceSourceError>> {
        async move {
            caller.whole_tenant()?;
            // Where it is not known what is hidden, nothing may be left out either: that can be known again a moment later, in the lookup in blocks.
            if is_hidden(&self.redactions, &caller.tenant, trace_id)? {
                return Ok(Recent::default());
            }
            // Spans move from samplers to live data, so samplers are asked first.
            let (unsampled, gaps) = match self.queries.samplers() {
                Some(samplers) => samplers.find(caller, trace_id).await,
                None => Default::default(),
            };
            let mut recent = match self.queries.workers() {
                Workers::Shards { shards, .. } => Recent {
                    fragments: Self::of_shards(shards, caller, trace_id).await?,
                    ..Recent::default()
                },
                Workers::Others(others) => {
                    let mut lists = 1;
                    loop {
                        match self.of_live_stores(others, caller, trace_id).await {
                            Err(TraceSourceError::Outdated(_)) if lists < BEGINNINGS_MAX => {
                                lists += 1
                            }
                            found => break found?,
                        }
                    }
                }
            };
            recent.unsampled = unsampled;
            recent.gaps.merge(&gaps);
            Ok(recent)
        }
        .boxed_local()
    }

    fn find_in_blocks<'a>(
        &'a self,
        caller: &'a Caller,
        lookup: &'a BlockLookup,
    ) -> LocalBoxFuture<'a, Result<FromBlocks, TraceSourceError>> {
        async move {
            let found = match self.queries.workers() {
                Workers::Shards { .. } => {
                    let timer = self.requests.as_ref();
                    let timer = timer.map(|requests| requests.begin(QueryOperation::TraceById));
                    let found = self.querier.find_trace(caller, lookup);
                    let found = found.map(|found| found.map_err(|error| block_error(&error)));
                    let found = self.timeout.bound(found).await;
                    if let Some(timer) = timer {
                        timer.has_read(
                            &caller.tenant,
                            found.as_ref().map_or(0, |found| found.reads),
                        );
                        timer.end(http_status(&found));
                    }
                    found?
                }
                Workers::Others(others) => {
                    let request = Request::Find {
                        caller: caller.clone(),
                        lookup: lookup.clone(),
                    };
                    let (found, gaps) = self.timeout.bound(others.find(&request)).await?;
                    FromBlocks {
                        fragments: fragments(found.batches),
                        reads: found.reads,
                        read_bytes: found.read_bytes,
                        gaps,
                    }
                }
            };
            match is_hidden(&self.redactions, &caller.tenant, lookup.trace_id)? {
                true => Ok(FromBlocks::default()),
                false => Ok(found),
            }
        }
        .boxed_local()
    }

    fn needs_live_data(&self, end: u64) -> bool {
        self.policy.needs_live_data(end)
    }

    fn is_cut(&self, caller: &Caller, trace_id: TraceId) -> bool {
        self.live.is_cut(&caller.tenant, trace_id)
    }
}

/// What must not be shown of a tenant.
pub(crate) fn hidden(
    redactions: &Redactions,
    tenant: &str,
) -> Result<Option<Arc<RunningRedaction>>, TraceSourceError> {
    let found = redactions.of(tenant);
    found.map_err(|error| TraceSourceError::Unavailable(error.to_string()))
}

fn is_hidden(
    redactions: &Redactions,
    tenant: &str,
    trace: TraceId,
) -> Result<bool, TraceSourceError> {
    let hidden = hidden(redactions, tenant)?;
    Ok(hidden.is_some_and(|hidden| hidden.traces.contains(&trace)))
}
