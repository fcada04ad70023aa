//! Recent spans of the shard's partitions, and the block builder that takes them over.

mod copy;
mod kept;
mod lag;
mod once;
mod owner;
mod records;

use std::rc::Rc;
use std::sync::Arc;

use vivace_block_builder::BlockBuilder;
use vivace_live_store::{Store, Stored, TraceLimits};
use vivace_querier::Querier;
use vivace_shards::peer::Peers;
use vivace_shards::time::Instant;
use vivace_shards::{BoxError, Class, Task, spawn};

pub use self::copy::in_own_form;
pub use self::once::{NothingStored, StoredSpans};
pub use self::owner::Owner;
use self::records::{LogReader, LogRecords};
use super::ingest_log::Log;
use super::{Role, Shard, block_builder};
use crate::cluster::Cluster;
use crate::modules::State;
use crate::peers::Message;
use crate::settings;

/// What `/ready` says of a live store that is behind by more than `readiness_target_lag`.
const CATCHES_UP: &str = "it catches up with Kafka";

/// Where spans come from and go to.
pub enum Part<'c> {
    /// They come from this process, and it makes blocks of them.
    Whole,
    /// They come from Kafka, and are here for queries.
    LiveStore(&'c Cluster),
    /// They come from Kafka, and are here until they are in blocks.
    BlockBuilder(&'c Cluster),
}

impl Part<'_> {
    fn cluster(&self) -> Option<&Cluster> {
        match self {
            Self::Whole => None,
            Self::LiveStore(cluster) | Self::BlockBuilder(cluster) => Some(cluster),
        }
    }

    fn module(&self) -> &'static str {
        match self {
            Self::Whole | Self::LiveStore(_) => "live-store",
            Self::BlockBuilder(_) => "block-builder",
        }
    }
}

/// Replays the log and begins to serve the shard's mailbox. Also gives the way to all shards.
pub async fn start(
    shard: &Shard,
    log: &Log,
    querier: &Querier,
    part: Part<'_>,
) -> Result<(Role, Peers<Message>), BoxError> {
    let module = part.module();
    shard.set(module, State::Starting);
    let process = &shard.process;
    let store = store(shard, log, &part);
    let (mut stored, mut blocks): (Rc<dyn Stored>, _) = (Rc::new(NothingStored), None);
    if !matches!(part, Part::LiveStore(_)) {
        let spans = StoredSpans {
            querier: querier.clone(),
            log_id: log.id,
        };
        blocks = Some(block_builder::new(shard, log, &store, &spans, part.cluster()).await?);
        stored = Rc::new(spans);
    }
    if part.cluster().is_some() {
        for partition in log.handle.owned() {
            // Nobody may take what is not here for what there is not.
            store
                .forget_before(partition, log.committed(partition)?)
                .await;
        }
    }
    replay(log, &store, blocks.as_ref()).await?;
    let owner = Owner::new(
        log.clone(),
        store.clone(),
        querier.clone(),
        stored,
        blocks.as_ref(),
        lag::Lag::new(&process.config.live_store),
    )?;
    let inbox = process
        .inboxes
        .take(shard.id)
        .ok_or("a shard was started twice")?;
    let mut tasks = vec![
        spawn(Class::Ingest, owner.clone().serve(inbox)),
        spawn(Class::Background, store.clone().maintain()),
    ];
    if let Some(cluster) = part.cluster() {
        for partition in log.handle.owned() {
            let copies = copy::follow(owner.clone(), cluster.clone(), partition);
            tasks.push(spawn(Class::Ingest, copies));
        }
    }
    if let Part::LiveStore(cluster) = &part {
        let config = &process.config.live_store;
        let kept = kept::Kept::new(cluster, log, &store, config);
        tasks.push(spawn(Class::Background, kept.run()));
    }
    if let Some(blocks) = blocks {
        let all = Arc::clone(process);
        tasks.push(spawn(Class::Background, async move {
            all.started.all().await;
            blocks.run().await;
        }));
    }
    match &part {
        Part::LiveStore(cluster) if !process.config.live_store.readiness_target_lag.is_zero() => {
            if !log.handle.owned().is_empty() {
                process.modules.lacks(module, CATCHES_UP);
                tasks.push(catch_up(shard, cluster, &owner));
            }
        }
        _ => {
            store.caught_up_after(shard.began.elapsed());
            store.set_ready(true);
        }
    }
    shard.set(module, State::Running);
    let role = Role::new(module, async move {
        drop(tasks);
        Ok(())
    });
    Ok((
        role,
        process.inboxes.peers(move |message| owner.handle(message)),
    ))
}

/// The process is ready as soon as the shard's copies are near the end of Kafka's partitions.
fn catch_up(shard: &Shard, cluster: &Cluster, owner: &Owner) -> Task<()> {
    let (process, began) = (Arc::clone(&shard.process), shard.began);
    let (kafka, owner) = (cluster.kafka.clone(), owner.clone());
    spawn(Class::Background, async move {
        for partition in owner.log.handle.owned() {
            let end = || owner.log.handle.end_offset(partition).unwrap_or(0);
            let config = &process.config.live_store;
            owner.lag.is_small(&kafka, partition, end, config).await;
        }
        process.modules.lacks_nothing();
        owner.store.caught_up_after(began.elapsed());
        owner.store.set_ready(true);
    })
}

fn store(shard: &Shard, log: &Log, part: &Part<'_>) -> Store {
    let process = &shard.process;
    let limits = Rc::clone(&shard.limits);
    let config = vivace_live_store::Config {
        is_asked_in_parts: matches!(part, Part::LiveStore(_)),
        ..settings::live_store(&process.config, &process.memory)
    };
    let store = Store::new(
        config,
        Arc::clone(&process.live_store),
        move |tenant| {
            let limits = limits.of(tenant);
            TraceLimits {
                max_bytes_per_trace: limits.max_bytes_per_trace,
                max_live_traces: limits.max_traces_per_user,
            }
        },
        Rc::new(LogReader(log.handle.clone())),
    );
    for partition in log.handle.owned() {
        store.own(partition);
    }
    store
}

async fn replay(log: &Log, store: &Store, blocks: Option<&BlockBuilder>) -> Result<(), BoxError> {
    for partition in log.handle.owned() {
        let from = log.committed(partition)?;
        let started = Instant::now();
        let mut records = LogRecords {
            reader: log.handle.read(partition, from)?,
            partition,
            blocks: blocks.cloned(),
        };
        let replayed = store.replay(partition, &mut records).await?;
        if replayed.records + replayed.undecodable > 0 {
            tracing::info!(
                msg = "replayed the ingest log",
                partition,
                from,
                records = replayed.records,
                spans = replayed.spans,
                bytes = replayed.bytes,
                undecodable = replayed.undecodable,
                seconds = started.elapsed().as_secs_f64(),
            );
        }
    }
    Ok(())
}
