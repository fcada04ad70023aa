//! What other processes ask this one for a query: jobs on blocks, and on the live data that it has.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use vivace_admission::{DataSource, Origin as JobOrigin, Ticket};
use vivace_messages::peer_error::peer_status;
use vivace_messages::{
    FragmentSink, LiveRun, LiveStoreError, METRICS_ROUTE, Message, Origin, SEARCH_ROUTE,
    Shortfalls, TraceSourceError, ask_error, block_error, http_status, lagged_requests,
    lookup_error, offload_if_large, reserve_for_encoding,
};
use vivace_model::{SpanBatch, SpanBatchBuilder, TraceId};
use vivace_protocol::internal::limits::{LISTED_PAGE_TRACES, MESSAGE_BYTES};
use vivace_protocol::internal::{
    BlockLookup, Caller, Gap, Gaps, Gathered, LiveData, LiveTraces, PROTOCOL_LEVEL, QueryJob,
    Question, Request, wire,
};
use vivace_protocol::trace::Fragment;
use vivace_querier::{
    Error, FoundMemory, JobAnswer, Querier, QueryOperation, RequestMetrics, RequestTimer,
    data_source, runs,
};
use vivace_redaction::Redactions;
use vivace_shards::grpc::{Code, Status};
use vivace_shards::mailbox::Reply;
use vivace_shards::peer::Peers;

use crate::LiveTrace;

/// Serves query frontends, in queriers and in live stores. Until it is connected, requests fail with `Unavailable`.
#[derive(Clone, Default)]
pub struct QueryService(Rc<RefCell<Option<Rc<Inner>>>>);

/// Makes the message that has a shard run a job.
type JobMessage<'m> = dyn Fn(Arc<QueryJob>, Reply<Result<JobAnswer, Error>>) -> Message + 'm;

struct Inner {
    shards: Peers<Message>,
    querier: Querier,
    /// Version and revision of the program. Query frontends cache only the results of their own.
    build: Arc<str>,
    shortfalls: Arc<Shortfalls>,
    redactions: Arc<Redactions>,
}

impl QueryService {
    pub fn connect(
        &self,
        shards: Peers<Message>,
        querier: Querier,
        shortfalls: Arc<Shortfalls>,
        redactions: Arc<Redactions>,
        build: &str,
    ) {
        *self.0.borrow_mut() = Some(Rc::new(Inner {
            shards,
            querier,
            build: build.into(),
            shortfalls,
            redactions,
        }));
    }

    /// Answers one message of another process.
    pub fn answer(
        &self,
        message: Bytes,
        metrics: Rc<RequestMetrics>,
    ) -> LocalBoxFuture<'static, Result<Bytes, Status>> {
        let inner = self.0.borrow().clone();
        async move {
            let Some(inner) = inner else {
                return Err(Status::new(Code::Unavailable, "this process is starting"));
            };
            let request = wire::decode_request(&message).map_err(|error| {
                let code = match error {
                    wire::WireError::UnknownVersion { .. } => Code::Unimplemented,
                    _ => Code::InvalidArgument,
                };
                Status::new(code, error.to_string())
            })?;
            let request = match request {
                Request::KeepHidden { tenant, traces } => {
                    let kept = inner.redactions.keep_received(tenant, traces).await;
                    let kept = kept.map_err(|error| TraceSourceError::Busy(error.to_string()));
                    return kept
                        .and_then(|()| level())
                        .map_err(|error| peer_status(&error));
                }
                Request::WithHidden { digest, request } => inner
                    .with_hidden(*request, digest)
                    .ok_or_else(|| Status::new(Code::NotFound, "unknown set of hidden traces"))?,
                request => request,
            };
            let timer = match &request {
                Request::Health if !inner.shortfalls.is_healthy() => {
                    let error = TraceSourceError::Unavailable("this is no healthy replica".into());
                    return Err(peer_status(&error));
                }
                // These are no queries, and are not counted.
                Request::Level | Request::Health => {
                    return level().map_err(|error| peer_status(&error));
                }
                Request::Run { job, .. } => metrics.begin(QueryOperation::of(job)),
                Request::Find { .. } => metrics.begin(QueryOperation::TraceById),
                Request::RunLive { job, .. } | Request::RunLiveTraces { job, .. } => {
                    metrics.begin_live(QueryOperation::of(job))
                }
                Request::FindLive { .. } | Request::FindLivePage { .. } => {
                    metrics.begin_live(QueryOperation::TraceById)
                }
                _ => metrics.begin_live(QueryOperation::Search),
            };
            let answer = inner.marked_answer(request, &timer).await;
            timer.end(http_status(&answer));
            answer.map_err(|error| peer_status(&error))
        }
        .boxed_local()
    }
}

fn level() -> Result<Bytes, TraceSourceError> {
    Ok(wire::encode_level(PROTOCOL_LEVEL)?)
}

impl Inner {
    /// Adds the hidden traces with this digest to a request's job. Returns None if this process lacks them.
    fn with_hidden(&self, mut request: Request, digest: u128) -> Option<Request> {
        let job = Arc::make_mut(request.job_mut()?);
        job.excluded.hidden = self
            .redactions
            .set_with_digest(&job.caller.tenant, digest)?;
        Some(request)
    }

    /// An answer that says so if the live store has left out spans of it, or has lagged behind any request meanwhile.
    async fn marked_answer(
        &self,
        request: Request,
        timer: &RequestTimer<'_>,
    ) -> Result<Bytes, TraceSourceError> {
        let (caller, live, trace) = match &request {
            Request::Level
            | Request::Health
            | Request::WithHidden { .. }
            | Request::KeepHidden { .. }
            | Request::Run { .. }
            | Request::Find { .. } => {
                return self.answer(request, timer).await;
            }
            Request::RunLive { job, live } | Request::RunLiveTraces { job, live, .. } => {
                (&job.caller, live, None)
            }
            Request::FindLive {
                caller,
                live,
                trace,
            }
            | Request::FindLivePage {
                caller,
                live,
                trace,
                ..
            } => (caller, live, Some(*trace)),
            Request::ListLive { caller, live }
            | Request::ListLivePage { caller, live, .. }
            | Request::GatherLive { caller, live, .. }
            | Request::GatherLivePage { caller, live, .. } => (caller, live, None),
        };
        let (tenant, ranges) = (Arc::clone(&caller.tenant), live.ranges.clone());
        let lags = self.shortfalls.lags();
        let answer = self.answer(request, timer).await?;
        let mut gaps = Gaps::default();
        for range in ranges {
            let gap = Gap::Partition(range.partition);
            if self.shortfalls.lags() != lags {
                gaps.add(gap, "its live store lags behind Kafka");
            } else if self.shortfalls.is_limited(&tenant, trace, range.from) {
                gaps.add(gap, Gaps::LIMITED);
            }
        }
        Ok(wire::with_gaps(answer, &gaps)?)
    }

    async fn answer(
        &self,
        request: Request,
        timer: &RequestTimer<'_>,
    ) -> Result<Bytes, TraceSourceError> {
        Ok(match request {
            Request::Level | Request::Health => level()?,
            Request::WithHidden { .. } | Request::KeepHidden { .. } => {
                return Err(TraceSourceError::Failed(
                    "internal error: nested request".into(),
                ));
            }
            Request::Run { job, source } => {
                let message = |job, reply| Message::Query {
                    job,
                    source: source.clone(),
                    reply,
                };
                self.run(job, data_source(&source), &message, timer).await?
            }
            Request::RunLive { job, live } => self.run_live(job, live, None, timer).await?,
            Request::RunLiveTraces { job, live, traces } => {
                self.run_live(job, live, Some(traces), timer).await?
            }
            Request::Find { caller, lookup } => {
                let (found, gaps) = self.find(&caller, &lookup).await?;
                timer.has_read(&caller.tenant, found.reads);
                wire::with_gaps(wire::encode_gathered(&found)?, &gaps)?
            }
            Request::FindLivePage {
                caller,
                live,
                trace,
                from,
            } => {
                let (batches, next) = self.find_live_page(&caller, live, trace, from).await?;
                wire::encode_page(&batches, next)?
            }
            Request::ListLivePage { caller, live, from } => {
                let (ids, _memory) = self.list(&caller, live, from, LISTED_PAGE_TRACES).await?;
                wire::encode_ids(&ids)?
            }
            Request::GatherLivePage {
                caller,
                live,
                traces,
                max_bytes,
            } => {
                let most = max_bytes.min(MESSAGE_BYTES as u64) as usize;
                let (batches, count, _memory) = self.gather(&caller, live, &traces, most).await?;
                wire::encode_page(&batches, (count < traces.len()).then_some(count as u64))?
            }
            // The others come from query frontends of 0.2, which ask for less after a message that is too large.
            Request::FindLive {
                caller,
                live,
                trace,
            } => wire::encode_gathered(&self.find_live(&caller, live, trace).await?)?,
            Request::ListLive { caller, live } => {
                let (ids, _memory) = self
                    .list(&caller, live, TraceId([0; 16]), MESSAGE_BYTES / 32 + 1)
                    .await?;
                wire::encode_ids(&Vec::from_iter(ids.iter().flat_map(|id| [*id; 2])))?
            }
            Request::GatherLive {
                caller,
                live,
                traces,
            } => {
                let (batches, count, _memory) =
                    self.gather(&caller, live, &traces, MESSAGE_BYTES).await?;
                if count < traces.len() {
                    return Err(wire::WireError::TooLarge {
                        bytes: MESSAGE_BYTES + 1,
                    }
                    .into());
                }
                wire::encode_gathered(&Gathered {
                    batches,
                    ..Gathered::default()
                })?
            }
        })
    }

    async fn run_live(
        &self,
        job: Arc<QueryJob>,
        live: LiveData,
        traces: Option<LiveTraces>,
        timer: &RequestTimer<'_>,
    ) -> Result<Bytes, TraceSourceError> {
        let route = match job.question {
            Question::Metrics(_) | Question::Causes(_) => METRICS_ROUTE,
            Question::Search(_) | Question::Tags(_) => SEARCH_ROUTE,
        };
        let runs: Arc<[LiveRun]> = self.live(&job.caller, live, route).await?.into();
        let message = |job, reply| Message::QueryLive {
            job,
            runs: Arc::clone(&runs),
            traces: traces.clone(),
            reply,
        };
        self.run(job, DataSource::LiveData, &message, timer).await
    }

    async fn list(
        &self,
        caller: &Caller,
        live: LiveData,
        from: TraceId,
        most: usize,
    ) -> Result<(Vec<TraceId>, FoundMemory), TraceSourceError> {
        caller.whole_tenant()?;
        let live = self.live(caller, live, SEARCH_ROUTE).await?;
        runs::trace_ids(&live, from, most)
            .await
            .map_err(|error| block_error(&error))
    }

    /// The spans of the first of some traces and no others, and the number of those traces.
    async fn gather(
        &self,
        caller: &Caller,
        live: LiveData,
        traces: &[TraceId],
        most_bytes: usize,
    ) -> Result<(Vec<SpanBatch>, usize, FoundMemory), TraceSourceError> {
        caller.whole_tenant()?;
        let live = self.live(caller, live, SEARCH_ROUTE).await?;
        let page = runs::gather_page(&live, traces, most_bytes).await;
        let (gathered, count) = page.map_err(|error| block_error(&error))?;
        let (mut batches, mut memory) = (Vec::new(), FoundMemory::default());
        for batch in gathered {
            if let Some(own) = only(&batch, &traces[..count])? {
                // It takes memory in the answer, and more if it is a copy.
                let times = 1 + usize::from(own.span_count() < batch.span_count());
                let charged = memory.grows(times * own.as_bytes().len());
                charged.map_err(|error| block_error(&error))?;
                batches.push(own);
            }
            vivace_shards::breathe().await;
        }
        Ok((batches, count, memory))
    }

    /// Runs a job when its turn has come. It ends when whoever asked does not wait any more.
    async fn run(
        &self,
        job: Arc<QueryJob>,
        data: DataSource,
        message: &JobMessage<'_>,
        timer: &RequestTimer<'_>,
    ) -> Result<Bytes, TraceSourceError> {
        let (scheduler, tenant) = (self.querier.scheduler(), &job.caller.tenant);
        let run = async |ticket: &Ticket| {
            let ask = |shard| {
                self.shards
                    .ask(shard, |reply| message(Arc::clone(&job), reply))
            };
            let answer = scheduler
                .on_least_loaded_shard(self.shards.count(), ask)
                .await;
            let answer = answer
                .map_err(ask_error)?
                .map_err(|error| block_error(&error))?;
            ticket.add_cpu_time(answer.partial.cost.cpu_time);
            timer.has_read(tenant, answer.partial.cost.reads);
            let (build, bytes) = (Arc::clone(&self.build), answer.partial.memory_bytes());
            let _copies = reserve_for_encoding(&answer.partial)?;
            let encode = move || {
                let JobAnswer {
                    partial,
                    memory: _memory,
                } = answer;
                wire::encode_partial_of_build(&partial, &build)
            };
            Ok(offload_if_large(bytes, encode).await??)
        };
        scheduler
            .run_job(
                JobOrigin::Peer,
                data,
                tenant,
                run,
                TraceSourceError::is_busy,
            )
            .await
    }

    async fn find(
        &self,
        caller: &Caller,
        lookup: &BlockLookup,
    ) -> Result<(Gathered, Gaps), TraceSourceError> {
        let mut spans = OneMessage::of(lookup.trace_id);
        let found = self.querier.scan_trace(caller, lookup, &mut spans).await?;
        let gathered = Gathered {
            batches: spans.batches,
            reads: found.reads,
            read_bytes: found.read_bytes,
        };
        Ok((gathered, found.gaps))
    }

    /// What the shards of this process have of a trace, wherever they are with their partitions.
    async fn find_live(
        &self,
        caller: &Caller,
        live: LiveData,
        trace_id: TraceId,
    ) -> Result<Gathered, TraceSourceError> {
        let mut spans = OneMessage::of(trace_id);
        let trace = self.live_trace(caller, live, trace_id);
        trace.scan(&mut spans).await?;
        Ok(Gathered {
            batches: spans.batches,
            ..Gathered::default()
        })
    }

    /// A page of what a partition has of a trace, and the offset of the next.
    async fn find_live_page(
        &self,
        caller: &Caller,
        live: LiveData,
        trace_id: TraceId,
        from: u64,
    ) -> Result<(Vec<SpanBatch>, Option<u64>), TraceSourceError> {
        let Some(partition) = live.ranges.first().map(|range| range.partition) else {
            return Ok((Vec::new(), None));
        };
        let trace = self.live_trace(caller, live, trace_id);
        let pages = trace
            .pages((partition, from)..=(partition, u64::MAX))
            .await?;
        let next = pages.iter().filter_map(|page| page.next).min();
        let mut spans = OneMessage::of(trace_id);
        for page in pages {
            spans.take(Origin::Stored, page.fragments).await?;
        }
        Ok((spans.batches, next.map(|(_, offset)| offset)))
    }

    fn live_trace<'a>(
        &'a self,
        caller: &'a Caller,
        live: LiveData,
        trace_id: TraceId,
    ) -> LiveTrace<'a> {
        LiveTrace {
            shards: &self.shards,
            caller,
            trace_id,
            known: Some(Arc::new(live)),
        }
    }

    /// The records of live data, whichever shards have them. `route`: what Tempo calls the question.
    async fn live(
        &self,
        caller: &Caller,
        live: LiveData,
        route: &str,
    ) -> Result<Vec<LiveRun>, TraceSourceError> {
        let live = Arc::new(live);
        let asked = (0..self.shards.count()).map(|shard| {
            let taken = self.shards.ask(shard, |reply| Message::LiveData {
                tenant: Arc::clone(&caller.tenant),
                live: Arc::clone(&live),
                reply,
            });
            async move {
                let taken = taken.await.map_err(ask_error)?;
                if let Err(LiveStoreError::Behind { .. }) = taken {
                    lagged_requests().with_label_values(&[route]).inc();
                }
                taken.map_err(|error| lookup_error(&error))
            }
        });
        let snapshots = try_join_all(asked).await?;
        Ok(snapshots.into_iter().flat_map(|one| one.runs).collect())
    }
}

/// The spans of a trace, without those that lie beside them. It ends a lookup that has found more than a message takes.
struct OneMessage {
    trace: TraceId,
    batches: Vec<SpanBatch>,
    bytes: usize,
}

impl OneMessage {
    fn of(trace: TraceId) -> Self {
        Self {
            trace,
            batches: Vec::new(),
            bytes: 0,
        }
    }
}

impl FragmentSink for OneMessage {
    fn take(
        &mut self,
        _: Origin,
        fragments: Vec<Fragment>,
    ) -> LocalBoxFuture<'_, Result<(), TraceSourceError>> {
        async move {
            for fragment in fragments {
                if let Some(batch) = only(&fragment.batch, &[self.trace])? {
                    self.bytes += batch.as_bytes().len();
                    self.batches.push(batch);
                }
                if self.bytes > MESSAGE_BYTES {
                    return Err(wire::WireError::TooLarge { bytes: self.bytes }.into());
                }
                vivace_shards::breathe().await;
            }
            Ok(())
        }
        .boxed_local()
    }
}

/// The spans that a batch has of some traces, these ascending. None: it has none.
fn only(batch: &SpanBatch, traces: &[TraceId]) -> Result<Option<SpanBatch>, TraceSourceError> {
    let view = batch.view();
    let rows = view.trace_runs();
    let rows = rows.filter(|(id, _)| traces.binary_search(id).is_ok());
    let rows: Vec<_> = rows.map(|(_, rows)| rows).collect();
    if rows.len() == view.trace_count() {
        return Ok(Some(batch.clone()));
    }
    let mut builder = SpanBatchBuilder::new();
    let appended = builder.append_row_ranges(&view, rows);
    appended.map_err(|full| TraceSourceError::Failed(full.to_string()))?;
    Ok(builder.finish())
}
