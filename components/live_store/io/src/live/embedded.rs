//! The live store of a single process, with the block builder that takes its spans over.

use std::rc::Rc;

use vivace_block_builder::BuildRequest;
use vivace_messages::{Inboxes, Message};
use vivace_querier::dedup::StoredSpans;
use vivace_shards::mailbox::Receiver;
use vivace_shards::metrics::PartitionBusy;
use vivace_shards::{BoxError, Class, Task, spawn};

use super::lag::Lag;
use super::{LiveDeps, Owner, replay};
use crate::LocalLog;
use crate::blocks::{self, BlockDeps};
use crate::log::follow_retention;

/// Serves a shard's partitions of the embedded log until it is dropped.
pub struct Embedded {
    owner: Owner,
    _tasks: Vec<Task<()>>,
}

impl Embedded {
    /// Replays the log and starts to serve the shard's mailbox. Blocks are built once `all_started` resolves.
    pub async fn start(
        live: LiveDeps,
        target: BlockDeps,
        log: &LocalLog,
        inbox: Receiver<Message>,
        builds: (&Inboxes<BuildRequest>, Receiver<BuildRequest>),
        all_started: impl Future<Output = ()> + 'static,
    ) -> Result<Self, BoxError> {
        let store = live.store(log, false);
        let stored = StoredSpans {
            querier: live.querier.clone(),
            log_id: Some(log.id),
        };
        let (blocks, building) = blocks::builder(target, builds, log, &store, &stored)?;
        replay(log, &store, Some(&blocks)).await?;
        let owner = Owner::new(
            log.clone(),
            store.clone(),
            live.querier,
            live.truncated,
            Rc::new(stored),
            Some(&blocks),
            Lag::new(&live.limits.config().live_store),
        )?;
        let mut tasks = vec![
            building,
            spawn(Class::Ingest, owner.clone().serve(inbox)),
            spawn(Class::Background, store.clone().maintain()),
            spawn(
                Class::Background,
                follow_retention(log.handle.clone(), live.limits),
            ),
            spawn(Class::Background, async move {
                all_started.await;
                blocks.run().await;
            }),
        ];
        let owned = log.handle.owned().into_iter();
        tasks.extend(owned.map(|number| PartitionBusy::new("ingest", number).follow_shard()));
        store.caught_up_after(live.began.elapsed());
        store.set_ready(true);
        Ok(Self {
            owner,
            _tasks: tasks,
        })
    }

    /// Handles the messages that this shard sends to itself.
    pub fn handler(&self) -> impl Fn(Message) + use<> {
        let owner = self.owner.clone();
        move |message| owner.handle(message)
    }
}
