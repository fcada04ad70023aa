//! The limits of tenants, user-configurable overrides, and other background work of every target.

use std::sync::Arc;
use std::time::Duration;

use vivace_admission::memory_guard;
use vivace_config::MemoryPlan;
use vivace_distributor::usage::Usage;
use vivace_overrides::Overrides;
use vivace_querier::QuerierCaches;
use vivace_shards::time::timeout;
use vivace_shards::{Class, driver_name, shutdown, spawn};
use vivace_tenants::SharedLimits;

use super::{RunningModule, Shard, query_frontend};
use crate::cluster::Cluster;
use crate::modules::{Module, State};
use crate::settings;

/// Longest wait for the stored overrides at a start. Ingest must not wait for a store that is down.
const PATIENCE: Duration = Duration::from_secs(5);

/// Reloads the limits, watches memory that no budget counts, and updates the gauges of peers.
pub fn housekeeping(
    shard: &Shard,
    limits: &Arc<SharedLimits>,
    caches: &Arc<QuerierCaches>,
    cluster: Option<&Cluster>,
) -> RunningModule {
    let mut tasks = Vec::new();
    let memory = shard.memory;
    if memory.process > 0 && driver_name() != "sim" {
        tasks.push(spawn(Class::Ingest, memory_guard::give_back()));
        if shard.id == 0 {
            let (config, shards) = (Arc::clone(&shard.config), vivace_shards::shard_count());
            let replan = move || MemoryPlan::new(&config, false, settings::memory(&config), shards);
            let caches = Arc::clone(caches);
            let reserved = move || caches.bytes().saturating_sub(caches.used());
            tasks.push(spawn(
                Class::Ingest,
                memory_guard::watch(memory, reserved, replan),
            ));
        }
    }
    if shard.id == 0 {
        let (limits, stop) = (Arc::clone(limits), shutdown::Signal::new());
        tasks.push(spawn(Class::Background, async move {
            limits.reload(stop).await
        }));
        tasks.push(spawn(Class::Background, vivace_tenants::watch_departures()));
        tasks.extend(query_frontend::start_peer_gauges(shard.target, cluster));
    }
    shard.set(Module::Overrides, State::Running);
    RunningModule::holding(Module::Overrides, tasks)
}

/// Polls the overrides and purges usage series. Whoever applies overrides to spans waits for the first poll.
pub async fn start(
    shard: &Shard,
    overrides: Option<&Overrides>,
    usage: Option<&Usage>,
) -> RunningModule {
    let mut tasks = Vec::new();
    if shard.id == 0 {
        tasks.extend(overrides.map(|overrides| spawn(Class::Background, overrides.clone().run())));
        tasks.extend(usage.map(|usage| spawn(Class::Background, usage.clone().run())));
    }
    if let Some(overrides) = overrides
        && (shard.target.receives() || shard.target.has(Module::MetricsGenerator))
    {
        let _ = timeout(PATIENCE, overrides.until_loaded()).await;
    }
    RunningModule::holding(Module::Overrides, tasks)
}
