//! What makes blocks of the shard's partitions.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use vivace_block_builder::partition::{
    Builder, PartitionBuilderDeps, build_with_lease, require_conditional_writes,
};
use vivace_block_builder::{BuildShards, ShardBlockWriter};
use vivace_follower::HealthReporter;
use vivace_live_store_io::{BlockDeps, remove_copies};
use vivace_querier::Querier;
use vivace_ring::Placement;
use vivace_shards::time::timeout;
use vivace_shards::{BoxError, Class, Task, rand, shard_count, shutdown, spawn};
use vivace_storage::Storage;

use super::live_store::take_inbox;
use super::{RunningModule, Shard, Store};
use crate::modules::{Module, State};
use crate::process::Process;
use crate::{settings, version};

const MODULE: Module = Module::BlockBuilder;
/// Ingest must not wait for a store that is down.
const STORE_CHECK_MAX: Duration = Duration::from_secs(5);

fn writer(
    shard: &Shard,
    storage: Storage,
    health: HealthReporter,
    partitions: u32,
) -> ShardBlockWriter {
    let limits = Rc::clone(&shard.limits);
    let compacted = Rc::clone(&limits);
    ShardBlockWriter::new(
        settings::block_builder(&shard.config, &shard.memory, partitions),
        storage,
        health,
        move |tenant| limits.block_options(tenant, version::REVISION),
        move |tenant| compacted.compaction_window(tenant),
    )
}

/// Where a single process writes its blocks.
pub fn embedded(shard: &Shard, store: &Store, partitions: u32) -> Result<BlockDeps, BoxError> {
    let storage = store.storage()?;
    Ok(BlockDeps {
        // A single process stays ready without its bucket: it takes spans and answers from its log.
        writer: writer(shard, storage.clone(), Rc::new(|_| {}), partitions),
        storage,
        blocklist: Arc::clone(&store.blocklist),
        redactions: Arc::clone(&store.redactions),
    })
}

/// Begins to make blocks of the shard's share of `all` assigned partitions. Kafka is waited for.
pub async fn start_microservice(
    shard: &Shard,
    process: &Process,
    all: Vec<u32>,
    querier: Querier,
) -> Result<RunningModule, BoxError> {
    shard.set(MODULE, State::Starting);
    process.cluster()?.topic(&shard.health(MODULE)).await?;
    if shard.id == 0 {
        // Earlier releases kept copies of partitions there.
        remove_copies(shard.config.block_builder.wal.path.clone().into(), None).await?;
    }
    let placement = Placement::new(all.len() as u32, shard_count());
    let own = Vec::from_iter(
        placement
            .owned_by(shard.id)
            .filter_map(|nth| all.get(nth as usize).copied()),
    );
    let assigned = all.clone();
    let builders = move |partition: u32| {
        let nth = assigned
            .iter()
            .position(|one| *one == partition)
            .unwrap_or(0) as u32;
        // The owner does not consume while its blocks are built.
        let mut shards = vec![placement.owner(nth)];
        shards.extend(placement.builders(nth));
        shards.dedup();
        shards
    };
    let (deps, serving) = deps(shard, process, &process.store, querier, &all, builders)?;
    let builder = Builder::start(deps, &own, shard.id == 0);
    shard.set(MODULE, State::Running);
    Ok(RunningModule::new(MODULE, async move {
        builder.stop().await;
        drop(serving);
        Ok(())
    }))
}

/// Refuses a store without conditional writes. If the store is away, the builder finds that out later.
pub async fn check_store(shard: &Shard, store: &Store) -> Result<(), BoxError> {
    let storage = store.storage()?;
    if shard.id == 0 {
        let checked = timeout(STORE_CHECK_MAX, require_conditional_writes(&storage));
        checked.await.unwrap_or(Ok(()))?;
    }
    Ok(())
}

/// The builder of a replica. It runs while the process has the lease, on the last shard, and builds on all but the first, which has the live store.
pub fn start_in_replica(
    shard: &Shard,
    process: &Process,
    store: &Store,
    querier: Querier,
) -> Result<RunningModule, BoxError> {
    let (partition, last) = (
        process.cluster()?.live_store_partition()?,
        shard_count() - 1,
    );
    let builders = move |_: u32| Vec::from_iter((last.min(1)..=last).rev());
    let (deps, serving) = deps(shard, process, store, querier, &[partition], builders)?;
    let mut building = None;
    if shard.id == last {
        building = Some(spawn(Class::Background, async move {
            // The lease is released at the signal, while the process still serves.
            let outcome = build_with_lease(deps, partition, shutdown::signal()).await;
            outcome.inspect_err(|error| shutdown::trigger(error.to_string()))
        }));
    }
    shard.set(MODULE, State::Running);
    Ok(RunningModule::new(MODULE, async move {
        if let Some(building) = building {
            building.await?;
        }
        drop(serving);
        Ok(())
    }))
}

/// `builders`: the shards that build each of `partitions`. The task builds on this one.
fn deps(
    shard: &Shard,
    process: &Process,
    store: &Store,
    querier: Querier,
    partitions: &[u32],
    builders: impl Fn(u32) -> Vec<usize> + 'static,
) -> Result<(PartitionBuilderDeps, Task<()>), BoxError> {
    let (cluster, storage) = (process.cluster()?, store.storage()?);
    let count = partitions.len().max(1);
    let writer = Rc::new(writer(
        shard,
        storage.clone(),
        shard.health(MODULE),
        count as u32,
    ));
    let builds = &process.live_store.builds;
    let builds = (builds, take_inbox(shard, builds)?);
    let (shards, serving) = BuildShards::start(&writer, builds, count, builders);
    let deps = PartitionBuilderDeps {
        kafka: cluster.kafka()?.clone(),
        writer,
        shards,
        querier,
        blocklist: Arc::clone(&store.blocklist),
        poller: store.poller(&storage),
        storage,
        redactions: Arc::clone(&store.redactions),
        health: shard.health(MODULE),
        skips: Arc::clone(&cluster.skips),
        identity: identity(shard),
        lowest_partition: partitions.iter().copied().min().unwrap_or(0),
    };
    Ok((deps, serving))
}

/// Tells this process from one with the same name, also on the same host.
fn identity(shard: &Shard) -> String {
    let (name, host) = (&shard.config.block_builder.instance_id, &shard.host);
    let name = if name.is_empty() { host } else { name };
    let since = DateTime::from_timestamp_nanos(shard.since.cast_signed());
    let since = since.to_rfc3339_opts(SecondsFormat::Secs, true);
    format!(
        "{name} on {host}, started {since} ({:08x})",
        rand::u64() as u32
    )
}
