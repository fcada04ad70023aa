//! Takes spans in and sends them to the owners of their partitions.

mod topic;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use vivace_config::Config;
use vivace_config::tenant::SINGLE_TENANT;
use vivace_distributor::forwarders::{ForwarderSettings, Forwarders};
use vivace_distributor::kafka_receiver::KafkaReceivers;
use vivace_distributor::usage::{Tracker, Usage};
use vivace_distributor::{
    self as distributor, DistributorService, Intake, PushRoute, RequestObserver,
};
use vivace_policy_store::PolicyStore;
use vivace_sampler_gateway::SamplerGateway;
use vivace_sampler_io::{SamplingState, SpanDestination};
use vivace_shards::http::Router;
use vivace_shards::time::timeout;
use vivace_shards::{BoxError, Class, Task, spawn};
use vivace_tenants::ShardLimits;

use super::servers::Servers;
use super::{RunningModule, Shard};
use crate::api;
use crate::cluster::{self, Cluster};
use crate::listeners::Surface;
use crate::modules::{Module, State};
use crate::target::Target;
use crate::{gate, settings};

const MODULE: Module = Module::Distributor;
/// What `/ready` says when nothing listens for spans.
const NO_RECEIVER: &str =
    "no receiver is listening; add otlp, jaeger, zipkin or kafka to distributor.receivers";
/// How long receivers wait at a start until the sampling policies are read.
const POLICIES_PATIENCE: Duration = Duration::from_secs(2);

/// Where the requests of a tenant go.
pub type Routing = Rc<dyn Fn(&str) -> PushRoute>;

/// What all shards share of the distributor.
pub struct DistributorState {
    shared: Arc<distributor::SharedDistributorState>,
    /// The usage tracker and the forwarders of a process that receives spans.
    pub usage: Option<Usage>,
    forwarders: Vec<ForwarderSettings>,
    /// The consumers of the Kafka receivers. Only a server has any.
    pub kafka_receivers: Arc<KafkaReceivers>,
}

impl DistributorState {
    /// `seed` is any secret number.
    pub fn new(config: &Arc<Config>, target: Target, seed: u64) -> Self {
        Self {
            usage: Usage::new(config).filter(|_| target.receives()),
            forwarders: match target.receives() {
                true => ForwarderSettings::all(config),
                false => Vec::new(),
            },
            shared: distributor::SharedDistributorState::new(seed, SINGLE_TENANT),
            kafka_receivers: Arc::default(),
        }
    }
}

/// Sends the spans of tenants with sampling policies to the adaptive log, and the others to `destination`. `partitions`: of the
/// embedded log.
pub async fn through_samplers(
    sampling: &Arc<SamplingState>,
    policies: &PolicyStore,
    destination: SpanDestination,
    partitions: u32,
) -> Routing {
    let gateway = SamplerGateway::new(Arc::clone(sampling), destination, partitions);
    if gateway.has_adaptive_log() {
        // Without them, all tenants' spans wait in the adaptive log.
        let _ = timeout(POLICIES_PATIENCE, policies.until_known()).await;
    }
    Rc::new(move |tenant| gateway.route(tenant))
}

/// The distributor of a single process.
pub fn start(
    shard: &Shard,
    state: &DistributorState,
    route: Routing,
) -> Result<RunningModule, BoxError> {
    receive(shard, state, route, || 1)
}

/// A distributor or a sampler gateway of a cluster. Its ingest topic is open.
pub async fn start_microservice(
    shard: &Shard,
    state: &DistributorState,
    cluster: &Cluster,
    sampling: &Arc<SamplingState>,
    policies: &PolicyStore,
    destination: SpanDestination,
) -> Result<RunningModule, BoxError> {
    let route = match (&sampling.topics, destination) {
        (Some(topics), destination) => {
            cluster::open(&topics.spans, &shard.health(MODULE)).await?;
            through_samplers(sampling, policies, destination, 0).await
        }
        (None, SpanDestination::Log(sink)) => {
            Rc::new(move |_: &str| PushRoute::Partitions(Rc::clone(&sink)))
        }
        (None, SpanDestination::Otlp(_)) => {
            return Err("internal error: a distributor does not forward".into());
        }
    };
    let rings = cluster.rings()?.clone();
    let samplers = super::sampler::client(sampling, Some(cluster));
    let diversion = samplers.announce_diversion().await;
    let mut running = receive(shard, state, route, move || rings.limit_shares())?.with(diversion);
    // Without a receiver it is not ready in any case.
    if shard.id == 0 && has_receiver(shard) {
        let mut watching = Vec::from_iter(watch_ingest_topic(shard, cluster, MODULE)?);
        if let Some(topics) = &sampling.topics {
            let needed = shard.config.adaptive_traces.partitions;
            let check = move |partitions| topic::too_few_for_sampling(partitions, needed);
            let modules = Arc::clone(&shard.modules);
            let watch = topic::watch(topics.spans.clone(), check, MODULE, modules);
            watching.push(spawn(Class::Background, watch));
        }
        running = running.with(watching);
    }
    Ok(running)
}

/// Whether the process produces records for Kafka's ingest topic.
fn writes_ingest_topic(shard: &Shard) -> bool {
    match shard.target {
        Target::Distributor => true,
        Target::SamplerGateway | Target::Sampler | Target::Replica => {
            shard.config.adaptive_traces.forward.endpoint.is_empty()
        }
        _ => false,
    }
}

/// Waits for the ingest topic, unless the process forwards to an endpoint instead.
pub async fn open_ingest_topic(shard: &Shard, cluster: &Cluster) -> Result<(), BoxError> {
    if writes_ingest_topic(shard) {
        cluster.topic(&shard.health(MODULE)).await?;
    }
    Ok(())
}

/// On the first shard of a process that writes to the ingest topic: `module` is not ready while the topic is unusable.
pub fn watch_ingest_topic(
    shard: &Shard,
    cluster: &Cluster,
    module: Module,
) -> Result<Option<Task<()>>, BoxError> {
    if shard.id != 0 || !writes_ingest_topic(shard) {
        return Ok(None);
    }
    let (kafka, rings) = (cluster.kafka()?.clone(), cluster.rings()?.clone());
    kafka.export_producer_metrics();
    let check =
        move |partitions| topic::missing_partition(partitions, topic::highest_active(&rings));
    let watch = topic::watch(kafka, check, module, Arc::clone(&shard.modules));
    Ok(Some(spawn(Class::Background, watch)))
}

/// A new replica is not ready before the ring has an active partition, since it would refuse spans.
pub fn await_active_partition(shard: &Shard, cluster: &Cluster) -> Result<Task<()>, BoxError> {
    let (rings, health) = (
        cluster.rings()?.clone(),
        shard.health(Module::PartitionRing),
    );
    health(Some("no partition is active yet"));
    Ok(spawn(Class::Background, async move {
        let mut changes = rings.changes();
        while topic::highest_active(&rings).is_none() {
            changes.next().await;
        }
        health(None);
    }))
}

/// Stops after the receivers: this distributor has no share of the limits of rates any more.
pub fn ring_member(cluster: &Cluster) -> Result<Option<RunningModule>, BoxError> {
    let rings = cluster.rings()?.clone();
    Ok(rings.distributors().map(|_| {
        RunningModule::new(Module::PartitionRing, async move {
            rings.leave().await;
            Ok(())
        })
    }))
}

/// `shares`: by what the limits of rates are divided.
fn receive(
    shard: &Shard,
    state: &DistributorState,
    route: Routing,
    shares: impl Fn() -> u64 + Clone + 'static,
) -> Result<RunningModule, BoxError> {
    shard.set(MODULE, State::Starting);
    let mut servers = Servers::default();
    let limits = || Rc::clone(&shard.limits);
    let forwarders = Rc::new(Forwarders::new(&state.forwarders, limits()));
    let mut observers: Vec<Rc<dyn RequestObserver>> = Vec::new();
    if !state.forwarders.is_empty() {
        observers.push(forwarders.clone());
    }
    if let Some(usage) = state.usage.clone() {
        observers.push(Rc::new(Tracker::new(usage, limits())));
    }
    let service = |config| {
        let (limits, shares, route) = (limits(), shares.clone(), Rc::clone(&route));
        let service = DistributorService::new(
            config,
            Arc::clone(&state.shared),
            move |tenant| limits_of(&limits, tenant, shares()),
            move |tenant| route(tenant),
        );
        (observers.iter()).for_each(|observer| service.observe(Rc::clone(observer)));
        service
    };
    for listener in shard.listeners.iter() {
        let mut config = settings::distributor(&shard.config);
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
                    .health(shard.grpc_health.clone())
                    .reflection(api::DESCRIPTORS)?;
                Router::new(gate).mount_grpc(grpc)
            }
            _ => continue,
        };
        servers.add(listener, router)?;
    }
    let intake: Rc<dyn Intake> = Rc::new(service(settings::distributor(&shard.config)));
    super::receivers::start(shard, &mut servers, &state.kafka_receivers, &intake)?;
    if has_receiver(shard) {
        shard.set(MODULE, State::Running);
    } else {
        shard.modules.lacks(MODULE, NO_RECEIVER);
        if shard.id == 0 {
            tracing::error!(
                msg = "the distributor cannot receive spans",
                error = NO_RECEIVER
            );
        }
    }
    let running = RunningModule::new(MODULE, async move {
        let stopped = servers.stop().await;
        forwarders.drain().await;
        stopped
    });
    Ok(running.stopped_together(|barriers| &barriers.ingest_stopped))
}

fn has_receiver(shard: &Shard) -> bool {
    let (config, mut listeners) = (&shard.config, shard.listeners.iter());
    let others = config.distributor.receivers.without_credentials();
    listeners.any(|listener| listener.surface.is_ingest())
        || (config.starts_receivers_without_credentials() && !others.is_empty())
}

fn limits_of(limits: &ShardLimits, tenant: &str, shares: u64) -> distributor::DistributorLimits {
    let limits = limits.of(tenant);
    distributor::DistributorLimits {
        // A limit never becomes none.
        rate_limit_bytes: limits.rate_limit_bytes.div_ceil(shares),
        burst_size_bytes: limits.burst_size_bytes,
        max_attribute_bytes: limits.limits.ingestion.max_attribute_bytes,
        attribute_limits: (!limits.attribute_limits.is_empty())
            .then(|| limits.attribute_limits.clone()),
        artificial_delay: limits.artificial_delay,
        retry_info_enabled: limits.limits.ingestion.retry_info_enabled.unwrap_or(true),
    }
}
