//! The block builder of a cluster: it consumes its partitions into sections in memory, and makes each section blocks.

mod blocks;
mod metrics;
mod recover;
mod section;
mod session;
mod skips;
mod upkeep;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use crate::{BuildShards, ShardBlockWriter};
use vivace_block::BlockMeta;
use vivace_boxed::boxed;
use vivace_follower::{HealthReporter, Retrier};
use vivace_kafka::Kafka;
use vivace_querier::Querier;
use vivace_redaction::Redactions;
use vivace_shards::event::Lock;
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{Class, Task, spawn};
use vivace_storage::limits::LISTING_MOST;
use vivace_storage::{Blocklist, Poller, Storage};

use self::session::{End, Session};
pub use self::skips::ReportedSkips;
use crate::partition::health::report;

/// Its name in logs and metrics.
const CONSUMER: &str = "block-builder";
/// Longest pause before a partition is taken up again after a failure.
const LONGEST_PAUSE: Duration = Duration::from_secs(15);
/// So long a stop waits for a commit that is under way.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// What a block builder is connected to.
pub struct PartitionBuilderDeps {
    pub kafka: Kafka,
    pub storage: Storage,
    pub writer: Rc<ShardBlockWriter>,
    pub shards: BuildShards,
    /// Finds the spans that blocks of `blocklist` have.
    pub querier: Querier,
    pub blocklist: Arc<Blocklist>,
    /// Lists a tenant's blocks into `blocklist` at once.
    pub poller: Poller,
    pub redactions: Arc<Redactions>,
    pub health: HealthReporter,
    pub skips: Arc<ReportedSkips>,
    /// This process, as another builder of the same partition is to name it. No two processes have the same.
    pub identity: String,
    /// Of those that are assigned to the process. The others may be added to the topic later.
    pub lowest_partition: u32,
}

/// The block builder of one shard.
pub struct Builder {
    shard: Rc<Shard>,
    tasks: Vec<Task<()>>,
}

/// What the partitions of a shard share.
struct Shard {
    deps: Rc<PartitionBuilderDeps>,
    /// The process is a live store of the same partitions.
    is_beside_live_store: bool,
    /// Bytes of records in all open sections.
    buffered: Cell<u64>,
    /// Held while blocks are built: memory is planned for one section.
    building: Lock,
    /// Held from a result's creation to its mirror.
    committing: Lock,
}

impl Builder {
    /// Begins to consume partitions. One shard of a process `does_upkeep` of all partitions' commits.
    pub fn start(deps: PartitionBuilderDeps, partitions: &[u32], does_upkeep: bool) -> Self {
        Self::spawn(Rc::new(deps), partitions, does_upkeep, false)
    }

    /// The only builder of a process that is a live store too.
    pub(super) fn beside_live_store(deps: Rc<PartitionBuilderDeps>, partition: u32) -> Self {
        Self::spawn(deps, &[partition], true, true)
    }

    fn spawn(
        deps: Rc<PartitionBuilderDeps>,
        partitions: &[u32],
        does_upkeep: bool,
        is_beside_live_store: bool,
    ) -> Self {
        let shard = Rc::new(Shard {
            deps,
            is_beside_live_store,
            buffered: Cell::default(),
            building: Lock::default(),
            committing: Lock::default(),
        });
        let consuming = partitions
            .iter()
            .map(|one| consume(Rc::clone(&shard), *one));
        let mut tasks: Vec<_> = consuming.map(|one| spawn(Class::Background, one)).collect();
        if does_upkeep {
            tasks.push(spawn(Class::Background, upkeep::run(Rc::clone(&shard))));
        }
        Self { shard, tasks }
    }

    /// Finishes a commit that is under way, and gives up the open sections: Kafka has their records. An earlier release can go on from here.
    #[boxed]
    pub async fn stop(self) {
        let idle = timeout(STOP_TIMEOUT, self.shard.committing.hold()).await;
        if idle.is_err() {
            tracing::warn!(
                "stopping with an unfinished commit; the next start finishes it; do not roll back before that"
            );
        }
        for task in self.tasks {
            task.cancel().await;
        }
    }
}

/// Makes blocks of a partition until the process stops.
async fn consume(shard: Rc<Shard>, partition: u32) {
    let metrics = metrics::Metrics::new(partition, shard.is_beside_live_store);
    let mut backoff = Retrier::up_to(partition, LONGEST_PAUSE);
    let mut is_first = true;
    loop {
        let session = Session::open(&shard, partition, &metrics, is_first).await;
        let ended = match session {
            Ok(session) => {
                is_first = false;
                session.run(&mut backoff).await
            }
            Err(error) => Err(error),
        };
        match ended {
            Ok(End::Closed) => return,
            Ok(End::Reopen) => {}
            Err(error) => {
                (metrics.fetch_errors).inc_by(error.is::<vivace_kafka::Error>().into());
                report(&shard.deps.health, &error);
                let operation = "build blocks of a Kafka partition";
                backoff.failed(operation, &error).await;
            }
        }
    }
}

impl Shard {
    /// Blocks are committed: they count here at once, and are published when they do in every list that is being made.
    fn committed(&self, blocks: Vec<BlockMeta>) {
        if blocks.is_empty() {
            return;
        }
        for meta in &blocks {
            self.deps.blocklist.add(meta.clone());
        }
        let storage = self.deps.storage.clone();
        let publishing = async move {
            sleep(LISTING_MOST).await;
            for meta in blocks {
                // It leaves a block alone that another builder has published, and that may have been compacted since.
                if let Err(error) = storage.publish_merged(&meta).await {
                    tracing::warn!(tenant = meta.tenant_id, block = %meta.block_id, %error, "failed to publish a block; retrying at a later poll");
                }
            }
        };
        spawn(Class::Background, publishing).detach();
    }
}
