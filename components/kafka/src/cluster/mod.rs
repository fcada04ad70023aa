//! Kafka itself, by librdkafka.
//!
//! Its calls may block, and its threads take the CPUs of whoever makes them. So clients are made and listened to by one thread of
//! this crate ([`service`]), and requests go through the side runtime.

mod access;
mod asker;
mod certificates;
mod connection;
mod consumers;
mod context;
mod ends;
mod failure;
mod groups;
mod lag;
mod lookup;
mod member;
mod naming;
mod native;
mod oauth;
mod producer;
mod reader;
mod refresh;
mod service;
mod settings;
mod topic;
mod write;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError, RwLock, Weak};
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::config::FromClientConfigAndContext;
use rdkafka::consumer::BaseConsumer;
use rdkafka::error::KafkaResult;
use tokio::sync::{OnceCell, Semaphore};
use vivace_config::blocks::ingest::Kafka as Config;
use vivace_shards::SharedThrottle;
use vivace_shards::mailbox::oneshot;
use vivace_shards::{side, time};

use asker::{Asker, OffsetSpec};
pub use connection::{ErrorLog, KafkaConnection};
use consumers::Consumers;
use context::Context;
use ends::Ends;
use failure::Failure;
use groups::Groups;
use lag::Lag;
use lookup::Lookup;
pub use member::ClusterMember;
use naming::Naming;
use producer::Producer;
pub use reader::ClusterReader;
use refresh::OtherClients;
use service::{Desk, Service};
use settings::Settings;
use topic::TopicInfo;

use crate::error::Error;
use crate::leader_check::{BrokerId, ReplicasByPartition};
use crate::limits::{GROUP_REQUESTS, LOG_PAUSE, LOGS, REQUESTS};
use crate::member::CommittedOffset;
use crate::record::{PartitionEnd, TopicMetadata};

type Offsets = BTreeMap<u32, u64>;

/// What a process has of Kafka.
pub struct Cluster {
    settings: Arc<Settings>,
    service: Service,
    asker: OnceCell<Arc<Asker>>,
    producer: RwLock<Option<Arc<Producer>>>,
    /// Held while a producer is made.
    making: tokio::sync::Mutex<()>,
    /// Why the last producer that was replaced had given up.
    fatal: Mutex<Option<Failure>>,
    write_logs: SharedThrottle,
    /// A place for each request that blocks a thread.
    places: Arc<Semaphore>,
    ends: Arc<Ends<u64>>,
    /// Apart from `ends`, whose requests wait for leaders.
    available_ends: Arc<Ends<PartitionEnd>>,
    groups: Groups,
    /// A request to a group coordinator takes one of these before one of `places`.
    group_places: Arc<Semaphore>,
    lookup: Lookup,
    other_clients: Arc<OtherClients>,
    known: Mutex<TopicInfo>,
    naming: Naming,
    /// The topic when it was looked at last, for readers.
    seen: tokio::sync::Mutex<Option<(Instant, Option<TopicMetadata>)>>,
    lag: Lag,
    /// Relaxed: the swap alone picks the one caller that registers the metric.
    lag_is_shown: AtomicBool,
    /// Relaxed: it is set once, and guards no other memory. A call that misses it began before the close.
    closed: AtomicBool,
}

impl Cluster {
    pub fn new(config: &Config) -> Result<Self, Error> {
        let settings = Arc::new(Settings::new(config)?);
        let other_clients = Arc::<OtherClients>::default();
        let service = Service::start({
            let (settings, other_clients) = (Arc::clone(&settings), Arc::clone(&other_clients));
            move |thread| {
                let topic = settings.topic.clone();
                let make = move |sharing| {
                    let config = settings.consumer(sharing);
                    let made = settings.certified(|| new_client(&config, "consumer", &settings));
                    // Or it would follow a new leader seconds after the producers, and queries would fail for its lag.
                    made.inspect(|client| other_clients.add(Arc::downgrade(client)))
                };
                Consumers::new(Box::new(make), settings::partitions, &topic, thread)
            }
        })?;
        Ok(Self {
            settings,
            service,
            asker: OnceCell::new(),
            producer: RwLock::default(),
            making: tokio::sync::Mutex::default(),
            fatal: Mutex::default(),
            write_logs: SharedThrottle::new(LOGS, LOG_PAUSE),
            places: Arc::new(Semaphore::new(REQUESTS)),
            ends: Arc::default(),
            available_ends: Arc::default(),
            groups: Groups::default(),
            group_places: Arc::new(Semaphore::new(GROUP_REQUESTS)),
            lookup: Lookup::default(),
            other_clients,
            known: Mutex::default(),
            naming: Naming::default(),
            seen: tokio::sync::Mutex::default(),
            lag: Lag::default(),
            lag_is_shown: AtomicBool::new(false),
            closed: AtomicBool::new(false),
        })
    }

    pub fn topic_name(&self) -> &str {
        &self.settings.topic
    }

    pub fn is_closed(&self) -> bool {
        self.closed.load(Relaxed)
    }

    /// Has a client made by the thread that makes clients.
    async fn make<T: Send + 'static>(
        &self,
        make: impl FnOnce(&Settings, &mut Desk) -> KafkaResult<T> + Send + 'static,
    ) -> Result<T, Error> {
        let (reply, made) = oneshot();
        let settings = Arc::clone(&self.settings);
        self.service.order(move |desk| {
            // Fails if nobody waits any more; another call makes it again.
            let _ = reply.send(settings.certified(|| make(&settings, desk)));
        })?;
        let made = made.await.map_err(|_| Error::Closed)?;
        made.map_err(|error| self.error("use", error.into()))
    }

    /// A client whose errors are served by the thread that makes clients.
    async fn client(
        &self,
        name: &'static str,
        config: ClientConfig,
    ) -> Result<Arc<BaseConsumer<Context>>, Error> {
        if self.is_closed() {
            return Err(Error::Closed);
        }
        self.make(move |settings, desk| {
            let client = new_client(&config, name, settings)?;
            desk.askers.push(Arc::downgrade(&client));
            Ok(client)
        })
        .await
    }

    async fn asker(&self) -> Result<Arc<Asker>, Error> {
        if self.is_closed() {
            return Err(Error::Closed);
        }
        let make = || async {
            let settings = &self.settings;
            let client = self.client("requests", settings.asker()).await?;
            Ok(Arc::new(Asker::new(
                client,
                &settings.topic,
                settings.patience,
            )))
        };
        self.asker.get_or_try_init(make).await.cloned()
    }

    fn error(&self, operation: &'static str, failure: Failure) -> Error {
        failure.into_error(operation, &self.settings.topic)
    }

    /// Runs a request where it may block.
    async fn ask<T: Send + 'static>(
        &self,
        operation: &'static str,
        request: impl FnOnce(&Asker) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Error> {
        let asker = self.asker().await?;
        let place = Arc::clone(&self.places).acquire_owned().await;
        let place = place.map_err(|_| Error::Closed)?;
        let run = move || {
            let _place = place;
            request(&asker)
        };
        let answer = beside(run).await.flatten();
        answer.map_err(|failure| self.error(operation, failure))
    }

    pub fn export_producer_metrics(&self) {
        crate::buffer::export(self.settings.buffered_bytes);
    }

    pub async fn ends(&self, partitions: &[u32]) -> Result<Offsets, Error> {
        let find = |asker: &Asker, partitions: &[u32]| asker.offsets(partitions, OffsetSpec::End);
        self.shared_ends(&self.ends, partitions, find).await
    }

    pub async fn leader_ends(
        &self,
        partitions: &[u32],
    ) -> Result<BTreeMap<u32, PartitionEnd>, Error> {
        self.shared_ends(&self.available_ends, partitions, Asker::available_ends)
            .await
    }

    async fn shared_ends<T: Copy + Send + 'static>(
        &self,
        ends: &Arc<Ends<T>>,
        partitions: &[u32],
        find: impl Fn(&Asker, &[u32]) -> Result<BTreeMap<u32, T>, Failure> + Send + 'static,
    ) -> Result<BTreeMap<u32, T>, Error> {
        let asker = self.asker().await?;
        let unavailable =
            |cause: String| self.error("fetch the end offset of", Failure::other(cause));
        let side = side::handle().map_err(|error| unavailable(error.to_string()))?;
        let (answer, is_first) = ends.ask(partitions)?;
        if is_first {
            let ends = Arc::clone(ends);
            // Not awaited: others wait for it too.
            side.spawn_blocking(move || {
                ends.serve(|partitions| find(&asker, partitions));
            });
        }
        let answer = answer
            .await
            .map_err(|dropped| unavailable(dropped.to_string()))?;
        answer.map_err(|failure| self.error("fetch the end offset of", failure))
    }

    /// It takes none of the places for requests, which may all wait for a leader.
    pub async fn replicas(&self, broker: Option<BrokerId>) -> Option<ReplicasByPartition> {
        let asker = self.asker().await.ok()?;
        beside(move || asker.replicas(broker)).await.flatten().ok()
    }

    pub fn recover_stalled_consumers(&self, partition: u32, end: u64, leader: BrokerId) {
        let recover = move |desk: &mut Desk| desk.consumers.recover_stalled(partition, end, leader);
        // If there is no room for the order, the next leader check repeats it.
        let _ = self.service.order(recover);
    }

    pub async fn starts(&self, partitions: &[u32]) -> Result<Offsets, Error> {
        let partitions = partitions.to_vec();
        let find = move |asker: &Asker| asker.offsets(&partitions, OffsetSpec::Start);
        self.ask("fetch the start offset of", find).await
    }

    pub async fn offset_at(&self, partition: u32, unix_millis: i64) -> Result<u64, Error> {
        let find = move |asker: &Asker| {
            let one = [partition];
            // The end comes first: what is written after it is behind it, whenever that is.
            let ends = asker.offsets(&one, OffsetSpec::End)?;
            let found = asker.offsets(&one, OffsetSpec::Time(unix_millis))?;
            let offset = found.get(&partition).or(ends.get(&partition));
            offset
                .copied()
                .ok_or_else(|| Failure::other("the response has no offset"))
        };
        self.ask("look up an offset by timestamp in", find).await
    }

    /// Exports the lag of a group from this commit on.
    fn watch_lag(self: &Arc<Self>, group: &str, offsets: &Offsets) {
        self.lag.attempted(group, offsets);
        if !self.lag_is_shown.swap(true, Relaxed) {
            let show = show_lag(Arc::downgrade(self), self.settings.lag_interval);
            match side::handle() {
                Ok(side) => drop(side.spawn(show)),
                Err(error) => {
                    tracing::error!(%error, "failed to start the consumer lag monitor; lag metrics are not exported")
                }
            }
        }
    }

    /// Looks at all groups once.
    async fn update_lag(&self) -> Result<(), Error> {
        for (group, partitions) in self.lag.groups() {
            let committed = CommittedOffset::offsets(&self.commits(&group).await?);
            let ends = self.ends(&partitions).await?;
            let now = i64::try_from(time::unix_nanos() / 1_000_000).unwrap_or(i64::MAX);
            self.lag.show(&group, &committed, &ends, now);
        }
        Ok(())
    }

    pub fn read(cluster: &Arc<Self>, partition: u32, from: u64) -> Result<ClusterReader, Error> {
        ClusterReader::new(cluster, partition, from)
    }

    pub async fn close(&self) {
        self.closed.store(true, Relaxed);
        if let Err(error) = beside(self.retire_producer()).await {
            tracing::warn!(%error, "failed to flush the Kafka producer at shutdown");
        }
        let clear = |desk: &mut Desk| desk.consumers.clear();
        if let Err(error) = self.service.order(clear) {
            tracing::warn!(%error, "failed to stop the Kafka consumers at shutdown");
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let producer = self
            .producer
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner);
        let others = (
            std::mem::take(&mut self.groups),
            std::mem::take(&mut self.lookup),
        );
        let clients = (producer.take(), self.asker.take(), others);
        // They wait for their threads. If there is no room for the order, they end here.
        let _ = self.service.order(move |_| drop(clients));
    }
}

/// Runs a call that blocks on a thread of the side runtime.
async fn beside<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    let side = side::handle().map_err(|error| Failure::other(error.to_string()))?;
    let done = side.spawn_blocking(call).await;
    done.map_err(|error| Failure::other(error.to_string()))
}

/// Drops a client on the side runtime, because that waits for its threads.
fn discard(client: impl Send + 'static) {
    if let Ok(side) = side::handle() {
        side.spawn_blocking(move || drop(client));
    }
}

/// Keeps the metrics up to date for as long as there is a cluster.
async fn show_lag(cluster: Weak<Cluster>, interval: Duration) {
    while let Some(cluster) = cluster.upgrade().filter(|cluster| !cluster.is_closed()) {
        if let Err(error) = cluster.update_lag().await {
            tracing::debug!(%error, "failed to update the consumer lag metrics; retrying");
        }
        drop(cluster);
        tokio::time::sleep(interval.max(Duration::from_secs(1))).await;
    }
}

fn new_client(
    config: &ClientConfig,
    name: &'static str,
    settings: &Settings,
) -> KafkaResult<Arc<BaseConsumer<Context>>> {
    let context = Context::new(name, settings.tokens.clone());
    let client = BaseConsumer::from_config_and_context(config, context)?;
    Ok(settings.authenticate(client))
}
