//! The background work of authentication: tokens and policies, OIDC keys, the audit log.

use std::sync::Arc;

use vivace_gateway::Gateway;
use vivace_shards::shutdown::Signal;
use vivace_shards::time::timeout;
use vivace_shards::{Class, spawn};

use super::{RunningModule, STEP_MAX, Shard};
use crate::modules::Module;

/// On one shard. It starts first and so stops last, when the audit log has the last requests.
pub fn start(shard: &Shard, gateway: Arc<Gateway>) -> RunningModule {
    let (health, loading) = (shard.health(Module::Server), Arc::clone(&gateway));
    health(Some("tokens and access policies are not loaded yet"));
    let loading = spawn(Class::Background, async move {
        loading.ready().await;
        health(None);
    });
    let stop = Signal::new();
    let stopped = stop.wait();
    // Not background work: revocations must not wait for a busy shard.
    let task = spawn(Class::Ingest, async move { gateway.run(stopped).await });
    let running = RunningModule::new(Module::Overrides, async move {
        stop.trigger("the listeners have stopped");
        Ok(timeout(STEP_MAX, task)
            .await
            .map_err(|_| "timed out writing the audit log")?)
    });
    running.with(loading)
}
