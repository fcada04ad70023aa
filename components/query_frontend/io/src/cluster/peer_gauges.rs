//! Gauges of the queriers and live stores that queries can use.

use std::sync::Arc;
use std::time::Duration;

use vivace_ring::Rings;
use vivace_shards::metrics::gauge;
use vivace_shards::time::{sleep, unix_nanos};

use super::Joined;

/// Between two updates.
const PERIOD: Duration = Duration::from_secs(1);

/// Keeps them up to date. `own_queriers` is None in a process without a query frontend. Without a `cluster`, the process is its own
/// querier and live store.
pub async fn report_peers(own_queriers: Option<usize>, cluster: Option<(Rings, Arc<Joined>)>) {
    let live_stores = gauge(
        "tempo_querier_livestore_clients",
        "Healthy live stores that queries can use.",
    );
    let set = |healthy: usize, joined: usize| {
        live_stores.set(healthy as i64);
        if let Some(own) = own_queriers {
            let queriers = gauge(
                "tempo_query_frontend_connected_clients",
                "Queriers connected to this query frontend.",
            );
            queriers.set((own + joined) as i64);
        }
    };
    let Some((rings, joined)) = cluster else {
        return set(1, 0);
    };
    loop {
        let instances = rings.instances();
        let now = i64::try_from(unix_nanos() / 1_000_000_000).unwrap_or(i64::MAX);
        let healthy = instances
            .iter()
            .filter(|one| instances.is_healthy(one, now));
        set(healthy.count(), joined.now().len());
        sleep(PERIOD).await;
    }
}
