//! The start sequence of every target. A target runs the steps of the modules that it has (`target.rs`).

use std::sync::Arc;

use futures_util::FutureExt as _;
use vivace_query_frontend_io::{Answers, Late};
use vivace_shards::BoxError;

use super::{
    Forwarding, Role, Shard, backend, block_builder, distributor, forwarder, live_store,
    metrics_generator, querier, query_frontend, sampler, servers,
};
use crate::api::Served;
use crate::modules::State;
use crate::process::Process;
use crate::request_log;
use crate::target::Target;

/// Starts the roles of a shard. They stop in the reverse order of the result.
pub async fn start(shard: &Shard) -> Result<Vec<Role>, BoxError> {
    let process = &shard.process;
    let target = process.target;
    check_ordinal(process)?;
    if target.has("store") || target.reads_policies() {
        // Blocks while it reads certificates, so it comes before the listeners.
        process.storage()?;
    }
    let mut roles = Vec::new();
    if let Some(settings) = &process.self_tracing {
        // It stops last, so that it exports the spans of the last requests.
        let flush =
            vivace_otlp_client::self_tracing::start(settings, &process.config, request_log::shown);
        roles.push(Role::new("overrides", flush.map(Ok)));
    }
    if let Some(gateway) = process.gateway()?.filter(|_| shard.id == 0) {
        roles.push(super::gateway::start(shard, gateway));
    }

    let (late, answers) = (Late::default(), Answers::default());
    let forwarding = Forwarding::new(process)?;
    let mut listeners = Some(listen(shard, &late, &answers, forwarding.clone())?);
    if target.is_part() {
        // Peers and probes get answers until the end.
        roles.extend(listeners.take());
    }
    roles.push(shard.housekeeping());
    roles.push(super::overrides::start(shard).await);
    if let Some(forwarding) = &forwarding {
        roles.push(forwarder::start(shard, &forwarding.forwarder).await?);
    }
    if shard.id == 0 && target.reads_policies() {
        roles.push(sampler::poll_bucket(shard)?);
    }
    if shard.id == 0 && matches!(target, Target::All | Target::Sampler) {
        roles.push(sampler::detect_anomalies(shard)?);
    }
    if target.has("partition-ring") {
        shard.set("partition-ring", State::Starting);
        process.cluster()?.rings()?.joined().await?;
        // A live store is of no use to others until it owns its partition.
        if target != Target::LiveStore {
            shard.set("partition-ring", State::Running);
        }
    }

    let log = match target {
        Target::All => Some(keep(&mut roles, live_store::start_log(shard).await?)),
        _ => None,
    };
    let querier = match target.has("store") {
        true => keep(&mut roles, querier::start(shard).await?),
        false => querier::without_blocks(shard),
    };
    // Whoever serves the shard's mailbox.
    let shards = match (&log, target) {
        (Some(log), _) => Some(live_store::start(shard, log, &querier).await?),
        (_, Target::LiveStore) => {
            Some(live_store::start_alone(shard, process.cluster()?, &querier).await?)
        }
        (_, Target::Querier) => Some(querier::serve(shard, process.cluster()?, &querier)?),
        _ => None,
    };
    let shards = shards.map(|started| keep(&mut roles, started));
    if let (Some(shards), Some(cluster)) = (&shards, &process.cluster) {
        answers.connect(
            shards.clone(),
            querier.clone(),
            Arc::clone(&cluster.shortfalls),
        );
    }
    if target == Target::LiveStore {
        if shard.id == 0 {
            roles.push(live_store::member(shard, process.cluster()?).await?);
        }
        shard.set("partition-ring", State::Running);
    }
    if target.has("block-builder") {
        roles.push(block_builder::start_alone(shard, process.cluster()?, querier.clone()).await?);
    }
    if process.writes_ingest_topic() {
        process
            .cluster()?
            .topic(&shard.health("distributor"))
            .await?;
    }
    let destination = || sampler::destination(shard, log.as_ref().zip(shards.as_ref()));
    let samplers = match (&log, target) {
        (Some(log), _) => Some(sampler::start(shard, log, destination()?, &querier).await?),
        (_, Target::Sampler) => {
            let cluster = process.cluster()?;
            let (role, node) = sampler::start_alone(shard, cluster, destination()?, &querier)?;
            let watching = (shard.id == 0).then(|| distributor::watch_ingest_topic(shard, cluster));
            Some((role.with(watching.transpose()?), node))
        }
        _ => None,
    };
    let samplers = samplers.map(|started| keep(&mut roles, started));
    if target.has("metrics-generator") {
        roles.push(match (&log, samplers) {
            (Some(log), Some(samplers)) => metrics_generator::start(shard, log, samplers)?,
            (_, Some(samplers)) => metrics_generator::start_in_sampler(shard, samplers).await?,
            (_, None) => metrics_generator::start_alone(shard, process.cluster()?).await?,
        });
    }
    // A single process stops taking queries before its live store stops.
    roles.extend(listeners);
    if let Some(log) = &log {
        roles.push(distributor::start(shard, destination()?, log.handle.partitions()).await?);
    } else if target.has("distributor") {
        let cluster = process.cluster()?;
        if shard.id == 0 {
            roles.extend(distributor::member(cluster)?);
        }
        roles.push(distributor::start_alone(shard, cluster, destination()?).await?);
    }

    // A query needs what every shard has committed.
    process.started.arrive();
    process.started.all().await;
    // Redactions look for traces everywhere, so a scheduler runs queries too.
    if target.has("query-frontend") || target.has("backend-scheduler") {
        let queries = query_frontend::connect(shard, &late, querier.clone(), shards.clone())?;
        if target.has("backend-scheduler") {
            roles.push(backend::start_scheduler(shard, queries, shards.clone())?);
        }
    }
    if target.has("compactor") {
        roles.push(backend::start_compactor(shard, querier)?);
    } else if target.has("backend-worker") {
        roles.push(backend::start_worker(shard, querier, shards)?);
    }
    Ok(roles)
}

/// Keeps a role that has started, and returns what it offers to later ones.
fn keep<T>(roles: &mut Vec<Role>, (role, offered): (Role, T)) -> T {
    roles.push(role);
    offered
}

/// Validates the instance ordinal before anything waits for Kafka.
fn check_ordinal(process: &Process) -> Result<(), BoxError> {
    match process.target {
        Target::LiveStore => {
            process.cluster()?.live_store_partition()?;
        }
        Target::BlockBuilder => {
            block_builder::assigned(&process.config.block_builder, &process.host)?;
        }
        Target::Sampler => {
            vivace_sampler_io::ordinal(&process.config, &process.host)?;
        }
        _ => {}
    }
    Ok(())
}

/// Opens the listeners for queries, peers and probes. Until `late` and `answers` are connected, they answer 503.
fn listen(
    shard: &Shard,
    late: &Late,
    answers: &Answers,
    forwarding: Option<Forwarding>,
) -> Result<Role, BoxError> {
    shard.set("server", State::Starting);
    let target = shard.process.target;
    let policies = shard.process.policies.clone();
    let is_sampled = move |tenant: &str| policies.has_or_had(tenant);
    let served = Served {
        frontend: match target.has("query-frontend") {
            true => Some(vivace_query_frontend_io::frontend(
                &shard.limits,
                late,
                is_sampled,
            )?),
            false => None,
        },
        samplers: sampler::client(shard),
        traces: late.clone(),
        answers: matches!(target, Target::Querier | Target::LiveStore).then(|| answers.clone()),
        forwarding,
    };
    let module = match target {
        Target::All => "query-frontend",
        _ => "server",
    };
    let role = servers::open(shard, module, &served)?;
    shard.set("server", State::Running);
    Ok(role)
}
