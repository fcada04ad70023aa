//! What the shards of a process share, made before they start.

use std::sync::atomic::Ordering::{Acquire, Relaxed};
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use tokio::sync::{OnceCell, Semaphore, watch};
use vivace_anomaly::Detectors;
use vivace_boxed::boxed;
use vivace_config::Config;
use vivace_otlp_client::Exporter;
use vivace_policy_store::PolicyStore;
use vivace_redaction::Redactions;
use vivace_sampler::Learning;
use vivace_shards::BoxError;
use vivace_shards::grpc::{Code, Status};
use vivace_shards::mailbox::{self, Receiver, Sender};
use vivace_shards::peer::Peers;
use vivace_shards::time::{Instant, sleep};
use vivace_storage::Storage;
use vivace_truncation::TruncatedTraces;

use crate::counts::{self, Counts};
use crate::limits::{DISCOVERY_PAUSE, MAILBOX, NEIGHBOUR_READERS};
use crate::message::{self, Message, Question, Request, Response};
use crate::routing::RoutingSchedule;
use crate::topic::SamplingTopics;

pub struct SamplingState {
    pub(crate) config: Arc<Config>,
    pub(crate) policies: PolicyStore,
    pub(crate) redactions: Arc<Redactions>,
    pub(crate) truncated: Arc<TruncatedTraces>,
    pub(crate) learning: Learning,
    pub(crate) anomalies: crate::anomaly::Flags,
    /// None: the logs are embedded.
    pub topics: Option<SamplingTopics>,
    forward: Option<vivace_otlp_client::ExporterSettings>,
    pub(crate) adaptive_log: vivace_ingest_log::SharedLogState,
    pub(crate) decision_log: vivace_ingest_log::SharedLogState,
    /// Of the embedded adaptive log. 0: no shard has opened it.
    pub(crate) partitions: AtomicU32,
    /// Of a cluster's sampler, once it has restored a partition.
    pub(crate) counts: OnceCell<Counts>,
    pub(crate) neighbour_readers: Semaphore,
    /// Of a cluster's sampler gateway. None: not known yet.
    pub(crate) routing: watch::Sender<Option<Arc<RoutingSchedule>>>,
    /// Of a cluster's query frontend: a sampler has run.
    /// Relaxed: both flags guard no other memory, and lag their sources by a poll, which is far longer than a reordering.
    pub(crate) has_samplers: AtomicBool,
    /// Of a cluster's query frontend: spans of tenants without policies may wait in the adaptive topic.
    pub(crate) has_diverted: AtomicBool,
    pub(crate) previews: crate::preview::Running,
    senders: Arc<[Sender<Message>]>,
    receivers: Mutex<Vec<Option<Receiver<Message>>>>,
}

impl SamplingState {
    /// `forwards`: this process is a sampler or a sampler gateway, so the certificates of `forward` are read.
    pub fn new(
        config: Arc<Config>,
        (policies, redactions, truncated): (PolicyStore, Arc<Redactions>, Arc<TruncatedTraces>),
        topics: Option<SamplingTopics>,
        forwards: bool,
        shards: usize,
        anomaly_bytes: u64,
    ) -> Result<Arc<Self>, BoxError> {
        let mailboxes = (0..shards).map(|_| mailbox::named("sampler", MAILBOX));
        let (senders, receivers): (Vec<_>, _) = mailboxes
            .map(|(sender, receiver)| (sender, Some(receiver)))
            .unzip();
        Ok(Arc::new(Self {
            forward: match forwards {
                true => vivace_otlp_client::ExporterSettings::new(&config.adaptive_traces.forward)?,
                false => None,
            },
            config,
            policies,
            redactions,
            truncated,
            learning: Learning::new(Arc::new(Detectors::new(anomaly_bytes))),
            anomalies: Default::default(),
            topics,
            adaptive_log: vivace_ingest_log::SharedLogState::new(),
            decision_log: vivace_ingest_log::SharedLogState::new(),
            partitions: AtomicU32::new(0),
            counts: OnceCell::new(),
            neighbour_readers: Semaphore::new(NEIGHBOUR_READERS),
            routing: watch::Sender::new(None),
            has_samplers: AtomicBool::new(false),
            has_diverted: AtomicBool::new(false),
            previews: Default::default(),
            senders: senders.into(),
            receivers: Mutex::new(receivers),
        }))
    }

    /// What is wrong with `adaptive_traces.forward`, and whether that is a missing file.
    pub fn problem(config: &Config) -> Option<(String, bool)> {
        let error =
            vivace_otlp_client::ExporterSettings::new(&config.adaptive_traces.forward).err()?;
        Some((error.to_string(), error.is_missing_file))
    }

    /// A client of `forward.endpoint` for the current shard.
    pub fn exporter(&self) -> Option<Exporter> {
        let settings = self.forward.clone()?;
        Some(Exporter::new(settings, self.config.is_multitenant()))
    }

    /// Resolves once the bucket shows that the cluster has samplers. One without them never asks Kafka about their topics.
    pub(crate) async fn discover_samplers(&self, storage: &Storage) {
        let interval = self.config.adaptive_traces.poll_interval.as_std();
        let began = Instant::now();
        // The poll of the policies reports a bucket that fails.
        while !matches!(storage.head(counts::KEY).await, Ok(Some(_))) {
            // The processes of a new cluster start together.
            sleep((began.elapsed() / 10).min(interval).max(DISCOVERY_PAUSE)).await;
        }
        self.has_samplers.store(true, Relaxed);
    }

    pub fn config(&self) -> &Config {
        &self.config
    }

    pub fn policies(&self) -> &PolicyStore {
        &self.policies
    }

    /// Of the embedded adaptive log, if it is open.
    pub fn embedded_partitions(&self) -> Option<u32> {
        Some(self.partitions.load(Acquire)).filter(|count| *count > 0)
    }

    /// Of a cluster's sampler: the numbers of partitions that traces under way were spread over.
    pub(crate) fn counts(&self) -> Vec<u32> {
        self.counts.get().map(Counts::in_use).unwrap_or_default()
    }

    /// The shard that samples a partition of this process.
    pub(crate) fn shard_of(&self, partition: u32) -> usize {
        let nth = match self.topics {
            Some(_) => {
                // In a replica, the first two shards have the live store and the metrics generator.
                let first = 2 * u32::from(self.config.is_scalable_single_binary());
                first + partition / self.config.adaptive_traces.replicas.max(1)
            }
            // Beside the first shard, which has the scheduler, and the last ones, which own the ingest log.
            None if self.senders.len() > 2 => partition + 1,
            None => partition,
        };
        nth as usize % self.senders.len()
    }

    /// Each shard takes its own once.
    pub(crate) fn take_mailbox(&self, shard: usize) -> Option<Receiver<Message>> {
        // Nothing in here can panic half-way.
        let mut receivers = self
            .receivers
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        receivers.get_mut(shard)?.take()
    }

    /// All shards. Messages wait in a mailbox until its shard has replayed its logs.
    pub(crate) fn shards(&self) -> Peers<Message> {
        let own = self.senders[vivace_shards::shard_id()].clone();
        // A message that finds no room is dropped, which tells its sender to retry.
        Peers::new(Arc::clone(&self.senders), move |message| {
            drop(own.try_send(message))
        })
    }

    /// Asks the shard that samples a partition of this process.
    pub(crate) async fn ask(&self, request: Request) -> Result<Response, String> {
        if self.config.read_only {
            // No shard samples, so none would answer.
            return Ok(Response::default());
        }
        let shard = self.shard_of(request.partition);
        let asked = self
            .shards()
            .ask(shard, |reply| Message::Ask { request, reply });
        asked.await.map_err(|error| error.to_string())?
    }

    /// Answers another process.
    #[boxed]
    pub async fn answer(&self, request: Bytes) -> Result<Bytes, Status> {
        let request =
            message::decode(request).map_err(|why| Status::new(Code::InvalidArgument, why))?;
        let response = match request {
            // No partition is restored without the bucket, and this needs none.
            Request {
                question: Some(Question::Policies(_)),
                ..
            } => match self.policies.share().await {
                Ok(policies) => Ok(Response {
                    policies,
                    ..Response::default()
                }),
                Err(error) => Err(error.to_string()),
            },
            request => self.ask(request).await,
        };
        Ok(message::encode(
            &response.map_err(|why| Status::new(Code::Unavailable, why))?,
        ))
    }
}
