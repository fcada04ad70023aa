//! A live store of a cluster: a replica of one Kafka partition, on the first shard. When the partition is truncated or its topic recreated, the
//! replica is built anew while the process goes on.

use std::cell::RefCell;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::{Either, select};
use vivace_boxed::boxed;
use vivace_commits::Mirror;
use vivace_follower::{Follower, HealthReporter, Retrier, TopicPartition};
use vivace_kafka::Kafka;
use vivace_live_store::{Error as LiveError, Snapshot};
use vivace_messages::Shortfalls;
use vivace_messages::{Inboxes, LiveRun, Message};
use vivace_protocol::internal::TracePage;
use vivace_querier::Querier;
use vivace_querier::dedup::NothingStored;
use vivace_querier::{run_job, run_live_job};
use vivace_ring::Rings;
use vivace_shards::mailbox::Receiver;
use vivace_shards::metrics::PartitionBusy;
use vivace_shards::peer::Peers;
use vivace_shards::{BoxError, Class, Task, shard_count, shard_id, spawn};

use super::generations::Generations;
use super::kept::Kept;
use super::lag::Lag;
use super::owner::start_summary;
use super::{LiveDeps, Owner, copy, replay, routing};
use crate::log::{Stored, open_copy};

const MODULE: &str = "live-store";

/// What `/ready` says of a live store that is behind by more than `readiness_target_lag`.
const CATCHES_UP: &str = "catching up with Kafka";
const OPEN: &str = "open the local copy of a Kafka partition";

/// Why a replica stops following its partition.
pub enum Ended {
    /// The copy is of no use any more.
    Outdated,
    /// The process stops.
    Closed,
}

/// Which partition is replicated, and where its state is reported.
#[derive(Clone)]
pub struct ReplicaDeps {
    pub kafka: Kafka,
    pub rings: Rings,
    pub partition: u32,
    /// The consumer group whose offsets show this live store's lag, and whose metadata outlives the ring.
    pub group: String,
    /// Set to the offset before which no query needs this live store.
    /// Relaxed: its reader needs nothing but the number.
    pub released: Arc<AtomicU64>,
    pub shortfalls: Arc<Shortfalls>,
    /// Told while the partition cannot be consumed.
    pub health: HealthReporter,
    /// Told while the first catch-up lasts.
    pub catch_up: HealthReporter,
}

/// A shard of a cluster's live store.
pub struct Replicated {
    served: Served,
    tasks: Vec<Task<()>>,
}

/// What answers the shard's messages.
#[derive(Clone)]
struct Served {
    /// None: the replica is being built, or this is not its shard.
    owner: Rc<RefCell<Option<Owner>>>,
    has_partition: bool,
    querier: Querier,
}

/// What it takes to build a replica.
struct Supervisor {
    live: LiveDeps,
    deps: ReplicaDeps,
    served: Served,
    shards: Peers<Message>,
    /// The last commit that was seen, with the key of its topic: it may be gone from Kafka when it is needed.
    mirror: Option<(u64, Mirror)>,
}

/// One copy of the partition.
struct Replica {
    owner: Owner,
    partition: TopicPartition,
    follower: Follower,
    kept: Kept,
    _maintenance: Task<()>,
}

impl Replicated {
    /// Replays the local copy and starts to serve the shard's mailbox. Waits for Kafka.
    #[boxed]
    pub async fn start(
        live: LiveDeps,
        deps: ReplicaDeps,
        (inboxes, inbox): (&Inboxes, Receiver<Message>),
    ) -> Result<Self, BoxError> {
        let served = Served {
            owner: Rc::default(),
            has_partition: shard_id() == 0,
            querier: live.querier.clone(),
        };
        let mut tasks = Vec::new();
        if served.has_partition {
            tasks.push(PartitionBusy::new("ingest", deps.partition).follow_shard());
            let own = served.clone();
            let mut supervisor = Supervisor {
                shards: inboxes.peers(move |message| own.handle(message)),
                live,
                deps,
                served: served.clone(),
                mirror: None,
            };
            let replica = supervisor.first_replica().await?;
            routing::restore(&supervisor.deps, &replica.partition).await?;
            tasks.push(catch_up(&supervisor, &replica));
            let (deps, partitions) = (supervisor.deps.clone(), replica.partition.topic.partitions);
            tasks.push(spawn(
                Class::Background,
                routing::report_writes_outside_ring(deps, partitions),
            ));
            tasks.push(spawn(Class::Ingest, supervisor.run(replica)));
        }
        let own = served.clone();
        tasks.push(spawn(Class::Ingest, async move {
            while let Some(message) = inbox.recv().await {
                own.handle(message);
            }
        }));
        Ok(Self { served, tasks })
    }

    /// Handles the messages that this shard sends to itself.
    pub fn handler(&self) -> impl Fn(Message) + use<> {
        let served = self.served.clone();
        move |message| served.handle(message)
    }

    #[boxed]
    pub async fn stop(self) {
        drop(self.tasks);
        self.served.close().await;
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "partition {partition} is assigned to this instance, but the Kafka topic has only {partitions} partitions: add partitions or run fewer instances"
)]
struct NoPartition {
    partition: u32,
    partitions: u32,
}

/// With `readiness_target_lag` the process is ready when the copy is near the end of Kafka's partition.
fn catch_up(supervisor: &Supervisor, replica: &Replica) -> Task<()> {
    let (config, began) = (
        supervisor.live.limits.config().live_store.clone(),
        supervisor.live.began,
    );
    let health = supervisor.deps.catch_up.clone();
    let (partition, owner) = (replica.partition.clone(), replica.owner.clone());
    let waits = !config.readiness_target_lag.is_zero();
    if waits {
        health(Some(CATCHES_UP));
    }
    spawn(Class::Background, async move {
        if waits {
            let (kafka, number) = (&partition.kafka, partition.number);
            let end = || owner.log.handle.end_offset(number).unwrap_or(0);
            owner.lag.is_small(kafka, number, end, &config).await;
            health(None);
        }
        owner.store.caught_up_after(began.elapsed());
        owner.store.set_ready(true);
    })
}

impl Supervisor {
    /// At a start, what is wrong with the configuration or the disk ends the process. Kafka, its ACLs and the partition are waited for.
    async fn first_replica(&mut self) -> Result<Replica, BoxError> {
        let mut backoff = Retrier::new(self.deps.partition);
        loop {
            let error = match self.open(Stored::Verify).await {
                Ok(replica) => {
                    (self.deps.health)(None);
                    return Ok(replica);
                }
                Err(error) => error,
            };
            let of_kafka = error.downcast_ref::<vivace_kafka::Error>();
            if !of_kafka.map_or(
                error.is::<NoPartition>(),
                vivace_kafka::Error::is_waited_for,
            ) {
                return Err(error);
            }
            (self.deps.health)(Some(&error.to_string()));
            backoff.failed(OPEN, &error).await;
        }
    }

    async fn run(mut self, mut replica: Replica) {
        loop {
            let Replica {
                owner,
                follower,
                kept,
                ..
            } = &mut replica;
            let following =
                copy::follow(owner, follower, self.deps.partition, &self.deps.shortfalls);
            let ended = match select(pin!(following), pin!(kept.run())).await {
                Either::Left((ended, _)) | Either::Right((ended, _)) => ended,
            };
            if let Ended::Closed = ended {
                return;
            }
            (self.deps.health)(Some("rebuilding the local copy of the Kafka partition"));
            let key = replica.partition.topic.key;
            self.mirror = replica.kept.mirror().map(|mirror| (key, mirror));
            drop(replica);
            self.served.close().await;
            let mut backoff = Retrier::new(self.deps.partition);
            replica = loop {
                match self.open(Stored::Discard).await {
                    Ok(replica) => break replica,
                    Err(error) => {
                        (self.deps.health)(Some(&error.to_string()));
                        backoff.failed(OPEN, &error).await;
                    }
                }
            };
            (self.deps.health)(None);
        }
    }

    async fn open(&mut self, stored: Stored) -> Result<Replica, BoxError> {
        let (config, number) = (self.live.limits.config(), self.deps.partition);
        let kafka = self.deps.kafka.clone();
        let topic = kafka.open().await?;
        if number >= topic.partitions {
            let (partition, partitions) = (number, topic.partitions);
            return Err(NoPartition {
                partition,
                partitions,
            }
            .into());
        }
        let partition = TopicPartition {
            kafka,
            topic,
            number,
        };
        let before = self.mirror.as_ref().filter(|(key, _)| *key == topic.key);
        let mirror = Mirror::read(&partition.kafka, topic).await?.remove(&number);
        let mirror = mirror.or_else(|| before.map(|(_, mirror)| mirror.clone()));
        let generations = Rc::new(Generations::new(topic));
        if let Some(mirror) = &mirror {
            generations.judge(&partition, mirror).await?;
        }
        let committed = mirror.as_ref().map(|mirror| mirror.offset);
        let (log, checkpoints) = open_copy(config, &partition, stored, committed).await?;
        let store = self.live.store(&log, true);
        // Nobody may take what is not here for what there is not.
        store.forget_before(number, log.committed(number)?).await;
        replay(&log, &store, None).await?;
        let next = log.handle.end_offset(number)?;
        self.deps.released.store(0, Relaxed);
        self.deps.shortfalls.forget_before(u64::MAX).await;
        let querier = self.served.querier.clone();
        let lag = Lag::new(&config.live_store).counting_in(Arc::clone(&self.deps.shortfalls));
        let owner = Owner::new(
            log,
            store.clone(),
            querier,
            Arc::clone(&self.live.truncated),
            Rc::new(NothingStored),
            None,
            lag,
        )?;
        let health = self.deps.health.clone();
        let follower = Follower::new(MODULE, partition.clone(), next, checkpoints, health);
        let owner = owner.of_replica(Rc::clone(&generations), &follower);
        self.served.owner.replace(Some(owner.clone()));
        let shards = self.shards.clone();
        // Summaries need no order, so the second shard makes them.
        let summarize = async move |run: LiveRun| {
            let shard = 1.min(shard_count() - 1);
            let _ = shards
                .ask(shard, |reply| Message::Summarize { run, reply })
                .await;
        };
        Ok(Replica {
            follower,
            kept: Kept::new(
                &self.deps,
                config,
                &owner,
                partition.clone(),
                generations,
                mirror,
            ),
            _maintenance: spawn(Class::Background, store.maintain_with(summarize)),
            owner,
            partition,
        })
    }
}

impl Served {
    fn handle(&self, message: Message) {
        if let Some(owner) = &*self.owner.borrow() {
            return owner.handle(message);
        }
        let nothing = match self.has_partition {
            true => Err(LiveError::OtherLog),
            false => Ok(()),
        };
        // Whoever asked may be gone.
        match message {
            Message::Query { job, source, reply } => {
                run_job(self.querier.clone(), job, source, reply)
            }
            Message::QueryLive {
                job,
                runs,
                traces,
                reply,
            } => run_live_job(self.querier.clone(), job, (runs, traces), reply),
            Message::Summarize { run, reply } => start_summary(run, reply),
            Message::LiveData { reply, .. } => {
                drop(reply.send(nothing.map(|()| Snapshot::default())))
            }
            Message::FindTrace { reply, .. } => {
                drop(reply.send(nothing.map(|()| TracePage::default())))
            }
            // Only a single process sends these.
            Message::Push { .. }
            | Message::Snapshot { .. }
            | Message::Cut { .. }
            | Message::Erase { .. } => {}
        }
    }

    async fn close(&self) {
        if let Some(owner) = self.owner.take() {
            owner.close().await;
        }
    }
}
