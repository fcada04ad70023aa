//! Starts the sampling policies and the samplers of a shard.

use std::rc::Rc;
use std::sync::Arc;

use vivace_distributor::PartitionSink;
use vivace_live_store_io::{KafkaPartitions, Log, Message, Owners, Spread};
use vivace_querier::Querier;
use vivace_sampler_io::{AnomalyService, Client, Deps, Destination, Member, Node, ordinal};
use vivace_shards::peer::Peers;
use vivace_shards::{BoxError, Class, spawn};

use super::{Role, Shard};
use crate::cluster::Cluster;
use crate::modules::State;
use crate::settings;
use crate::target::Target;

const MODULE: &str = "sampler";

/// Keeps the policies up to date, and in a cluster's sampler the pending redactions, which other targets read with the blocklist.
/// A query frontend also looks for samplers.
pub fn poll_bucket(shard: &Shard) -> Result<Role, BoxError> {
    let process = &shard.process;
    let (policies, storage) = (process.policies.clone(), process.storage()?);
    let redactions = (process.target == Target::Sampler)
        .then(|| Arc::clone(&process.redactions).load(storage.clone(), true));
    let redactions = redactions.map(|loading| spawn(Class::Background, loading));
    let discovery = (process.target == Target::QueryFrontend).then(|| {
        let (shared, storage) = (Arc::clone(&process.sampling), storage.clone());
        let discovery = async move { shared.discover_samplers(&storage).await };
        spawn(Class::Background, discovery)
    });
    let polling = spawn(
        Class::Background,
        async move { policies.run(&storage).await },
    );
    Ok(Role::new("overrides", async move {
        drop((polling, redactions, discovery));
        Ok(())
    }))
}

/// Anomaly detection for all samplers of the process. It stops after them.
pub fn detect_anomalies(shard: &Shard) -> Result<Role, BoxError> {
    let (process, shared) = (&shard.process, Arc::clone(&shard.process.sampling));
    let in_cluster = process.target == Target::Sampler;
    let ordinal = in_cluster.then(|| ordinal(&process.config, &process.host));
    let service = AnomalyService::new(shared, process.storage()?, ordinal.transpose()?);
    let service = Rc::new(service);
    let own = Rc::clone(&service);
    let running = spawn(Class::Background, async move { own.run().await });
    Ok(Role::new("anomalies", async move {
        drop(running);
        service.stop().await;
        Ok(())
    }))
}

/// The way to the samplers.
pub fn client(shard: &Shard) -> Rc<Client> {
    let process = &shard.process;
    let tls = process
        .cluster
        .as_ref()
        .and_then(|cluster| cluster.clients.live_stores.clone());
    Rc::new(Client::new(Arc::clone(&process.sampling), tls))
}

/// Where spans go that are to be stored. `own`: the log and the shards of a single process.
pub fn destination(
    shard: &Shard,
    own: Option<(&Log, &Peers<Message>)>,
) -> Result<Destination, BoxError> {
    if let Some(exporter) = shard.process.sampling.exporter() {
        return Ok(Destination::Otlp(exporter));
    }
    let (config, limits) = (&shard.process.config, Rc::clone(&shard.limits));
    let sink: Rc<dyn PartitionSink> = match own {
        Some((log, shards)) => Rc::new(Owners {
            placement: log.placement(),
            shards: shards.clone(),
        }),
        None => Rc::new(KafkaPartitions {
            kafka: shard.process.cluster()?.kafka()?.clone(),
            format: config.ingest_log.record_format,
            record_bytes: config.ingest.kafka.producer_max_record_size_bytes,
            spread: Spread::Ring(shard.process.cluster()?.rings()?.clone(), limits),
        }),
    };
    Ok(Destination::Log(sink))
}

/// The samplers of a single process.
pub async fn start(
    shard: &Shard,
    log: &Log,
    destination: Destination,
    querier: &Querier,
) -> Result<(Role, Node), BoxError> {
    shard.set(MODULE, State::Starting);
    let partitions = log.handle.partitions();
    let block_bytes = shard.process.memory.section * shard.process.shards as u64;
    let node = Node::embedded(deps(shard, destination, querier), partitions, block_bytes).await?;
    Ok(running(shard, node))
}

/// The samplers of a cluster.
pub fn start_alone(
    shard: &Shard,
    cluster: &Cluster,
    destination: Destination,
    querier: &Querier,
) -> Result<(Role, Node), BoxError> {
    let process = &shard.process;
    let member = Member {
        ordinal: ordinal(&process.config, &process.host)?,
        address: cluster.instance().address.clone(),
        storage: process.storage()?,
    };
    let own = shard.clone();
    let node = Node::in_cluster(deps(shard, destination, querier), member, move || {
        own.health(MODULE)
    })?;
    Ok(running(shard, node))
}

fn running(shard: &Shard, node: Node) -> (Role, Node) {
    shard.set(MODULE, State::Running);
    let own = node.clone();
    let role = Role::new(MODULE, async move {
        own.stop().await;
        Ok(())
    });
    (
        role.stopped_together(|process| &process.sampling_stopped),
        node,
    )
}

fn deps(shard: &Shard, destination: Destination, querier: &Querier) -> Deps {
    let process = &shard.process;
    Deps {
        shared: Arc::clone(&process.sampling),
        destination,
        limits: Rc::clone(&shard.limits),
        store: settings::live_store(&process.config, &process.memory),
        live_store: Arc::clone(&process.live_store),
        querier: querier.clone(),
        memory_bytes: process.memory.sampler,
    }
}
