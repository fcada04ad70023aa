//! Messages between shards.

use std::sync::{Arc, Mutex, PoisonError};

use vivace_block::Commits;
use vivace_distributor::{PushError, Pushed};
use vivace_live_store::{Error as LookupError, Snapshot};
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{Caller, LiveData, QueryJob, Source};
use vivace_protocol::trace::Fragment;
use vivace_querier::{Answer, Error as QuerierError, Querier};
use vivace_shards::mailbox::{self, Receiver, Reply, Sender};
use vivace_shards::peer::Peers;
use vivace_shards::{Class, spawn};

/// Messages that may wait for one shard; beyond, senders are told to come again.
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
        reply: Reply<Result<Pushed, PushError>>,
    },
    /// Find a trace in all partitions of this shard, once it has these records.
    FindTrace {
        caller: Caller,
        trace_id: TraceId,
        known: Option<Arc<LiveData>>,
        reply: Reply<Result<Vec<Fragment>, LookupError>>,
    },
    /// Everything of a tenant in all partitions of this shard that is not committed.
    Snapshot {
        tenant: Arc<str>,
        commits: Arc<Commits>,
        reply: Reply<Result<Snapshot, LookupError>>,
    },
    /// Records that another process asks for by their offsets, as far as this shard has their partitions.
    LiveData {
        tenant: Arc<str>,
        live: Arc<LiveData>,
        reply: Reply<Result<Snapshot, LookupError>>,
    },
    /// Overwrite what the files of the ingest log have now, where `begin` says so. Tells whether all that had to be overwritten is.
    Erase { begin: bool, reply: Reply<bool> },
    /// Run a job of a query.
    Query {
        job: Arc<QueryJob>,
        source: Source,
        reply: Reply<Result<Answer, QuerierError>>,
    },
}

/// One mailbox for each shard; made before the shards start.
pub struct Inboxes {
    senders: Arc<[Sender<Message>]>,
    receivers: Mutex<Vec<Option<Receiver<Message>>>>,
}

impl Inboxes {
    /// Mailboxes for this many shards.
    pub fn new(shards: usize) -> Self {
        let (senders, receivers): (Vec<_>, _) = (0..shards)
            .map(|_| mailbox::named("partitions", WAITING_MAX))
            .map(|(sender, receiver)| (sender, Some(receiver)))
            .unzip();
        Self {
            senders: senders.into(),
            receivers: Mutex::new(receivers),
        }
    }

    /// The receiving end; each shard takes its own once.
    pub fn take(&self, shard: usize) -> Option<Receiver<Message>> {
        // Nothing in here can panic half-way.
        let mut receivers = self
            .receivers
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        receivers.get_mut(shard)?.take()
    }

    /// All shards, as one of them asks them. `here` starts what a message to that shard asks for.
    pub fn peers(&self, here: impl Fn(Message) + 'static) -> Peers<Message> {
        Peers::new(Arc::clone(&self.senders), here)
    }
}

/// Begins a job of a query. It ends when whoever asked does not wait any more.
pub fn run_job(
    querier: Querier,
    job: Arc<QueryJob>,
    source: Source,
    mut reply: Reply<Result<Answer, QuerierError>>,
) {
    spawn(Class::Query, async move {
        if let Some(answer) = reply.work(querier.run(&job, source)).await {
            // Whoever waited may have gone this very moment.
            let _ = reply.send(answer);
        }
    })
    .detach();
}
