//! The query frontend's way to spans: live data of every shard, and blocks.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use vivace_block::Countable;
use vivace_messages::{
    FragmentSink, Origin, block_error, fragment_bytes, http_status, no_memory_for_trace,
};
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{BlockLookup, Caller, FromBlocks, Gap, Gaps, Request, wire};
use vivace_protocol::trace::Fragment;
use vivace_querier::{Querier, QueryOperation, RequestMetrics};
use vivace_querier_io::LiveTrace;
use vivace_query_frontend::limits::MAX_ATTEMPTS;
use vivace_query_frontend::{
    Coverage, LivePolicy, Recent, RecordExtent, RequiredCoverage, TraceSource, TraceSourceError,
};
use vivace_redaction::{Redactions, RunningRedaction};
use vivace_shards::memory::{Charge, Kind, charge};

use crate::cluster::PeerRequest;
use crate::live::LiveSource;
use crate::queries::{AskedQueriers, BlockReaders, ShardQueries};
use crate::timeout::JobTimeout;

/// Finds traces in all live data. All of it is asked: the number of partitions may have been another when a trace was written.
pub struct Traces {
    pub queries: ShardQueries,
    /// Looks into blocks.
    pub querier: Querier,
    pub redactions: Arc<Redactions>,
    pub policy: LivePolicy,
    /// Where this process is the querier too.
    pub requests: Option<RequestMetrics>,
    pub timeout: JobTimeout,
}

impl Traces {
    /// Hands over what samplers and live data have of a trace, in the order in which spans move. In a cluster, also returns the blocks
    /// that have whatever lies below the commits: live stores keep the records behind these for longer than the list is used.
    pub(crate) async fn walk_recent(
        &self,
        caller: &Caller,
        trace_id: TraceId,
        sink: &mut dyn FragmentSink,
    ) -> Result<(Recent, Option<Countable>), TraceSourceError> {
        caller.whole_tenant()?;
        let mut recent = Recent::default();
        // Where it is not known what is hidden, nothing may be left out either: that can be known again a moment later, in the lookup in blocks.
        let is_hidden = is_hidden(&self.redactions, &caller.tenant, trace_id)?;
        recent.gaps = without_bucket(&self.redactions).unwrap_or_default();
        if is_hidden {
            return Ok((recent, None));
        }
        (recent.gaps).merge(&self.scan_samplers(caller, trace_id, sink).await?);
        let stores = match &self.queries.workers().live {
            LiveSource::Stores(stores) => stores,
            LiveSource::Shards(shards) => {
                let trace = LiveTrace {
                    shards: shards.peers(),
                    caller,
                    trace_id,
                    known: None,
                };
                trace.scan(sink).await?;
                return Ok((recent, None));
            }
        };
        let blocks = self.blocks(caller)?;
        // Whether an outage fails the lookup depends on what blocks have.
        let coverage = Coverage::new(
            caller.clone(),
            Arc::clone(&blocks.commits),
            RequiredCoverage::Nothing,
        );
        let mut live = stores.live_data(&coverage, RecordExtent::All).await?;
        let mut starts = Vec::with_capacity(live.len());
        for part in &mut live {
            let (mut floor, mut commit) = (0, 0);
            // Queriers may know fewer blocks than this process, so a lookup begins before the commits, and gets some spans twice.
            if let Some(range) = part.ranges.first_mut() {
                range.from = self.redactions.floor(&coverage.commits, range.partition);
                (floor, commit) = (range.from, coverage.commits.live_from(range.partition));
            }
            starts.push(sink.first_offset(part, commit).unwrap_or(floor));
        }
        let parts = live.iter().zip(starts);
        let first =
            (parts.clone()).map(|(part, from)| stores.trace_page(&coverage, part, trace_id, from));
        for ((part, mut from), mut page) in parts.zip(try_join_all(first).await?) {
            loop {
                sink.take_records(part, from, page.0).await?;
                let Some(next) = page.1 else { break };
                (from, page) = (
                    next,
                    stores.trace_page(&coverage, part, trace_id, next).await?,
                );
            }
        }
        recent.gaps.merge(&coverage.gaps().get());
        recent.outage = coverage.take_outage();
        Ok((recent, Some(blocks)))
    }

    pub(crate) async fn scan_samplers(
        &self,
        caller: &Caller,
        trace_id: TraceId,
        sink: &mut dyn FragmentSink,
    ) -> Result<Gaps, TraceSourceError> {
        match self.queries.samplers() {
            Some(samplers) => samplers.find(caller, trace_id, sink).await,
            None => Ok(Gaps::default()),
        }
    }

    pub(crate) fn blocks(&self, caller: &Caller) -> Result<Countable, TraceSourceError> {
        let blocks = self.querier.countable(&caller.tenant);
        blocks.map_err(|error| block_error(&error))
    }

    /// Reads the blocks in this process.
    async fn of_own_querier(
        &self,
        caller: &Caller,
        lookup: &BlockLookup,
        sink: &mut dyn FragmentSink,
    ) -> Result<FromBlocks, TraceSourceError> {
        let timer = self.requests.as_ref();
        let timer = timer.map(|requests| requests.begin(QueryOperation::TraceById));
        let found = self.querier.scan_trace(caller, lookup, sink);
        let found = self.timeout.bound(found).await;
        if let Some(timer) = timer {
            timer.has_read(
                &caller.tenant,
                found.as_ref().map_or(0, |found| found.reads),
            );
            timer.end(http_status(&found));
        }
        found
    }
}

/// Keeps all pieces, for those who want a trace at once.
struct Collected {
    stored: Vec<Fragment>,
    unsampled: Vec<Fragment>,
    memory: Charge,
}

impl Collected {
    fn new() -> Self {
        Self {
            stored: Vec::new(),
            unsampled: Vec::new(),
            memory: charge(0, Kind::Lookup),
        }
    }
}

impl FragmentSink for Collected {
    fn take(
        &mut self,
        origin: Origin,
        fragments: Vec<Fragment>,
    ) -> LocalBoxFuture<'_, Result<(), TraceSourceError>> {
        let bytes = fragments.iter().map(fragment_bytes).sum();
        let charged = self.memory.try_grow(bytes).map_err(no_memory_for_trace);
        match origin {
            Origin::Stored => self.stored.extend(fragments),
            Origin::Unsampled => self.unsampled.extend(fragments),
        }
        std::future::ready(charged).boxed_local()
    }
}

/// Passes on the pieces of a trace while no redaction hides it.
struct Unredacted<'a> {
    redactions: &'a Redactions,
    tenant: &'a str,
    trace: TraceId,
    sink: &'a mut dyn FragmentSink,
}

impl FragmentSink for Unredacted<'_> {
    fn take(
        &mut self,
        origin: Origin,
        fragments: Vec<Fragment>,
    ) -> LocalBoxFuture<'_, Result<(), TraceSourceError>> {
        async move {
            match is_hidden(self.redactions, self.tenant, self.trace)? {
                true => Ok(()),
                false => self.sink.take(origin, fragments).await,
            }
        }
        .boxed_local()
    }
}

/// What some batches have of a trace.
pub(crate) fn fragments(batches: Vec<SpanBatch>, trace: TraceId) -> Vec<Fragment> {
    let own = |batch: SpanBatch| {
        let rows = batch.view().find_trace(trace)?;
        Some(Fragment { batch, rows })
    };
    batches.into_iter().filter_map(own).collect()
}

impl TraceSource for Traces {
    fn find_recent<'a>(
        &'a self,
        caller: &'a Caller,
        trace_id: TraceId,
    ) -> LocalBoxFuture<'a, Result<Recent, TraceSourceError>> {
        async move {
            let mut all = Collected::new();
            let recent = self.scan_recent(caller, trace_id, &mut all).await?;
            Ok(Recent {
                fragments: all.stored,
                unsampled: all.unsampled,
                ..recent
            })
        }
        .boxed_local()
    }

    fn find_in_blocks<'a>(
        &'a self,
        caller: &'a Caller,
        lookup: &'a BlockLookup,
    ) -> LocalBoxFuture<'a, Result<FromBlocks, TraceSourceError>> {
        async move {
            let mut all = Collected::new();
            let found = self.scan_blocks(caller, lookup, &mut all).await?;
            Ok(FromBlocks {
                fragments: all.stored,
                ..found
            })
        }
        .boxed_local()
    }

    fn scan_recent<'a>(
        &'a self,
        caller: &'a Caller,
        trace_id: TraceId,
        sink: &'a mut dyn FragmentSink,
    ) -> LocalBoxFuture<'a, Result<Recent, TraceSourceError>> {
        async move {
            let mut lists = 1;
            loop {
                match self.walk_recent(caller, trace_id, sink).await {
                    Err(TraceSourceError::Outdated(_)) if lists < MAX_ATTEMPTS => lists += 1,
                    found => return Ok(found?.0),
                }
            }
        }
        .boxed_local()
    }

    fn scan_blocks<'a>(
        &'a self,
        caller: &'a Caller,
        lookup: &'a BlockLookup,
        sink: &'a mut dyn FragmentSink,
    ) -> LocalBoxFuture<'a, Result<FromBlocks, TraceSourceError>> {
        async move {
            if let Some(gaps) = without_bucket(&self.redactions) {
                hidden(&self.redactions, &caller.tenant)?;
                return Ok(FromBlocks {
                    gaps,
                    ..FromBlocks::default()
                });
            }
            let mut sink = Unredacted {
                redactions: &self.redactions,
                tenant: &caller.tenant,
                trace: lookup.trace_id,
                sink,
            };
            let found = match &self.queries.workers().blocks {
                BlockReaders::Queriers(queriers) => {
                    let request = PeerRequest::new(&Request::Find {
                        caller: caller.clone(),
                        lookup: lookup.clone(),
                    })?;
                    let asked = AskedQueriers::default();
                    let answer = queriers.ask(&request, self.timeout, &asked);
                    let answer = self.timeout.bound(answer).await;
                    match asked.named_in(answer) {
                        Ok((answer, gaps)) => {
                            let found = wire::decode_gathered(&answer)?;
                            sink.take(Origin::Stored, fragments(found.batches, lookup.trace_id))
                                .await?;
                            FromBlocks {
                                fragments: Vec::new(),
                                reads: found.reads,
                                read_bytes: found.read_bytes,
                                gaps,
                            }
                        }
                        // The query frontend reads the bucket too, and needs no message for it.
                        Err(TraceSourceError::TooLarge(_)) => {
                            self.of_own_querier(caller, lookup, &mut sink).await?
                        }
                        Err(error) => return Err(error),
                    }
                }
                _ => self.of_own_querier(caller, lookup, &mut sink).await?,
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
        self.queries.truncated().contains(&caller.tenant, trace_id)
    }
}

/// The gap of a query that reads only live data, because the redactions are stale. None: it reads blocks too.
pub(crate) fn without_bucket(redactions: &Redactions) -> Option<Gaps> {
    let (age, mut gaps) = (redactions.stale_age()?, Gaps::default());
    let cause = format!(
        "the object store is unavailable; the pending redactions were last loaded {} s ago, so traces that were redacted since may be shown",
        age.as_secs()
    );
    gaps.add(Gap::AllBlocks, &cause);
    Some(gaps)
}

/// What must not be shown of a tenant. A query that begins with this must then ask [`without_bucket`].
pub(crate) fn hidden(
    redactions: &Redactions,
    tenant: &str,
) -> Result<Option<Arc<RunningRedaction>>, TraceSourceError> {
    let found = redactions.for_queries(tenant);
    found.map_err(|error| TraceSourceError::Unavailable(error.to_string()))
}

pub(crate) fn is_hidden(
    redactions: &Redactions,
    tenant: &str,
    trace: TraceId,
) -> Result<bool, TraceSourceError> {
    let hidden = hidden(redactions, tenant)?;
    Ok(hidden.is_some_and(|hidden| hidden.traces.contains(&trace)))
}
