//! Takes spans in and sends them to the owners of their partitions.

mod topic;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use vivace_distributor::{self as distributor, Intake, Route, Service};
use vivace_sampler_io::{Destination, Gateway};
use vivace_shards::http::Router;
use vivace_shards::time::timeout;
use vivace_shards::{BoxError, Class, Task, spawn};
use vivace_tenants::ShardLimits;

use super::servers::Servers;
use super::{Role, Shard};
use crate::api;
use crate::cluster::{self, Cluster};
use crate::listeners::Surface;
use crate::modules::State;
use crate::process::Process;
use crate::{gate, settings};

/// What `/ready` says when nothing listens for spans.
const NO_RECEIVER: &str =
    "no receiver is listening; add otlp, jaeger, zipkin or kafka to distributor.receivers";
/// How long receivers wait at a start until the sampling policies are read.
const POLICIES_PATIENCE: Duration = Duration::from_secs(2);

/// Where the requests of a tenant go.
type Routing = Rc<dyn Fn(&str) -> Route>;

/// Sends spans to the shards of this process, or through its samplers. `partitions`: of the ingest log.
pub async fn start(
    shard: &Shard,
    destination: Destination,
    partitions: u32,
) -> Result<Role, BoxError> {
    let gateway = gateway(shard, destination, partitions).await;
    receive(shard, gateway, || 1)
}

async fn gateway(shard: &Shard, destination: Destination, partitions: u32) -> Routing {
    let gateway = Gateway::new(Arc::clone(&shard.process.sampling), destination, partitions);
    if gateway.has_adaptive_log() {
        // Without them, all tenants' spans wait in the adaptive log.
        let _ = timeout(POLICIES_PATIENCE, shard.process.policies.until_known()).await;
    }
    Rc::new(move |tenant| gateway.route(tenant))
}

/// A distributor or a sampler gateway of a cluster. Its ingest topic is open.
pub async fn start_alone(
    shard: &Shard,
    cluster: &Cluster,
    destination: Destination,
) -> Result<Role, BoxError> {
    let process = &shard.process;
    let route = match (&process.sampling.topics, destination) {
        (Some(topics), destination) => {
            cluster::open(&topics.spans, &shard.health("distributor")).await?;
            gateway(shard, destination, 0).await
        }
        (None, Destination::Log(sink)) => {
            Rc::new(move |_: &str| Route::Partitions(Rc::clone(&sink)))
        }
        (None, Destination::Otlp(_)) => {
            return Err("internal error: a distributor does not forward".into());
        }
    };
    let rings = cluster.rings()?.clone();
    let mut role = receive(shard, route, move || rings.limit_shares())?;
    // Without a receiver it is not ready in any case.
    if shard.id == 0 && has_receiver(process) {
        let mut watching = Vec::from_iter(watch_ingest_topic(shard, cluster)?);
        if let Some(topics) = &process.sampling.topics {
            let needed = process.config.adaptive_traces.partitions;
            let check = move |partitions| topic::too_few_for_sampling(partitions, needed);
            let watch = topic::watch(
                topics.spans.clone(),
                check,
                "distributor",
                Arc::clone(process),
            );
            watching.push(spawn(Class::Background, watch));
        }
        role = role.with(watching);
    }
    Ok(role)
}

/// For a process that writes to the ingest topic, unless it forwards to an endpoint instead.
pub fn watch_ingest_topic(shard: &Shard, cluster: &Cluster) -> Result<Option<Task<()>>, BoxError> {
    if !shard.process.writes_ingest_topic() {
        return Ok(None);
    }
    let (kafka, rings) = (cluster.kafka()?.clone(), cluster.rings()?.clone());
    kafka.export_producer_metrics();
    let check =
        move |partitions| topic::missing_partition(partitions, topic::highest_active(&rings));
    let module = if shard.process.target.receives() {
        "distributor"
    } else {
        "sampler"
    };
    let watch = topic::watch(kafka, check, module, Arc::clone(&shard.process));
    Ok(Some(spawn(Class::Background, watch)))
}

/// Stops after the receivers: this distributor has no share of the limits of rates any more.
pub fn member(cluster: &Cluster) -> Result<Option<Role>, BoxError> {
    let rings = cluster.rings()?.clone();
    Ok(rings.distributors().map(|_| {
        Role::new("partition-ring", async move {
            rings.leave().await;
            Ok(())
        })
    }))
}

/// `shares`: by what the limits of rates are divided.
fn receive(
    shard: &Shard,
    route: Routing,
    shares: impl Fn() -> u64 + Clone + 'static,
) -> Result<Role, BoxError> {
    shard.set("distributor", State::Starting);
    let process = &shard.process;
    let mut servers = Servers::default();
    let (observers, drain) = super::overrides::observers(shard);
    let service = |config| {
        let (limits, shares, route) = (Rc::clone(&shard.limits), shares.clone(), Rc::clone(&route));
        let service = Service::new(
            config,
            Arc::clone(&process.distributor),
            move |tenant| limits_of(&limits, tenant, shares()),
            move |tenant| route(tenant),
        );
        (observers.iter()).for_each(|observer| service.observe(Rc::clone(observer)));
        service
    };
    for listener in &process.listeners {
        let mut config = settings::distributor(&process.config);
        let gate = Rc::new(gate::of(shard));
        let router = match &listener.surface {
            Surface::OtlpHttp(http) => {
                config.http_max_body_bytes = http.max_body_bytes;
                config.http = http.receiver.clone();
                distributor::router(&service(config), gate)?
            }
            Surface::OtlpGrpc(largest) => {
                config.grpc_max_message_bytes = *largest;
                let grpc = distributor::grpc_server(&service(config));
                let grpc = grpc
                    .health(process.health.clone())
                    .reflection(api::DESCRIPTORS)?;
                Router::new(gate).mount_grpc(grpc)
            }
            _ => continue,
        };
        servers.add(listener, router)?;
    }
    let intake: Rc<dyn Intake> = Rc::new(service(settings::distributor(&process.config)));
    super::receivers::start(shard, &mut servers, &intake)?;
    if has_receiver(process) {
        shard.set("distributor", State::Running);
    } else {
        process.modules.lacks("distributor", NO_RECEIVER);
        if shard.id == 0 {
            tracing::error!(
                msg = "the distributor cannot receive spans",
                why = NO_RECEIVER
            );
        }
    }
    let role = Role::new("distributor", async move {
        let stopped = servers.stop().await;
        drain.await;
        stopped
    });
    Ok(role.stopped_together(|process| &process.ingest_stopped))
}

fn has_receiver(process: &Process) -> bool {
    let (config, mut listeners) = (&process.config, process.listeners.iter());
    let others = config.distributor.receivers.without_credentials();
    listeners.any(|listener| listener.surface.is_ingest())
        || (config.starts_receivers_without_credentials() && !others.is_empty())
}

fn limits_of(limits: &ShardLimits, tenant: &str, shares: u64) -> distributor::TenantLimits {
    let limits = limits.of(tenant);
    distributor::TenantLimits {
        // A limit never becomes none.
        rate_limit_bytes: limits.rate_limit_bytes.div_ceil(shares),
        burst_size_bytes: limits.burst_size_bytes,
        max_attribute_bytes: limits.limits.ingestion.max_attribute_bytes,
        artificial_delay: limits.artificial_delay,
        retry_info_enabled: limits.limits.ingestion.retry_info_enabled.unwrap_or(true),
    }
}
