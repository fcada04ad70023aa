//! What other processes ask this one for a query: jobs on blocks, and on the live data that it has.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use vivace_messages::{
    LiveStoreError, METRICS_ROUTE, Message, SEARCH_ROUTE, Shortfalls, Snapshot, TraceSourceError,
    ask_error, block_error, http_status, lagged_requests, lookup_error, peer_status,
};
use vivace_model::{SpanBatch, SpanBatchBuilder, TraceId};
use vivace_protocol::internal::{
    BlockLookup, Caller, Gap, Gaps, Gathered, LiveData, QueryJob, Question, Request, Source, wire,
};
use vivace_protocol::trace::Fragment;
use vivace_querier::{Querier, QueryOperation, RequestMetrics, RequestTimer};
use vivace_shards::grpc::{Code, Status};
use vivace_shards::memory::Charge;
use vivace_shards::peer::Peers;

/// Serves query frontends, in queriers and in live stores. Until it is connected, requests fail with `Unavailable`.
#[derive(Clone, Default)]
pub struct QueryService(Rc<RefCell<Option<Rc<Inner>>>>);

struct Inner {
    shards: Peers<Message>,
    querier: Querier,
    /// Jobs go to the shards in turn.
    next_shard: Cell<usize>,
    shortfalls: Arc<Shortfalls>,
}

/// Live data of this process, and the memory of what was read back for it.
struct Held {
    batches: Vec<SpanBatch>,
    _charges: Vec<Charge>,
}

impl QueryService {
    pub fn connect(&self, shards: Peers<Message>, querier: Querier, shortfalls: Arc<Shortfalls>) {
        *self.0.borrow_mut() = Some(Rc::new(Inner {
            shards,
            querier,
            next_shard: Cell::new(vivace_shards::shard_id()),
            shortfalls,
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
            let invalid = |error: wire::WireError| {
                let code = match error {
                    wire::WireError::UnknownVersion { .. } => Code::Unimplemented,
                    _ => Code::InvalidArgument,
                };
                Status::new(code, error.to_string())
            };
            let request = wire::decode_request(&message).map_err(invalid)?;
            let timer = match &request {
                Request::Run { job, .. } => metrics.begin(QueryOperation::of(job)),
                Request::Find { .. } => metrics.begin(QueryOperation::TraceById),
                Request::RunLive { job, .. } => metrics.begin_live(QueryOperation::of(job)),
                Request::FindLive { .. } => metrics.begin_live(QueryOperation::TraceById),
                Request::ListLive { .. } | Request::GatherLive { .. } => {
                    metrics.begin_live(QueryOperation::Search)
                }
            };
            let answer = inner.marked_answer(request, &timer).await;
            timer.end(http_status(&answer));
            let answer = answer.map_err(|error| peer_status(&error))?;
            answer.map_err(|error| Status::new(Code::ResourceExhausted, error.to_string()))
        }
        .boxed_local()
    }
}

impl Inner {
    /// An answer that says so if the live store has left out spans of it, or has lagged behind any request meanwhile.
    async fn marked_answer(
        &self,
        request: Request,
        timer: &RequestTimer<'_>,
    ) -> Result<Result<Bytes, wire::WireError>, TraceSourceError> {
        let (caller, live, trace) = match &request {
            Request::Run { .. } | Request::Find { .. } => return self.answer(request, timer).await,
            Request::RunLive { job, live } => (&job.caller, live, None),
            Request::FindLive {
                caller,
                live,
                trace,
            } => (caller, live, Some(*trace)),
            Request::ListLive { caller, live } | Request::GatherLive { caller, live, .. } => {
                (caller, live, None)
            }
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
        Ok(answer.and_then(|answer| wire::with_gaps(answer, &gaps)))
    }

    async fn answer(
        &self,
        request: Request,
        timer: &RequestTimer<'_>,
    ) -> Result<Result<Bytes, wire::WireError>, TraceSourceError> {
        match request {
            Request::Run { job, source } => self.run(job, source, timer).await,
            Request::RunLive { job, live } => {
                let route = match job.question {
                    Question::Metrics(_) | Question::Causes(_) => METRICS_ROUTE,
                    Question::Search(_) | Question::Tags(_) => SEARCH_ROUTE,
                };
                let held = self.live(&job.caller, live, route).await?;
                self.run(job, Source::Live(held.batches), timer).await
            }
            Request::Find { caller, lookup } => {
                let (found, gaps) = self.find(&caller, &lookup).await?;
                timer.has_read(&caller.tenant, found.reads);
                Ok(wire::encode_gathered(&found).and_then(|found| wire::with_gaps(found, &gaps)))
            }
            Request::FindLive {
                caller,
                live,
                trace,
            } => {
                let found = self.find_live(&caller, live, trace).await?;
                Ok(wire::encode_gathered(&found))
            }
            Request::ListLive { caller, live } => {
                caller.whole_tenant()?;
                let held = self.live(&caller, live, SEARCH_ROUTE).await?;
                Ok(wire::encode_ids(&ids_of(&held.batches).await))
            }
            Request::GatherLive {
                caller,
                live,
                traces,
            } => {
                caller.whole_tenant()?;
                let held = self.live(&caller, live, SEARCH_ROUTE).await?;
                let mut batches = Vec::new();
                for batch in &held.batches {
                    batches.extend(only(batch, &traces)?);
                    vivace_shards::breathe().await;
                }
                Ok(wire::encode_gathered(&Gathered {
                    batches,
                    ..Gathered::default()
                }))
            }
        }
    }

    /// Runs a job on the next shard. It ends when whoever asked does not wait any more.
    async fn run(
        &self,
        job: Arc<QueryJob>,
        source: Source,
        timer: &RequestTimer<'_>,
    ) -> Result<Result<Bytes, wire::WireError>, TraceSourceError> {
        let shard = self.next_shard.get() % self.shards.count();
        self.next_shard.set(shard + 1);
        let tenant = Arc::clone(&job.caller.tenant);
        let answer = self
            .shards
            .ask(shard, |reply| Message::Query { job, source, reply });
        let answer = answer.await.map_err(ask_error)?;
        let answer = answer.map_err(|error| block_error(&error))?;
        timer.has_read(&tenant, answer.partial.cost.reads);
        Ok(wire::encode_partial(&answer.partial))
    }

    async fn find(
        &self,
        caller: &Caller,
        lookup: &BlockLookup,
    ) -> Result<(Gathered, Gaps), TraceSourceError> {
        let found = self.querier.find_trace(caller, lookup).await;
        let found = found.map_err(|error| block_error(&error))?;
        let gathered = Gathered {
            batches: spans_of(found.fragments, lookup.trace_id).await?,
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
        let live = Arc::new(live);
        let asked = (0..self.shards.count()).map(|shard| {
            let found = self.shards.ask(shard, |reply| Message::FindTrace {
                caller: caller.clone(),
                trace_id,
                known: Some(Arc::clone(&live)),
                reply,
            });
            async move {
                let found = found.await.map_err(ask_error)?;
                found.map_err(|error| lookup_error(&error))
            }
        });
        let found = try_join_all(asked).await?.concat();
        Ok(Gathered {
            batches: spans_of(found, trace_id).await?,
            ..Gathered::default()
        })
    }

    /// The records of live data, whichever shards have them. `route`: what Tempo calls the question.
    async fn live(
        &self,
        caller: &Caller,
        live: LiveData,
        route: &str,
    ) -> Result<Held, TraceSourceError> {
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
        let mut held = Held {
            batches: Vec::new(),
            _charges: Vec::new(),
        };
        let mut there = BTreeMap::new();
        for Snapshot { batches, charges } in try_join_all(asked).await? {
            for one in batches {
                there.insert((one.partition, one.offset), one.batch);
            }
            held._charges.extend(charges);
        }
        held.batches = there.into_values().collect();
        Ok(held)
    }
}

/// The spans of a trace, without those that lie beside them.
async fn spans_of(
    found: Vec<Fragment>,
    trace: TraceId,
) -> Result<Vec<SpanBatch>, TraceSourceError> {
    let mut batches = Vec::new();
    for fragment in found {
        batches.extend(only(&fragment.batch, &[trace])?);
        vivace_shards::breathe().await;
    }
    Ok(batches)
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
    appended.map_err(|full| TraceSourceError::Busy(full.to_string()))?;
    Ok(builder.finish())
}

/// The traces of some batches, ascending, each as often as there are batches with it.
async fn ids_of(batches: &[SpanBatch]) -> Vec<TraceId> {
    let mut ids = Vec::new();
    for batch in batches {
        ids.extend(batch.view().trace_runs().map(|(id, _)| id));
        vivace_shards::breathe().await;
    }
    ids.sort_unstable();
    ids
}
