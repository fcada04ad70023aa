//! What a process needs where it is one of several: the ingest log on Kafka, the rings, and whom to ask.

mod assigned;
mod clients;
mod commits;
mod errors;
mod live_stores;
mod names;
mod queriers;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use vivace_config::Config;
use vivace_kafka::{Error, Kafka, Topic};
use vivace_ring::{Instance, Rings, Settings};
use vivace_shards::BoxError;
use vivace_shards::time::sleep;

pub use self::assigned::Assigned;
pub use self::clients::Clients;
pub use self::commits::BuilderCommits;
pub use self::errors::{is_of_other_release, refusal, remote_error, understood};
pub use self::live_stores::LiveStores;
pub use self::names::{addresses_of, host_of};
pub use self::queriers::{Connections, JOIN, Joined, Joining};
use crate::target::Target;

/// The consumer group whose commits say what is in blocks, under the name that Tempo's block builders have.
pub const BLOCKS_GROUP: &str = "block-builder";
/// Its commits say where the section that begins at the other group's offset ends.
pub const PLAN_GROUP: &str = "block-builder-section";

/// Between two tries to reach Kafka at a start.
const KAFKA_PAUSE: Duration = Duration::from_secs(1);

/// Made before the shards start; clones share everything.
#[derive(Clone)]
pub struct Cluster {
    pub kafka: Kafka,
    /// None where nobody is asked by partition.
    rings: Option<Rings>,
    /// How others are spoken to.
    pub clients: Clients,
    /// Queriers that have told this front end of themselves.
    pub queriers: Arc<Joined>,
    /// The partitions of this process as a metrics generator.
    pub assigned: Arc<Assigned>,
    /// This process as a live store.
    instance: Arc<Instance>,
    /// Before this offset of its partition no query needs a live store.
    pub released: Arc<AtomicU64>,
}

/// The file that says that a live store gives up its partition when it stops.
pub fn marker(config: &Config) -> PathBuf {
    Path::new(&config.live_store.shutdown_marker_dir).join("shutdown-requested.txt")
}

impl Cluster {
    /// Begins to follow the rings, where the target needs them.
    pub fn start(config: &Config, target: Target, host: &str) -> Result<Self, BoxError> {
        let settings = Settings::new(config, host);
        let needs_rings = target.modules().contains(&"partition-ring");
        let rings = match needs_rings {
            true => Some(Rings::start(settings.clone())?),
            false => None,
        };
        Ok(Self {
            instance: Arc::new(settings.instance()),
            kafka: Kafka::new(&config.ingest.kafka)?,
            rings,
            clients: Clients::new(config, target)?,
            queriers: Arc::default(),
            assigned: Arc::default(),
            released: Arc::default(),
        })
    }

    /// The topic. Kafka is waited for.
    pub async fn topic(&self) -> Result<Topic, Error> {
        loop {
            match self.kafka.open().await {
                Err(error) if error.is_retryable() => {
                    tracing::warn!(%error, "Kafka is waited for");
                    sleep(KAFKA_PAUSE).await;
                }
                opened => return opened,
            }
        }
    }

    /// This process as a live store of the ring.
    pub fn instance(&self) -> &Instance {
        &self.instance
    }

    /// The partition of a live store: the number at the end of its name.
    pub fn live_store_partition(&self) -> Result<u32, BoxError> {
        let id = &self.instance.id;
        let number = id.rsplit_once('-').and_then(|(_, last)| last.parse().ok());
        number.ok_or_else(|| {
            format!("the live store {id:?} has no partition: its name must end with its number, as in live-store-zone-a-0; see live_store.ring.instance_id").into()
        })
    }

    /// The consumer group of a live store: its name without the number, so that each zone is one.
    pub fn live_store_group(&self) -> &str {
        let id = &self.instance.id;
        id.rsplit_once('-').map_or(id, |(group, _)| group)
    }

    /// The rings of a target that has them.
    pub fn rings(&self) -> Result<&Rings, BoxError> {
        let rings = self.rings.as_ref();
        rings.ok_or_else(|| "internal error: this target does not follow the partition ring".into())
    }
}
