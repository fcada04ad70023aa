//! Gauges of the queriers and live stores that queries can use.

use std::time::Duration;

use vivace_shards::metrics::gauge;
use vivace_shards::time::{sleep, unix_nanos};

use crate::cluster::Cluster;
use crate::target::Target;

/// Between two updates.
const PERIOD: Duration = Duration::from_secs(1);

/// Keeps them up to date, in the targets that have them.
pub async fn report_peers(target: Target, cluster: Option<Cluster>) {
    if !matches!(
        target,
        Target::All | Target::Replica | Target::QueryFrontend | Target::Querier
    ) {
        return;
    }
    let live_stores = gauge(
        "tempo_querier_livestore_clients",
        "Healthy live stores that queries can use.",
    );
    let queriers = (target != Target::Querier).then(|| {
        gauge(
            "tempo_query_frontend_connected_clients",
            "Queriers connected to this query frontend.",
        )
    });
    let set = |healthy: usize, joined: usize| {
        live_stores.set(healthy as i64);
        if let Some(queriers) = &queriers {
            queriers.set(joined as i64);
        }
    };
    let Some(cluster) = cluster else {
        // The process is its own querier and live store.
        return set(1, 1);
    };
    while let Ok(rings) = cluster.rings() {
        let instances = rings.instances();
        let now = i64::try_from(unix_nanos() / 1_000_000_000).unwrap_or(i64::MAX);
        let healthy = instances
            .iter()
            .filter(|one| instances.is_healthy(one, now));
        let own = usize::from(target == Target::Replica);
        set(healthy.count(), own + cluster.queriers.now().len());
        sleep(PERIOD).await;
    }
}
