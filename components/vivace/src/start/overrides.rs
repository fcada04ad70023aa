//! User-configurable overrides, the usage tracker and forwarders.

use std::rc::Rc;
use std::time::Duration;

use vivace_distributor::Observer;
use vivace_distributor::observers::{Forwarders, Tracker};
use vivace_shards::time::timeout;
use vivace_shards::{Class, spawn};

use super::{Role, Shard};

/// Longest wait for the stored overrides at a start. Ingest must not wait for a store that is down.
const PATIENCE: Duration = Duration::from_secs(5);

/// Polls the overrides and purges usage series. Whoever applies overrides to spans waits for the first poll.
pub async fn start(shard: &Shard) -> Role {
    let process = &shard.process;
    let mut tasks = Vec::new();
    if shard.id == 0 {
        let (overrides, usage) = (process.overrides.clone(), process.usage.clone());
        tasks.extend(overrides.map(|overrides| spawn(Class::Background, overrides.run())));
        tasks.extend(usage.map(|usage| spawn(Class::Background, usage.run())));
    }
    if let Some(overrides) = &process.overrides
        && (process.target.receives() || process.target.has("metrics-generator"))
    {
        let _ = timeout(PATIENCE, overrides.until_loaded()).await;
    }
    Role::new("overrides", async { Ok(()) }).with(tasks)
}

/// What sees the accepted requests of a shard, and what drains it after the receivers have stopped.
pub fn observers(shard: &Shard) -> (Vec<Rc<dyn Observer>>, impl Future<Output = ()> + use<>) {
    let (process, limits) = (&shard.process, || Rc::clone(&shard.limits));
    let forwarders = Rc::new(Forwarders::new(&process.forwarders, limits()));
    let mut observers: Vec<Rc<dyn Observer>> = Vec::new();
    if !process.forwarders.is_empty() {
        observers.push(forwarders.clone());
    }
    if let Some(usage) = process.usage.clone() {
        observers.push(Rc::new(Tracker::new(usage, limits())));
    }
    (observers, async move { forwarders.drain().await })
}
