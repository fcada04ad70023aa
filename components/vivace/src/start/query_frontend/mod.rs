//! Connects a shard's query frontend to its workers.

use std::rc::Rc;
use std::sync::Arc;

use vivace_commits::Mirror;
use vivace_kafka::Kafka;
use vivace_messages::Message;
use vivace_querier::Querier;
use vivace_query_frontend_io::{
    Connections, DeferredSources, FrontendDeps, LiveStores, ReplicaHealth, ShardQueries, Workers,
    report_peers,
};
use vivace_sampler_io::SamplerClient;
use vivace_shards::peer::Peers;
use vivace_shards::{BoxError, Class, Task, spawn};

use super::{RunningModule, Shard, Store};
use crate::cluster::Cluster;
use crate::modules::{Module, State};
use crate::target::Target;

/// From now on `sources` answers queries.
pub fn connect(
    shard: &Shard,
    sources: &DeferredSources,
    store: &Store,
    workers: Workers,
    querier: Querier,
    samplers: Rc<SamplerClient>,
) -> ShardQueries {
    shard.set(Module::QueryFrontend, State::Starting);
    let deps = FrontendDeps {
        workers,
        querier,
        limits: Rc::clone(&shard.limits),
        redactions: Arc::clone(&store.redactions),
        truncated: Arc::clone(&store.truncated),
        caches: store.cache_servers.clone(),
        samplers: (shard.target != Target::ReadOnly).then_some(samplers),
        build: crate::version::build(),
    };
    let queries = vivace_query_frontend_io::connect(sources, deps);
    shard.set(Module::QueryFrontend, State::Running);
    queries
}

/// The queriers and live stores of a cluster. `shards`: those of a replica, which reads blocks itself.
pub fn cluster_workers(
    shard: &Shard,
    cluster: &Cluster,
    store: &Store,
    shards: Option<Peers<Message>>,
) -> Result<Workers, BoxError> {
    let live_stores = LiveStores::new(
        cluster.kafka().ok().cloned(),
        cluster.rings()?.clone(),
        Arc::clone(&store.query_blocklist),
        Connections::new(Class::Query, cluster.clients.live_stores.clone()),
        &shard.config,
    );
    let connections = Connections::new(Class::Query, cluster.clients.queriers.clone());
    let queriers = (shard.target == Target::QueryFrontend)
        .then(|| (Arc::clone(&cluster.queriers), connections));
    Ok(Workers::of_cluster(live_stores, shards, queriers))
}

/// Starts the gauges of queriers and live stores, in the targets that have them.
pub fn start_peer_gauges(target: Target, cluster: Option<&Cluster>) -> Option<Task<()>> {
    let own_queriers = match target {
        Target::All | Target::Replica => Some(1),
        Target::QueryFrontend => Some(0),
        Target::Querier => None,
        _ => return None,
    };
    let peers = match cluster {
        Some(cluster) => Some((cluster.rings().ok()?.clone(), Arc::clone(&cluster.queriers))),
        None => None,
    };
    Some(spawn(Class::Background, report_peers(own_queriers, peers)))
}

/// Takes a replica out of service while it lacks Kafka or the bucket, and the others do not.
pub fn start_replica_health(
    shard: &Shard,
    cluster: &Cluster,
    store: &Store,
    adaptive_topic: Option<&Kafka>,
) -> Result<RunningModule, BoxError> {
    let health = ReplicaHealth {
        kafka: cluster.kafka()?.clone(),
        adaptive_topic: adaptive_topic.cloned(),
        group: Mirror::KEY.group,
        storage: store.storage()?,
        blocklist: Arc::clone(&store.query_blocklist),
        redactions: Arc::clone(&store.redactions),
        rings: cluster.rings()?.clone(),
        own_id: cluster.instance().id.clone(),
        connections: Connections::new(Class::Ingest, cluster.clients.live_stores.clone()),
        shortfalls: Arc::clone(&cluster.shortfalls),
    };
    let [read, written] = [(); 2].map(|()| Arc::clone(&shard.modules));
    let set_unready = move |cause: Option<&str>| match cause {
        Some(cause) => written.lacks(Module::QueryFrontend, cause),
        None => written.lacks_nothing(Module::QueryFrontend),
    };
    let watching = health.run(move || read.readiness().is_ok(), set_unready);
    let task = spawn(Class::Ingest, watching);
    Ok(RunningModule::holding(Module::QueryFrontend, task))
}
