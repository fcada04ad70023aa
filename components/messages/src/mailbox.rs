//! Messages between shards.

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};

use vivace_block::Commits;
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{
    Caller, LiveData, LiveTraces, QueryJob, RecordPosition, Source, TracePage,
};
use vivace_shards::mailbox::{self, Receiver, Reply, Sender};
use vivace_shards::peer::Peers;

use crate::{JobAnswer, LiveRun, LiveStoreError, PushError, Pushed, QuerierError, Snapshot};

/// Messages that may wait for one shard; beyond, senders get a retryable error.
const WAITING_MAX: usize = 4096;

/// Work for the owner of a partition, or for every shard.
pub enum Message {
    /// Store a batch.
    Push {
        partition: u32,
        tenant: Arc<str>,
        batch: SpanBatch,
        received_unix_nano: u64,
        skip_metrics_generation: bool,
        is_sampled: bool,
        /// How long it may wait to share a sync with others.
        patience: std::time::Duration,
        reply: Reply<Result<Pushed, PushError>>,
    },
    /// Find a page of a trace among some `records` of this shard, once it has those that are `known`.
    FindTrace {
        caller: Caller,
        trace_id: TraceId,
        known: Option<Arc<LiveData>>,
        records: RangeInclusive<RecordPosition>,
        reply: Reply<Result<TracePage, LiveStoreError>>,
    },
    /// Everything of a tenant in all partitions of this shard that is not committed.
    Snapshot {
        tenant: Arc<str>,
        commits: Arc<Commits>,
        reply: Reply<Result<Snapshot, LiveStoreError>>,
    },
    /// Records that another process asks for by their offsets, as far as this shard has their partitions.
    LiveData {
        tenant: Arc<str>,
        live: Arc<LiveData>,
        reply: Reply<Result<Snapshot, LiveStoreError>>,
    },
    /// Cut the open sections of the ingest log. Tells their end offsets, by partition.
    Cut { reply: Reply<Vec<(u32, u64)>> },
    /// Overwrite what the files of the ingest log have now, where `begin` says so. Tells whether all that had to be overwritten is.
    Erase { begin: bool, reply: Reply<bool> },
    /// Make the summary of a run of another shard.
    Summarize { run: LiveRun, reply: Reply<()> },
    /// Run a job of a query.
    Query {
        job: Arc<QueryJob>,
        source: Source,
        reply: Reply<Result<JobAnswer, QuerierError>>,
    },
    /// Run a job of a query on runs of any shard.
    QueryLive {
        job: Arc<QueryJob>,
        runs: Arc<[LiveRun]>,
        /// None: each batch is evaluated on its own.
        traces: Option<LiveTraces>,
        reply: Reply<Result<JobAnswer, QuerierError>>,
    },
}

/// One mailbox for each shard; made before the shards start.
pub struct Inboxes<M = Message> {
    senders: Arc<[Sender<M>]>,
    receivers: Mutex<Vec<Option<Receiver<M>>>>,
}

impl Inboxes {
    /// Mailboxes for this many shards.
    pub fn new(shards: usize) -> Self {
        Self::named("partitions", shards)
    }
}

impl<M: Send + 'static> Inboxes<M> {
    /// The name is their label in metrics.
    pub fn named(name: &'static str, shards: usize) -> Self {
        let (senders, receivers): (Vec<_>, _) = (0..shards)
            .map(|_| mailbox::named(name, WAITING_MAX))
            .map(|(sender, receiver)| (sender, Some(receiver)))
            .unzip();
        Self {
            senders: senders.into(),
            receivers: Mutex::new(receivers),
        }
    }

    /// The receiving end; each shard takes its own once.
    pub fn take(&self, shard: usize) -> Option<Receiver<M>> {
        // Nothing in here can panic half-way.
        let mut receivers = self
            .receivers
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        receivers.get_mut(shard)?.take()
    }

    /// All shards, as one of them asks them. `here` starts what a message to that shard asks for.
    pub fn peers(&self, here: impl Fn(M) + 'static) -> Peers<M> {
        Peers::new(Arc::clone(&self.senders), here)
    }
}
