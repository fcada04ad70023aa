//! What a process needs where it is one of several: the ingest log on Kafka, the rings, and whom to ask.

mod clients;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use vivace_backend_scheduler::RedactionRelay;
use vivace_block_builder::partition::ReportedSkips;
use vivace_commits::Mirror;
use vivace_config::Config;
use vivace_follower::HealthReporter;
use vivace_gateway_proxy::{ClusterKeys, Upstreams};
use vivace_kafka::{Kafka, TopicMetadata};
use vivace_messages::Shortfalls;
use vivace_metrics_generator_io::GroupAssignment;
use vivace_query_frontend_io::{Connections, Joined};
use vivace_ring::{Instance, RingSettings, Rings};
use vivace_shards::time::sleep;
use vivace_shards::{BoxError, Class};

pub use self::clients::Clients;
use crate::modules::Module;
use crate::target::Target;

/// Between two tries to reach Kafka at a start, and after how many of them the failure is logged again.
const KAFKA_PAUSE: Duration = Duration::from_secs(1);
const TRIES_PER_LOG: u64 = 60;

/// Made before the shards start; clones share everything.
#[derive(Clone)]
pub struct Cluster {
    /// None: a gateway, or a backend scheduler or worker whose configuration has no topic.
    kafka: Option<Kafka>,
    /// None where nobody is asked by partition.
    rings: Option<Rings>,
    /// How others are spoken to.
    pub clients: Clients,
    /// None without `gateway.enabled`.
    keys: Option<ClusterKeys>,
    /// Where a gateway forwards to.
    pub upstreams: Option<Arc<Upstreams>>,
    /// Queriers that have told this front end of themselves.
    pub queriers: Arc<Joined>,
    /// The partitions of this process as a metrics generator.
    pub assigned: Arc<GroupAssignment>,
    /// This process as a live store.
    instance: Arc<Instance>,
    is_replica: bool,
    /// Before this offset of its partition no query needs a live store.
    /// Relaxed: it guards no other memory, and a stale offset only delays a scale down.
    pub released: Arc<AtomicU64>,
    /// What this process has left out as a live store.
    pub shortfalls: Arc<Shortfalls>,
    /// What it has reported as lost as a block builder.
    pub skips: Arc<ReportedSkips>,
}

/// The file that says that a live store gives up its partition when it stops.
pub fn marker(config: &Config) -> PathBuf {
    Path::new(&config.live_store.shutdown_marker_dir).join("shutdown-requested.txt")
}

/// Opens a topic. Kafka is waited for, and so is an operator who has to create the topic or an ACL.
pub async fn open(kafka: &Kafka, health: &HealthReporter) -> Result<TopicMetadata, BoxError> {
    let mut attempts = 0;
    loop {
        match kafka.open().await {
            Err(error) if error.is_waited_for() => {
                health(Some(&error.to_string()));
                if attempts % TRIES_PER_LOG == 0 {
                    tracing::warn!(%error, attempts, "failed to open the Kafka topic; retrying");
                }
                attempts += 1;
                sleep(KAFKA_PAUSE).await;
            }
            opened => {
                health(None);
                return Ok(opened?);
            }
        }
    }
}

/// Components that only write to the topic need no key for it, and no right on the block builders' group.
fn ingest_topic(config: &Config, target: Target) -> Result<Kafka, vivace_kafka::Error> {
    let kafka = Kafka::new(&config.ingest.kafka)?;
    Ok(match target {
        Target::Distributor | Target::SamplerGateway | Target::Sampler => kafka,
        _ => kafka.finding_key_in(Mirror::KEY),
    })
}

impl Cluster {
    /// Begins to follow the rings, where the target needs them.
    pub fn start(config: &Config, target: Target, host: &str) -> Result<Self, BoxError> {
        let settings = RingSettings::new(config, host);
        let needs_rings = target.has(Module::PartitionRing);
        let rings = match needs_rings {
            true => Some(Rings::start(settings.clone())?),
            false => None,
        };
        let is_gateway = target == Target::Gateway;
        let has_kafka = !config.ingest.kafka.topic.is_empty() && !is_gateway;
        let keys = || ClusterKeys::open(&config.gateway.cluster_key_file);
        let upstreams = || Upstreams::new(config).map(Arc::new);
        Ok(Self {
            instance: Arc::new(settings.instance()),
            is_replica: target == Target::Replica,
            kafka: has_kafka
                .then(|| ingest_topic(config, target))
                .transpose()?,
            rings,
            clients: Clients::new(config, target)?,
            keys: config.gateway.enabled.then(keys).transpose()?,
            upstreams: is_gateway.then(upstreams).transpose()?,
            queriers: Arc::default(),
            assigned: Arc::default(),
            released: Arc::default(),
            shortfalls: Arc::default(),
            skips: Arc::default(),
        })
    }

    pub fn kafka(&self) -> Result<&Kafka, BoxError> {
        let kafka = self.kafka.as_ref();
        kafka.ok_or_else(|| "ingest.kafka.topic is not set".into())
    }

    pub fn keys(&self) -> Result<ClusterKeys, BoxError> {
        let keys = self.keys.clone();
        keys.ok_or_else(|| "gateway.enabled is not set".into())
    }

    /// The topic. Kafka is waited for.
    pub async fn topic(&self, health: &HealthReporter) -> Result<TopicMetadata, BoxError> {
        open(self.kafka()?, health).await
    }

    /// This process as a live store of the ring.
    pub fn instance(&self) -> &Instance {
        &self.instance
    }

    /// The partition of a live store: the number at the end of its name. Replicas all have the first one.
    pub fn live_store_partition(&self) -> Result<u32, BoxError> {
        if self.is_replica {
            return Ok(0);
        }
        let id = &self.instance.id;
        self.instance.partition().ok_or_else(|| {
            format!("the live store {id:?} has no partition: its instance ID must end with an ordinal, as in live-store-zone-a-0; see live_store.ring.instance_id").into()
        })
    }

    /// The consumer group of a live store: its name without the number, so that each zone is one. Each replica is a zone.
    pub fn live_store_group(&self) -> &str {
        let id = &self.instance.id;
        let parts = vivace_config::split_ordinal(id).filter(|_| !self.is_replica);
        parts.map_or(id, |(group, _)| group)
    }

    /// The way from a replica's scheduler to those of the others.
    pub fn redaction_relay(&self) -> Option<RedactionRelay> {
        let rings = self.rings.clone().filter(|_| self.is_replica)?;
        let own = Arc::clone(&self.instance);
        Some(RedactionRelay {
            connections: Connections::new(Class::Background, self.clients.live_stores.clone()),
            others: Box::new(move || {
                let all = rings.instances();
                let others = all.iter().filter(|one| one.id != own.id);
                others.map(|one| one.address.clone()).collect()
            }),
        })
    }

    /// The rings of a target that has them.
    pub fn rings(&self) -> Result<&Rings, BoxError> {
        let rings = self.rings.as_ref();
        rings.ok_or_else(|| "internal error: this target does not follow the partition ring".into())
    }
}
