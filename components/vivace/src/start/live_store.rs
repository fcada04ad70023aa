//! Starts the ingest log and the live store of a shard.

use std::rc::Rc;
use std::sync::Arc;

use vivace_live_store_io::{Embedded, LiveDeps, Log, Message, ReplicaDeps, Replicated};
use vivace_querier::Querier;
use vivace_ring::InstanceState;
use vivace_shards::peer::Peers;
use vivace_shards::{BoxError, side};

use super::{Role, Shard, block_builder};
use crate::cluster::{Cluster, marker};
use crate::modules::State;
use crate::settings;

const LOG: &str = "ingest-log";
const MODULE: &str = "live-store";

/// Opens the embedded log.
pub async fn start_log(shard: &Shard) -> Result<(Role, Log), BoxError> {
    shard.set(LOG, State::Starting);
    let log = Log::open(&shard.process.config, shard.process.log.clone()).await?;
    shard.set(LOG, State::Running);
    let handle = log.handle.clone();
    let role = Role::new(LOG, async move {
        handle.close().await;
        Ok(())
    });
    Ok((role, log))
}

/// The live store and block builder of a single process. Also returns the way to all shards.
pub async fn start(
    shard: &Shard,
    log: &Log,
    querier: &Querier,
) -> Result<(Role, Peers<Message>), BoxError> {
    shard.set(MODULE, State::Starting);
    let process = Arc::clone(&shard.process);
    let all_started = async move { process.started.all().await };
    let (live, blocks) = (deps(shard, querier), block_builder::embedded(shard)?);
    let store = Embedded::start(live, blocks, log, shard.inbox()?, all_started).await?;
    shard.set(MODULE, State::Running);
    let shards = shard.process.inboxes.peers(store.handler());
    let role = Role::new(MODULE, async move {
        drop(store);
        Ok(())
    });
    Ok((role, shards))
}

/// The live store of a cluster. Waits for Kafka. Also returns the way to all shards.
pub async fn start_alone(
    shard: &Shard,
    cluster: &Cluster,
    querier: &Querier,
) -> Result<(Role, Peers<Message>), BoxError> {
    shard.set(LOG, State::Starting);
    shard.set(MODULE, State::Starting);
    let replica = ReplicaDeps {
        kafka: cluster.kafka()?.clone(),
        partition: cluster.live_store_partition()?,
        group: cluster.live_store_group().to_owned(),
        released: Arc::clone(&cluster.released),
        shortfalls: Arc::clone(&cluster.shortfalls),
        health: shard.health(MODULE),
        catch_up: shard.health(MODULE),
    };
    let store = Replicated::start(deps(shard, querier), replica, shard.inbox()?).await?;
    shard.set(LOG, State::Running);
    shard.set(MODULE, State::Running);
    let shards = shard.process.inboxes.peers(store.handler());
    let role = Role::new(MODULE, async move {
        store.stop().await;
        Ok(())
    });
    Ok((role, shards))
}

fn deps(shard: &Shard, querier: &Querier) -> LiveDeps {
    let process = &shard.process;
    LiveDeps {
        store: settings::live_store(&process.config, &process.memory),
        shared: Arc::clone(&process.live_store),
        limits: Rc::clone(&shard.limits),
        querier: querier.clone(),
        began: shard.began,
    }
}

/// Makes this process an owner of its partition, which others then ask for recent spans.
pub async fn member(shard: &Shard, cluster: &Cluster) -> Result<Role, BoxError> {
    let partition = cluster.live_store_partition()?;
    let rings = cluster.rings()?.clone();
    let mut instance = cluster.instance().clone();
    instance.state = InstanceState::Active;
    rings.register(instance).await?;
    // Whoever was about to go must not make a partition that was given up.
    let file = marker(&shard.process.config);
    let going = side::blocking(move || file.exists().then_some(file)).await?;
    if let Some(file) = &going {
        tracing::warn!(
            partition,
            marker = %file.display(),
            "the live store is marked for scale-down and does not create its partition; to keep it, delete the marker and restart it"
        );
    }
    rings.own(partition, going.is_none()).await?;
    Ok(Role::new("partition-ring", async move {
        rings.leave().await;
        Ok(())
    }))
}
