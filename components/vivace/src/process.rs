//! What all shards of the process share, made before they start.

use std::sync::{Arc, OnceLock};

use vivace_backend::Desk;
use vivace_backend_worker::MergeSlots;
use vivace_config::{Config, tenant};
use vivace_distributor::observers::{ForwarderSettings, Usage};
use vivace_gateway::Gateway;
use vivace_live_store_io::Inboxes;
use vivace_overrides::Overrides;
use vivace_policy_store::Policies;
use vivace_redaction::Redactions;
use vivace_sampler_io::Topics;
use vivace_shards::BoxError;
use vivace_shards::grpc::health::Health;
use vivace_shards::time::unix_nanos;
use vivace_storage::{Blocklist, Error as StorageError, Storage};
use vivace_tenants::SharedLimits;

use crate::barrier::Barrier;
use crate::cluster::Cluster;
use crate::listeners::Listener;
use crate::memory_plan::MemoryPlan;
use crate::modules::Modules;
use crate::target::Target;

/// What the configuration itself does not say.
#[derive(Clone, Copy, Debug, Default)]
pub struct Given {
    /// Variables of the environment stand in the files of limits.
    pub expand_env: bool,
    /// Somebody has said for how long blocks are kept.
    pub has_retention: bool,
}

/// The process, as every shard sees it.
pub struct Process {
    /// The name of the machine.
    pub host: String,
    /// When this was made, in nanoseconds since 1970.
    pub since: u64,
    /// The configuration as it was loaded.
    pub config: Arc<Config>,
    /// The whole server, or a part of a cluster.
    pub target: Target,
    /// What a part of a cluster needs of the others.
    pub cluster: Option<Cluster>,
    /// Number of shards.
    pub shards: usize,
    /// What of the memory each part may have.
    pub memory: MemoryPlan,
    /// Where to listen.
    pub listeners: Vec<Listener>,
    /// Limits of tenants.
    pub limits: Arc<SharedLimits>,
    /// User-configurable overrides, if they are enabled. A gateway applies none.
    pub overrides: Option<Overrides>,
    /// The usage tracker and the forwarders of a process that receives spans.
    pub usage: Option<Usage>,
    pub forwarders: Vec<ForwarderSettings>,
    /// The sampling policies of all tenants.
    pub policies: Policies,
    /// The sampler's part that all shards share.
    pub sampling: Arc<vivace_sampler_io::Shared>,
    /// States of modules.
    pub modules: Modules,
    /// Mailboxes.
    pub inboxes: Arc<Inboxes>,
    /// `grpc.health.v1`.
    pub health: Health,
    /// The log's part that all shards share.
    pub log: vivace_ingest_log::Shared,
    /// The live store's part that all shards share.
    pub live_store: Arc<vivace_live_store::Shared>,
    /// The distributor's part that all shards share.
    pub distributor: Arc<vivace_distributor::Shared>,
    /// The consumers of the Kafka receivers. Only a server has any.
    pub kafka_receivers: vivace_distributor::kafka_receiver::Receivers,
    /// Bloom filters and opened blocks.
    pub caches: Arc<vivace_querier::Caches>,
    /// Caches that queriers share.
    pub cache_servers: Option<vivace_cache::Caches>,
    /// The blocks that this process works on.
    pub blocklist: Arc<Blocklist>,
    /// The blocks that queries see: the same list, except in a cluster's scheduler, whose own lacks fresh blocks.
    pub query_blocklist: Arc<Blocklist>,
    /// Traces that are being removed.
    pub redactions: Arc<Redactions>,
    /// The way to the backend-scheduler.
    pub desk: Arc<Desk>,
    pub merge_slots: MergeSlots,
    /// The way to the readers of the metrics generator.
    pub generator: vivace_metrics_generator::service::Shared,
    /// Whether somebody has said for how long blocks are kept.
    pub has_retention: bool,
    /// None unless the environment asks for traces of the process itself.
    pub self_tracing: Option<vivace_otlp_client::self_tracing::Settings>,
    /// The paths of the HTTP port, as the table of endpoints has them.
    pub endpoints: OnceLock<Vec<String>>,
    gateway: OnceLock<Result<Arc<Gateway>, String>>,
    storage: OnceLock<Result<Storage, StorageError>>,
    /// All shards have replayed: from here on the process is ready.
    pub started: Barrier,
    /// No shard takes requests to ingest any more.
    pub ingest_stopped: Barrier,
    /// No shard takes queries any more.
    pub queries_stopped: Barrier,
    /// The last samples of metrics are made.
    pub metrics_stopped: Barrier,
    /// No shard forwards kept spans any more.
    pub sampling_stopped: Barrier,
}

/// Queries do without a cache that can't be used as it is configured, and the log says why.
fn cache_servers(config: &Config, target: Target) -> Option<vivace_cache::Caches> {
    if !matches!(
        target,
        Target::All | Target::Querier | Target::QueryFrontend
    ) {
        return None;
    }
    vivace_cache::Caches::start(&config.cache).unwrap_or_else(|error| {
        tracing::error!(%error, "failed to start the configured caches; continuing without them");
        None
    })
}

impl Process {
    /// For a number of shards. `seed` is any secret number.
    pub fn new(
        config: Arc<Config>,
        given: Given,
        shards: usize,
        listeners: Vec<Listener>,
        seed: u64,
    ) -> Result<Self, BoxError> {
        let memory = MemoryPlan::of_process(&config, shards);
        let host = rustix::system::uname();
        let host = host.nodename().to_string_lossy().into_owned();
        // Its name has been checked with the configuration.
        let target = Target::parse(&config.target).unwrap_or(Target::All);
        let cluster = match target.is_part() {
            true => Some(Cluster::start(&config, target, &host)?),
            false => None,
        };
        let check = vivace_policy_store::check_overrides;
        let limits = Arc::new(SharedLimits::start_with(
            Arc::clone(&config),
            given.expand_env,
            check,
        )?);
        let (policies, redactions) = (Policies::new(Arc::clone(&limits))?, Arc::default());
        let has_kafka = cluster
            .as_ref()
            .is_some_and(|cluster| target.samples() || cluster.kafka().is_ok());
        let topics =
            (has_kafka && target.reads_policies()).then(|| Topics::new(&config, target.samples()));
        let known = (policies.clone(), Arc::clone(&redactions));
        let sampling = vivace_sampler_io::Shared::new(
            Arc::clone(&config),
            known,
            topics.transpose()?,
            target.samples(),
            shards,
            memory.anomalies,
        )?;
        let blocklist = Arc::new(Blocklist::new());
        let identity = vivace_otlp_client::self_tracing::Identity {
            target: &config.target,
            version: crate::version::VIVACE_VERSION,
            host: &host,
        };
        Ok(Self {
            self_tracing: vivace_otlp_client::self_tracing::Settings::from_environment(&identity),
            host,
            target,
            cluster,
            since: unix_nanos(),
            shards,
            memory,
            caches: vivace_querier::Caches::new(memory.block_cache),
            cache_servers: cache_servers(&config, target),
            query_blocklist: match target {
                Target::BackendScheduler => Arc::new(Blocklist::new()),
                _ => Arc::clone(&blocklist),
            },
            blocklist,
            endpoints: OnceLock::new(),
            gateway: OnceLock::new(),
            storage: OnceLock::new(),
            redactions,
            desk: Arc::default(),
            merge_slots: MergeSlots::new(shards, !target.is_part()),
            generator: vivace_metrics_generator::service::Shared::new(shards),
            has_retention: given.has_retention,
            overrides: match target {
                Target::Gateway => None,
                _ => Overrides::open(&limits),
            },
            usage: Usage::new(&config).filter(|_| target.receives()),
            forwarders: match target.receives() {
                true => ForwarderSettings::all(&config),
                false => Vec::new(),
            },
            listeners,
            policies,
            sampling,
            limits,
            modules: Modules::new(target.modules(), shards),
            inboxes: Arc::new(Inboxes::new(shards)),
            health: Health::new(),
            log: vivace_ingest_log::Shared::new(),
            live_store: vivace_live_store::Shared::new(seed, tenant::SINGLE_TENANT),
            distributor: vivace_distributor::Shared::new(seed, tenant::SINGLE_TENANT),
            kafka_receivers: vivace_distributor::kafka_receiver::Receivers::default(),
            started: Barrier::new(shards),
            ingest_stopped: Barrier::new(shards),
            queries_stopped: Barrier::new(shards),
            metrics_stopped: Barrier::new(shards),
            sampling_stopped: Barrier::new(shards),
            config,
        })
    }

    /// Fails in a single process.
    pub fn cluster(&self) -> Result<&Cluster, BoxError> {
        let cluster = self.cluster.as_ref();
        cluster.ok_or_else(|| "internal error: target all is not part of a cluster".into())
    }

    /// Whether it produces records for Kafka's ingest topic.
    pub fn writes_ingest_topic(&self) -> bool {
        match self.target {
            Target::Distributor => true,
            Target::SamplerGateway | Target::Sampler => {
                self.config.adaptive_traces.forward.endpoint.is_empty()
            }
            _ => false,
        }
    }

    /// What authenticates clients, made by the shard that asks first. None where that is off, or done by another process.
    pub fn gateway(&self) -> Result<Option<Arc<Gateway>>, String> {
        let is_here = matches!(self.target, Target::All | Target::Gateway);
        let make = || {
            Gateway::new(Arc::clone(&self.config), &self.host).map_err(|error| error.to_string())
        };
        (self.config.gateway.enabled && is_here)
            .then(|| self.gateway.get_or_init(make).clone())
            .transpose()
    }

    /// The store of blocks, opened by the shard that asks first.
    pub fn storage(&self) -> Result<Storage, StorageError> {
        self.storage
            .get_or_init(|| Storage::open(&self.config.storage.trace))
            .clone()
    }
}
