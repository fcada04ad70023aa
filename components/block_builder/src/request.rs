//! The owner of a partition has its blocks built on other shards.

use std::rc::Rc;

use futures_util::future::join_all;
use vivace_block::keys::{BlockObject, block_object};
use vivace_messages::Inboxes;
use vivace_model::SpanBatch;
use vivace_querier::job_shards;
use vivace_shards::mailbox::{Receiver, Reply};
use vivace_shards::peer::{AskError, Peers};
use vivace_shards::{Class, Task, is_avoided, shard_count, shutdown, spawn};
use vivace_storage::Storage;

use crate::error::Error;
use crate::ranges;
use crate::writer::{MetaBy, NewBlock, ShardBlockWriter, Written, working_bytes};

/// Build and upload one tenant's block. Its batches are deduplicated and redacted already.
pub struct BuildRequest {
    new: NewBlock,
    batches: Vec<SpanBatch>,
    reply: Reply<Result<Written, Error>>,
}

impl BuildRequest {
    /// Starts the work on this shard. It ends when the owner does not wait any more.
    fn start(self, writer: &Rc<ShardBlockWriter>) {
        let (writer, mut reply) = (Rc::clone(writer), self.reply);
        spawn(Class::Background, async move {
            if let Some(written) = reply.work(writer.write(self.new, self.batches)).await {
                // The owner may have stopped this very moment.
                let _ = reply.send(written);
            }
        })
        .detach();
    }
}

/// The shards that build the blocks of a process's partitions.
pub struct BuildShards {
    pub(crate) peers: Peers<BuildRequest>,
    of_partition: Box<dyn Fn(u32) -> Vec<usize>>,
    /// So many of a partition's shards are used.
    most: usize,
}

impl BuildShards {
    /// The task builds on this shard for the others. The process builds so many `partitions`.
    pub fn start(
        writer: &Rc<ShardBlockWriter>,
        (inboxes, requests): (&Inboxes<BuildRequest>, Receiver<BuildRequest>),
        partitions: usize,
        of_partition: impl Fn(u32) -> Vec<usize> + 'static,
    ) -> (Self, Task<()>) {
        let (own, for_others) = (Rc::clone(writer), Rc::clone(writer));
        let serving = spawn(Class::Background, async move {
            while let Some(request) = requests.recv().await {
                request.start(&for_others);
            }
        });
        let shards = Self {
            peers: inboxes.peers(move |request| request.start(&own)),
            of_partition: Box::new(of_partition),
            most: job_shards(shard_count()).div_ceil(partitions.max(1)),
        };
        (shards, serving)
    }

    /// For one section of a partition.
    pub(crate) fn of(&self, partition: u32) -> Builders {
        let mut shards = (self.of_partition)(partition);
        shards.truncate(self.most);
        Builders::new(&shards)
    }
}

/// Has one shard build and upload a block.
pub(crate) async fn build_on(
    peers: &Peers<BuildRequest>,
    shard: usize,
    new: NewBlock,
    batches: Vec<SpanBatch>,
) -> Result<Written, Error> {
    match peers
        .ask(shard, |reply| BuildRequest {
            new,
            batches,
            reply,
        })
        .await
    {
        // This shard stops next, and the section is built after the start.
        Err(AskError::Stopping) if shutdown::signal().is_set() => std::future::pending().await,
        built => built?,
    }
}

/// Has each of some shards build a range of the block's traces, as a part. Unless the caller does it, their metas are written here,
/// in order: a retry looks for parts only up to the first that has none.
pub(crate) async fn build_in_ranges(
    peers: &Peers<BuildRequest>,
    shards: &[usize],
    storage: &Storage,
    (new, batches): (&NewBlock, &[SpanBatch]),
) -> Result<Written, Error> {
    let ranges = ranges::divide(batches, shards.len());
    let last = ranges.len() as u32 - 1;
    let builds = (0..)
        .zip(ranges)
        .zip(shards)
        .map(|((number, traces), shard)| {
            let part = NewBlock {
                meta_by: MetaBy::Caller,
                parts: new.parts + number,
                is_last: new.is_last && number == last,
                traces: Some(traces),
                ..new.clone()
            };
            build_on(peers, *shard, part, batches.to_vec())
        });
    // After a failure, no shard may still be writing when the next attempt begins.
    let built: Result<Vec<_>, Error> = join_all(builds).await.into_iter().collect();
    let mut all = Written::default();
    for part in built? {
        all.metas.extend(part.metas);
        all.duplicates += part.duplicates;
    }
    for meta in all.metas.iter().filter(|_| new.meta_by == MetaBy::Writer) {
        let key = block_object(&meta.tenant_id, meta.block_id, BlockObject::FreshMeta);
        let written = storage.put(&key, meta.to_json()).await;
        written.map_err(|error| new.upload_error(error))?;
    }
    Ok(all)
}

/// Deals the blocks of a section out to shards. A few blocks always go to the same ones, whose heaps have the memory for it.
pub(crate) struct Builders(Vec<Builder>);

struct Builder {
    shard: usize,
    /// Of the records that it builds.
    bytes: u64,
    /// What its largest block takes.
    working_bytes: u64,
}

impl Builders {
    fn new(shards: &[usize]) -> Self {
        let has_free = shards.iter().any(|shard| !is_avoided(*shard));
        let free = shards
            .iter()
            .filter(|shard| !(has_free && is_avoided(**shard)));
        let builder = |&shard: &usize| Builder {
            shard,
            bytes: 0,
            working_bytes: 0,
        };
        Self(free.map(builder).collect())
    }

    pub fn count(&self) -> usize {
        self.0.len().max(1)
    }

    /// Up to `count` shards for a block: those that have got the fewest bytes so far.
    pub fn choose(&mut self, bytes: u64, count: usize) -> Vec<usize> {
        self.0.sort_by_key(|builder| builder.bytes);
        let count = count.min(self.count());
        let chosen = self.0.iter_mut().take(count).map(|builder| {
            builder.bytes += bytes / count as u64;
            builder.working_bytes = builder.working_bytes.max(working_bytes(bytes));
            builder.shard
        });
        chosen.collect()
    }

    /// The memory that building takes beside the batches. A shard encodes one block at a time.
    pub fn working_bytes(&self) -> u64 {
        self.0.iter().map(|builder| builder.working_bytes).sum()
    }
}
