//! The owner of partitions: admits batches, writes them to the log, indexes what is durable, finds traces.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use vivace_block::Commits;
use vivace_block_builder::BlockBuilder;
use vivace_follower::{Follower, Verification};
use vivace_ingest_log::{Error as LogError, Tail};
use vivace_live_store::{Admission, DiscardReason, Error as LiveError, Snapshot, Store};
use vivace_messages::Message;
use vivace_messages::{LiveRun, PushError, Pushed};
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::limits::TRACE_PAGE_BYTES;
use vivace_protocol::internal::{LiveData, TracePage};
use vivace_protocol::record::{self, Header};
use vivace_querier::Querier;
use vivace_querier::dedup::Stored;
use vivace_querier::runs::summarize;
use vivace_querier::{run_job, run_live_job};
use vivace_shards::mailbox::{Receiver, Reply};
use vivace_shards::time::{Instant, sleep, timeout};
use vivace_shards::{Class, spawn};
use vivace_truncation::TruncatedTraces;

use super::generations::Generations;
use super::lag::{Lag, PATIENCE};
use crate::LocalLog;

/// The partitions of one shard; cheap to clone.
#[derive(Clone)]
pub struct Owner {
    pub(super) log: LocalLog,
    pub(super) store: Store,
    querier: Querier,
    truncated: Arc<TruncatedTraces>,
    /// None: blocks are built from Kafka.
    blocks: Option<BlockBuilder>,
    /// What blocks have of the spans that come twice.
    stored: Rc<dyn Stored>,
    pub(super) under_way: Rc<UnderWay>,
    pub(super) lag: Rc<Lag>,
    /// None: the log is the process's own.
    generations: Option<Rc<Generations>>,
    /// In a replica the store has everything below this offset. The log's own end moves earlier, before a group of records is indexed.
    pub(super) indexed: Rc<Cell<u64>>,
    /// Whether Kafka has a replica's records under the same offsets. None: the log is the process's own.
    verification: Option<Verification>,
}

/// How often a live store looks whether it has what others know already.
const BEHIND_STEP: Duration = Duration::from_millis(2);

/// Batches that wait for the disk, by the address of their bytes: when a record has become durable, its batch and
/// tenant are here, and need not be decoded again.
#[derive(Default)]
pub struct UnderWay {
    batches: RefCell<HashMap<usize, (Rc<str>, SpanBatch)>>,
}

impl UnderWay {
    pub fn add(self: &Rc<Self>, tenant: Rc<str>, batch: &SpanBatch) -> Waiting {
        let key = address(batch.as_bytes());
        self.batches
            .borrow_mut()
            .insert(key, (tenant, batch.clone()));
        Waiting {
            list: Rc::clone(self),
            key,
        }
    }

    pub fn take(&self, bytes: &Bytes) -> Option<(Rc<str>, SpanBatch)> {
        self.batches.borrow_mut().remove(&address(bytes))
    }
}

/// Takes the batch off the list, however the append ends.
pub struct Waiting {
    list: Rc<UnderWay>,
    key: usize,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.list.batches.borrow_mut().remove(&self.key);
    }
}

fn address(bytes: &Bytes) -> usize {
    bytes.as_ptr() as usize
}

/// Hands durable records to the live store, and tells the block builder of them, before their appends resolve: read-your-writes.
struct Index {
    store: Store,
    blocks: Option<BlockBuilder>,
    under_way: Rc<UnderWay>,
}

impl Tail for Index {
    fn deliver(&self, partition: u32, offset: u64, parts: &[Bytes]) {
        let bytes = parts.iter().map(|part| part.len() as u64).sum();
        if let Some(blocks) = &self.blocks {
            blocks.observe(partition, offset, bytes);
        }
        if bytes == 0 {
            // All of its spans were beyond the limits of their tenant.
            return;
        }
        if let Some((tenant, batch)) = parts.last().and_then(|bytes| self.under_way.take(bytes)) {
            self.store.insert(partition, offset, &tenant, batch);
            return;
        }
        // The append's task is gone (the shard is stopping) but its record became durable.
        match record::decode(Bytes::from(parts.concat())) {
            Ok((header, batch)) => self.store.insert(partition, offset, &header.tenant, batch),
            Err(error) => {
                tracing::error!(
                    partition,
                    offset,
                    %error,
                    "the live store failed to decode an ingest log record that was just written; its spans are missing from queries of recent data"
                );
            }
        }
    }
}

impl Owner {
    /// Connects the log's tail to the store. The store has replayed the log already.
    pub fn new(
        log: LocalLog,
        store: Store,
        querier: Querier,
        truncated: Arc<TruncatedTraces>,
        stored: Rc<dyn Stored>,
        blocks: Option<&BlockBuilder>,
        lag: Lag,
    ) -> Result<Self, LogError> {
        let under_way = Rc::<UnderWay>::default();
        for partition in log.handle.owned() {
            let tail = Index {
                store: store.clone(),
                blocks: blocks.cloned(),
                under_way: Rc::clone(&under_way),
            };
            log.handle.set_tail(partition, Rc::new(tail))?;
        }
        Ok(Self {
            log,
            store,
            querier,
            truncated,
            blocks: blocks.cloned(),
            stored,
            under_way,
            lag: Rc::new(lag),
            generations: None,
            indexed: Rc::default(),
            verification: None,
        })
    }

    /// For a log that is a copy of a Kafka partition, and was replayed up to where its follower begins.
    pub fn of_replica(self, generations: Rc<Generations>, follower: &Follower) -> Self {
        self.indexed.set(follower.next_offset());
        Self {
            generations: Some(generations),
            verification: Some(follower.verification()),
            ..self
        }
    }

    /// Closes the log. Queries that are under way are refused.
    pub async fn close(&self) {
        if let Some(generations) = &self.generations {
            generations.close();
        }
        self.log.handle.close().await;
    }

    /// Everything of a tenant that is live on this shard and not committed, each span once.
    async fn live(self, tenant: Arc<str>, commits: Arc<Commits>) -> Result<Snapshot, LiveError> {
        let offsets =
            |partition: u32| commits.offsets.get(&partition).copied().unwrap_or(0)..u64::MAX;
        let snapshot = self
            .store
            .snapshot(&tenant, &offsets, &*self.stored, Rc::new(|| Ok(())));
        snapshot.await
    }

    /// Whether the offsets that another process names are those of this log, and it has all of their records. That can end while they are read.
    fn check_log(&self, live: &LiveData) -> Result<(), LiveError> {
        let generations = self.generations.as_ref();
        match generations.is_some_and(|generations| generations.accepts(live.log)) {
            true if self.log.is_damaged() => Err(LiveError::DamagedCopy),
            true => Ok(()),
            false => Err(LiveError::OtherLog),
        }
    }

    /// Waits until this shard has some records. `is_end`: a range that ends at 0 says that Kafka's log is empty, not that its end is unknown.
    async fn has(&self, live: &LiveData, is_end: bool) -> Result<(), LiveError> {
        let own = self.log.handle.owned();
        let mut asked = live.ranges.iter().map(|range| range.partition);
        if let Some(partition) = asked.find(|partition| !own.contains(partition)) {
            return Err(LiveError::NotOwned { partition });
        }
        self.check_log(live)?;
        for range in &live.ranges {
            // With records here, either they have only just come, or Kafka has lost them all.
            if range.to > 0 || is_end && self.indexed.get() > 0 {
                self.wait_for(live, range.partition, range.to).await?;
            }
        }
        Ok(())
    }

    /// The records that another process names, each span once.
    async fn named(self, tenant: Arc<str>, live: Arc<LiveData>) -> Result<Snapshot, LiveError> {
        self.has(&live, true).await?;
        let offsets = |partition: u32| {
            let named = live.ranges.iter().find(|one| one.partition == partition);
            named.map_or(u64::MAX..u64::MAX, |one| one.from..one.to)
        };
        let (owner, asked) = (self.clone(), Arc::clone(&live));
        let check = Rc::new(move || owner.check_log(&asked));
        let snapshot = self.store.snapshot(&tenant, &offsets, &*self.stored, check);
        let snapshot = snapshot.await;
        self.check_log(&live).and(snapshot)
    }

    /// Waits until everything below an offset is here, for a moment. What is still missing then makes the query fail, unless it is to be answered
    /// without. Records that Kafka may have replaced count as missing.
    async fn wait_for(
        &self,
        live: &LiveData,
        partition: u32,
        wanted: u64,
    ) -> Result<(), LiveError> {
        let since = Instant::now();
        loop {
            let end = self.indexed.get();
            if end >= wanted && self.is_current(since).await {
                return Ok(());
            }
            self.check_log(live)?;
            if since.elapsed() >= self.lag.patience() {
                if !self.lag.waited_in_vain() {
                    return Ok(());
                }
                if end >= wanted {
                    return Err(LiveError::Unverified { partition });
                }
                return Err(LiveError::Behind {
                    partition,
                    wanted,
                    end,
                });
            }
            sleep(BEHIND_STEP).await;
        }
    }

    /// Whether Kafka had the records that are here when a query arrived.
    async fn is_current(&self, arrived: Instant) -> bool {
        let Some(verification) = &self.verification else {
            return true;
        };
        let left = PATIENCE.saturating_sub(arrived.elapsed());
        matches!(
            timeout(left, verification.is_current(arrived)).await,
            Ok(true)
        )
    }

    /// Serves this shard's mailbox until the process stops.
    pub async fn serve(self, inbox: Receiver<Message>) {
        while let Some(message) = inbox.recv().await {
            self.handle(message);
        }
    }

    /// Starts the work that a message asks for.
    pub fn handle(&self, message: Message) {
        let owner = self.clone();
        match message {
            Message::Push {
                partition,
                tenant,
                batch,
                received_unix_nano,
                skip_metrics_generation,
                is_sampled,
                patience,
                reply,
            } => {
                let header = Header {
                    tenant: tenant.to_string(),
                    received_unix_nano,
                    skip_metrics_generation,
                    // This log is judged before it is written. Without the flag, earlier releases can read it.
                    is_sampled: false,
                };
                spawn(Class::Ingest, async move {
                    let outcome = owner
                        .push(partition, header, batch, is_sampled, patience)
                        .await;
                    // A client that has gone does not want to know.
                    let _ = reply.send(outcome);
                })
                .detach();
            }
            Message::Snapshot {
                tenant,
                commits,
                reply,
            } => {
                let mut reply = reply;
                spawn(Class::Query, async move {
                    if let Some(taken) = reply.work(owner.live(tenant, commits)).await {
                        let _ = reply.send(taken);
                    }
                })
                .detach();
            }
            Message::LiveData {
                tenant,
                live,
                mut reply,
            } => {
                spawn(Class::Query, async move {
                    if let Some(taken) = reply.work(owner.named(tenant, live)).await {
                        let _ = reply.send(taken);
                    }
                })
                .detach();
            }
            Message::Cut { reply } => {
                let _ = reply.send(self.blocks.iter().flat_map(BlockBuilder::cut_all).collect());
            }
            Message::Erase { begin, reply } => {
                if begin {
                    self.log.handle.erase();
                }
                let _ = reply.send(self.log.handle.is_erased());
            }
            Message::Summarize { run, reply } => start_summary(run, reply),
            Message::Query { job, source, reply } => {
                run_job(owner.querier, job, source, reply);
            }
            Message::QueryLive {
                job,
                runs,
                traces,
                reply,
            } => {
                run_live_job(owner.querier, job, (runs, traces), reply);
            }
            Message::FindTrace {
                caller,
                trace_id,
                known,
                records,
                mut reply,
            } => {
                let find = async move {
                    // Whoever asks for a restricted reader has to mask what it gets, and asks without the policy.
                    let Ok(tenant) = caller.whole_tenant() else {
                        return Ok(TracePage::default());
                    };
                    // Older records may have traces that were redacted.
                    let floor = known.as_ref().and_then(|known| known.ranges.first());
                    let floor = floor.map_or((0, 0), |range| (range.partition, range.from));
                    let records = floor.max(*records.start())..=*records.end();
                    // It does nothing until it is awaited.
                    let page = owner
                        .store
                        .find_page(tenant, trace_id, records, TRACE_PAGE_BYTES);
                    let Some(known) = known else {
                        return page.await;
                    };
                    owner.has(&known, false).await?;
                    let found = page.await;
                    owner.check_log(&known).and(found)
                };
                spawn(Class::Query, async move {
                    if let Some(found) = reply.work(find).await {
                        let _ = reply.send(found);
                    }
                })
                .detach();
            }
        }
    }

    async fn push(
        &self,
        partition: u32,
        header: Header,
        batch: SpanBatch,
        is_sampled: bool,
        patience: Duration,
    ) -> Result<Pushed, PushError> {
        let admission = match is_sampled {
            true => self.store.admit_sampled(&header.tenant, &batch, None),
            false => self.store.admit(&header.tenant, &batch, Instant::now()),
        };
        let admission = admission.map_err(|error| match error.is_retryable() {
            true => PushError::Busy(error.to_string()),
            false => PushError::Other(error.to_string()),
        })?;
        let mut rejected_traces = Vec::new();
        let (batch, discarded, ticket) = match admission {
            Admission::Accept(ticket) => (Some(batch), Vec::new(), ticket),
            Admission::Filtered {
                batch: kept,
                discarded,
                truncated,
                ticket,
            } => {
                if (discarded.iter()).any(|one| one.reason == DiscardReason::LiveTracesExceeded) {
                    rejected_traces = missing_traces(&batch, kept.as_ref());
                }
                drop(batch);
                let (tenant, received) = (&header.tenant, header.received_unix_nano);
                let marked = self.truncated.add_durably(tenant, &truncated, received);
                marked.await.map_err(PushError::Unavailable)?;
                (kept, discarded, ticket)
            }
        };
        let discarded = discarded
            .into_iter()
            .map(|one| (one.reason.as_str(), one.spans))
            .collect();
        let Some(batch) = batch else {
            return Ok(Pushed {
                record_bytes: 0,
                discarded,
                rejected_traces,
            });
        };
        let record = record::encode(&header, &batch);
        let record_bytes = record.iter().map(|part| part.len() as u64).sum();
        let waiting = self.under_way.add(header.tenant.into(), &batch);
        self.log
            .handle
            .append_patiently(partition, record, patience)
            .await
            .map_err(|error| push_error(&error))?;
        drop(waiting);
        ticket.stored();
        Ok(Pushed {
            record_bytes,
            discarded,
            rejected_traces,
        })
    }
}

pub(super) fn start_summary(run: LiveRun, reply: Reply<()>) {
    spawn(Class::Background, async move {
        summarize(run).await;
        // The owner may have stopped.
        let _ = reply.send(());
    })
    .detach();
}

/// The traces of `batch` that are not in `kept`.
fn missing_traces(batch: &SpanBatch, kept: Option<&SpanBatch>) -> Vec<TraceId> {
    let (all, kept) = (batch.view(), kept.map(SpanBatch::view));
    let traces = all.trace_runs().map(|(trace, _)| trace);
    let is_kept = |trace| (kept.as_ref()).is_some_and(|kept| kept.find_trace(trace).is_some());
    traces.filter(|trace| !is_kept(*trace)).collect()
}

/// What a client is told of a failed append.
pub fn push_error(error: &LogError) -> PushError {
    let text = error.to_string();
    match error {
        LogError::Busy { .. } => PushError::Busy(text),
        LogError::TooLarge { .. } => PushError::TooLarge(text),
        _ if error.is_retryable() => PushError::Unavailable(text),
        _ => PushError::Other(text),
    }
}
