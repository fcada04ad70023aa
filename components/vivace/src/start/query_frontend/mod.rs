//! Connects a shard's query frontend to its workers.

mod peer_gauges;

use std::rc::Rc;
use std::sync::Arc;

use vivace_live_store_io::Message;
use vivace_querier::Querier;
use vivace_query_frontend_io::{Connections, Deps, Late, LiveStores, Others, Queries, Workers};
use vivace_shards::peer::Peers;
use vivace_shards::{BoxError, Class};

pub use self::peer_gauges::report_peers;
use super::Shard;
use crate::cluster::Cluster;
use crate::modules::State;
use crate::target::Target;
use crate::version::{REVISION, VIVACE_VERSION};

/// From now on `late` answers queries. `shards`: the workers of a single process.
pub fn connect(
    shard: &Shard,
    late: &Late,
    querier: Querier,
    shards: Option<Peers<Message>>,
) -> Result<Queries, BoxError> {
    shard.set("query-frontend", State::Starting);
    let process = &shard.process;
    let workers = match shards {
        Some(shards) => Workers::of_process(shards),
        None => others(shard, process.cluster()?)?,
    };
    let deps = Deps {
        workers,
        querier,
        limits: Rc::clone(&shard.limits),
        redactions: Arc::clone(&process.redactions),
        live_store: Arc::clone(&process.live_store),
        caches: process.cache_servers.clone(),
        samplers: Some(super::sampler::client(shard)),
        build: format!("{VIVACE_VERSION}:{REVISION}"),
    };
    let queries = vivace_query_frontend_io::connect(late, deps);
    shard.set("query-frontend", State::Running);
    Ok(queries)
}

/// The queriers and live stores of a cluster.
fn others(shard: &Shard, cluster: &Cluster) -> Result<Workers, BoxError> {
    let live_stores = LiveStores::new(
        cluster.kafka().ok().cloned(),
        cluster.rings()?.clone(),
        Arc::clone(&shard.process.query_blocklist),
        Connections::new(Class::Query, cluster.clients.live_stores.clone()),
        &shard.process.config,
    );
    Ok(Workers::Others(Others {
        queriers: (shard.process.target == Target::QueryFrontend)
            .then(|| Arc::clone(&cluster.queriers)),
        connections: Connections::new(Class::Query, cluster.clients.queriers.clone()),
        live_stores,
    }))
}
