//! Starts the backend scheduler and the backend worker of a shard.

use std::rc::Rc;
use std::sync::Arc;

use vivace_backend::{CompactorJobs, Context, OwnScheduler, RemoteScheduler, RunningScheduler};
use vivace_backend_worker::Jobs;
use vivace_live_store_io::Message;
use vivace_querier::Querier;
use vivace_query_frontend_io::Queries;
use vivace_shards::BoxError;
use vivace_shards::peer::Peers;
use vivace_tenants::ShardLimits;

use super::{Role, Shard};
use crate::modules::State;
use crate::process::Process;
use crate::version;

pub fn context(process: &Process, limits: &Rc<ShardLimits>) -> Result<Context, BoxError> {
    Ok(Context {
        limits: Rc::clone(limits),
        storage: process.storage()?,
        blocklist: Arc::clone(&process.blocklist),
        query_blocklist: Arc::clone(&process.query_blocklist),
        redactions: Arc::clone(&process.redactions),
        merge_slots: process.merge_slots.clone(),
        has_retention: process.has_retention,
        build: version::REVISION,
    })
}

/// The scheduler runs on the first shard. `shards`: None in a cluster.
pub fn start_scheduler(
    shard: &Shard,
    queries: Queries,
    shards: Option<Peers<Message>>,
) -> Result<Role, BoxError> {
    const MODULE: &str = "backend-scheduler";
    let process = &shard.process;
    let mut running = None;
    if shard.id == 0 {
        let context = context(process, &shard.limits)?;
        let instance = format!("{}-{:08x}", process.host, process.since as u32);
        running = RunningScheduler::start(&context, &process.desk, instance, queries, shards);
    }
    shard.set(MODULE, State::Running);
    Ok(Role::new(MODULE, async move {
        if let Some(running) = running {
            running.stopped().await;
        }
        Ok(())
    }))
}

/// `shards`: None in a cluster.
pub fn start_worker(
    shard: &Shard,
    querier: Querier,
    shards: Option<Peers<Message>>,
) -> Result<Role, BoxError> {
    let process = &shard.process;
    let worker = format!("{}-{}", process.host, shard.id);
    let jobs: Rc<dyn Jobs> = match &process.cluster {
        None => Rc::new(OwnScheduler {
            desk: Arc::clone(&process.desk),
            worker,
        }),
        Some(cluster) => {
            let tls = cluster.clients.scheduler.clone();
            Rc::new(RemoteScheduler::new(&process.config, tls, worker))
        }
    };
    run_jobs(shard, "backend-worker", jobs, querier, shards)
}

/// A worker that takes compactions only.
pub fn start_compactor(shard: &Shard, querier: Querier) -> Result<Role, BoxError> {
    let process = &shard.process;
    let tls = process.cluster()?.clients.scheduler.clone();
    let jobs = CompactorJobs::new(&process.config, tls, &process.host, shard.id);
    if shard.id == 0 {
        tracing::info!(
            scheduler = process.config.backend_worker.backend_scheduler_addr,
            "a compactor runs compaction jobs only; retention, redaction and tenant indexes need a backend-worker"
        );
    }
    run_jobs(shard, "compactor", Rc::new(jobs), querier, None)
}

fn run_jobs(
    shard: &Shard,
    module: &'static str,
    jobs: Rc<dyn Jobs>,
    querier: Querier,
    shards: Option<Peers<Message>>,
) -> Result<Role, BoxError> {
    let context = context(&shard.process, &shard.limits)?;
    let work = vivace_backend::start_worker(&context, jobs, querier, shards);
    shard.set(module, State::Running);
    Ok(Role::new(module, async move {
        work.await;
        Ok(())
    }))
}
