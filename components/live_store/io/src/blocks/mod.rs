//! The block builder of a single process, over its embedded log.

mod border;
mod sections;

use std::rc::Rc;
use std::sync::Arc;

use vivace_block_builder::partition::ReadFailures;
use vivace_block_builder::{
    BlockBuilder, BlockBuilderDeps, BuildRequest, BuildShards, ShardBlockWriter,
};
use vivace_live_store::Store;
use vivace_messages::Inboxes;
use vivace_querier::dedup::StoredSpans;
use vivace_redaction::Redactions;
use vivace_shards::mailbox::Receiver;
use vivace_shards::memory::{self, Pressure};
use vivace_shards::{BoxError, Task};
use vivace_storage::{Blocklist, Storage};

use self::border::Border;
pub use self::border::COMMIT_GROUP;
use self::sections::LogSections;
use crate::LocalLog;

/// Where the blocks of an embedded log go.
pub struct BlockDeps {
    pub writer: ShardBlockWriter,
    pub storage: Storage,
    pub blocklist: Arc<Blocklist>,
    pub redactions: Arc<Redactions>,
}

/// A builder that knows how far the partitions of the process's own log are in blocks, and does not run yet.
/// The task builds blocks for the owners of partitions.
pub fn builder(
    target: BlockDeps,
    builds: (&Inboxes<BuildRequest>, Receiver<BuildRequest>),
    log: &LocalLog,
    store: &Store,
    stored: &StoredSpans,
) -> Result<(BlockBuilder, Task<()>), BoxError> {
    let border = Border(log.clone());
    let (live, placement, writer) = (store.clone(), log.placement(), Rc::new(target.writer));
    let partitions = log.handle.partitions() as usize;
    let (shards, serving) = BuildShards::start(&writer, builds, partitions, move |one| {
        placement.builders(one)
    });
    let deps = BlockBuilderDeps {
        source: Rc::new(LogSections::new(
            log.clone(),
            border.clone(),
            store.clone(),
            stored.clone(),
            target.redactions,
            ReadFailures::new(target.storage.clone()),
        )),
        storage: target.storage,
        blocklist: Arc::clone(&target.blocklist),
        shards,
        crowded: Box::new(move || memory::pressure() != Pressure::Normal || live.is_crowded()),
    };
    let blocks = BlockBuilder::new(writer, deps);
    for partition in log.handle.owned() {
        let reached = border.reached(partition)?;
        let former = reached.former_plan.unwrap_or(0);
        let unsettled = (former > reached.committed).then_some(former);
        (target.blocklist).begin(log.id, partition, reached.committed, unsettled);
        let planned = reached.planned.unwrap_or(0).max(former);
        blocks.own(partition, reached.committed, planned);
    }
    Ok((blocks, serving))
}
