//! What makes blocks of the shard's partitions.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use vivace_block_builder::ShardBlockWriter;
use vivace_block_builder::partition::{
    Builder, PartitionBuilderDeps, build_with_lease, require_conditional_writes,
};
use vivace_follower::HealthReporter;
use vivace_live_store_io::{BlockDeps, remove_copies};
use vivace_querier::Querier;
use vivace_shards::time::timeout;
use vivace_shards::{BoxError, Class, rand, shard_count, shutdown, spawn};
use vivace_storage::Storage;

use super::{RunningModule, Shard, Store};
use crate::cluster::Cluster;
use crate::modules::{Module, State};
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
    store: &Store,
    cluster: &Cluster,
    all: Vec<u32>,
    querier: Querier,
) -> Result<RunningModule, BoxError> {
    shard.set(MODULE, State::Starting);
    cluster.topic(&shard.health(MODULE)).await?;
    if shard.id == 0 {
        // Earlier releases kept copies of partitions there.
        remove_copies(shard.config.block_builder.wal.path.clone().into(), None).await?;
    }
    let lowest = all.iter().copied().min().unwrap_or(0);
    let deps = deps(shard, store, cluster, querier, lowest)?;
    let own: Vec<u32> = all
        .into_iter()
        .skip(shard.id)
        .step_by(shard_count())
        .collect();
    let builder = Builder::start(deps, &own, shard.id == 0);
    shard.set(MODULE, State::Running);
    Ok(RunningModule::new(MODULE, async move {
        builder.stop().await;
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

/// The builder of a replica. It runs while the process has the lease, on the last shard: the first one has the live store.
pub fn start_in_replica(
    shard: &Shard,
    store: &Store,
    cluster: &Cluster,
    querier: Querier,
) -> Result<RunningModule, BoxError> {
    let mut building = None;
    if shard.id + 1 == shard_count() {
        let partition = cluster.live_store_partition()?;
        let deps = deps(shard, store, cluster, querier, partition)?;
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
        Ok(())
    }))
}

fn deps(
    shard: &Shard,
    store: &Store,
    cluster: &Cluster,
    querier: Querier,
    lowest_partition: u32,
) -> Result<PartitionBuilderDeps, BoxError> {
    let (storage, health) = (store.storage()?, shard.health(MODULE));
    Ok(PartitionBuilderDeps {
        kafka: cluster.kafka()?.clone(),
        writer: writer(shard, storage.clone(), health.clone(), shard_count() as u32),
        querier,
        blocklist: Arc::clone(&store.blocklist),
        poller: store.poller(&storage),
        storage,
        redactions: Arc::clone(&store.redactions),
        health,
        skips: Arc::clone(&cluster.skips),
        identity: identity(shard),
        lowest_partition,
    })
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
