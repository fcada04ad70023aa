//! This process in a consumer group.
//!
//! A thread of its own talks to the group: it waits there while this process ends its work on partitions that go to others. The group's client
//! fetches nothing, records come from readers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;

use rdkafka::bindings::rd_kafka_resp_err_t as Event;
use rdkafka::client::ClientContext;
use rdkafka::config::FromClientConfigAndContext;
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::{Offset, TopicPartitionList};
use tokio::sync::watch;
use vivace_shards::time::timeout;

use super::Cluster;
use super::context::Context;
use super::failure::Failure;
use super::native::offsets;
use crate::error::Error;
use crate::limits::{LEAVE_WAIT, REQUEST_TIMEOUT, REVOKE_WAIT, SOCKET_TIMEOUT, TICK};
use crate::member::{CommittedOffset, Membership};

type Client = BaseConsumer<GroupContext>;

/// What the group wants of this process.
#[derive(Clone, Default)]
struct Wanted {
    /// Of this state; each has another one.
    number: u64,
    partitions: BTreeSet<u32>,
    /// The group has agreed.
    is_settled: bool,
    /// Why there will be no partitions any more.
    ended: Option<String>,
}

#[derive(Default)]
struct Taken {
    /// The newest state that the process works by.
    number: u64,
    /// Nobody works any more.
    has_left: bool,
}

/// What the thread and the shards share.
struct Shared {
    wanted: watch::Sender<Wanted>,
    taken: Mutex<Taken>,
    took: Condvar,
}

impl Shared {
    fn taken(&self) -> MutexGuard<'_, Taken> {
        // Two numbers, each whole at any time.
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self, change: impl FnOnce(&mut Taken)) {
        change(&mut self.taken());
        self.took.notify_all();
    }

    /// Tells the shards what changes, if anything does. Returns the number of the state.
    fn want(&self, change: impl FnOnce(&mut Wanted)) -> u64 {
        self.wanted.send_if_modified(|wanted| {
            let mut next = wanted.clone();
            change(&mut next);
            let is_news = next.partitions != wanted.partitions
                || next.is_settled != wanted.is_settled
                || next.ended.is_some();
            if is_news {
                next.number += 1;
                *wanted = next;
            }
            is_news
        });
        self.wanted.borrow().number
    }

    /// Waits until the process works by this state.
    fn wait(&self, number: u64) {
        let is_busy = |taken: &mut Taken| !taken.has_left && taken.number < number;
        let waited = self
            .took
            .wait_timeout_while(self.taken(), REVOKE_WAIT, is_busy)
            .unwrap_or_else(PoisonError::into_inner);
        if waited.1.timed_out() {
            tracing::warn!(after = ?REVOKE_WAIT, "timed out waiting for work on revoked partitions; the consumer group rebalance continues");
        }
    }
}

/// Hears what the group decides.
struct GroupContext {
    context: Context,
    shared: Arc<Shared>,
}

impl ClientContext for GroupContext {
    fn error(&self, error: KafkaError, reason: &str) {
        self.context.error(error, reason);
    }
}

impl ConsumerContext for GroupContext {
    fn rebalance(&self, client: &Client, event: Event, list: &mut TopicPartitionList) {
        let partitions = list.elements();
        let partitions = partitions.iter().map(|one| one.partition());
        let partitions: BTreeSet<u32> = partitions.filter_map(|n| u32::try_from(n).ok()).collect();
        let outcome = if event == Event::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS {
            let assigned = assign(client, list);
            self.shared.want(|wanted| {
                wanted.partitions.extend(&partitions);
                wanted.is_settled = true;
            });
            assigned
        } else {
            let number = self.shared.want(|wanted| {
                wanted.partitions.retain(|one| !partitions.contains(one));
                wanted.is_settled = false;
            });
            // Others have those that are lost already.
            if !client.assignment_lost() {
                self.shared.wait(number);
            }
            client.incremental_unassign(list)
        };
        if let Err(error) = outcome {
            tracing::warn!(%error, "failed to apply the partition assignment of a consumer group rebalance");
        }
    }
}

fn assign(client: &Client, list: &mut TopicPartitionList) -> KafkaResult<()> {
    // Any offset: without one the client would ask for it, and with none committed complain.
    list.set_all_offsets(Offset::Offset(0))?;
    client.incremental_assign(list)?;
    client.pause(list)
}

/// Clones are the same member.
#[derive(Clone)]
pub struct ClusterMember(Arc<Inner>);

struct Inner {
    cluster: Arc<Cluster>,
    shared: Arc<Shared>,
    client: Weak<Client>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.shared.take(|taken| taken.has_left = true);
    }
}

impl ClusterMember {
    pub async fn join(cluster: &Arc<Cluster>, membership: Membership) -> Result<Self, Error> {
        let shared = Arc::new(Shared {
            wanted: watch::Sender::default(),
            taken: Mutex::default(),
            took: Condvar::new(),
        });
        let own = Arc::clone(&shared);
        // Made there, so that no thread inherits a shard's CPU.
        let make = move |settings: &super::Settings, _: &mut super::Desk| {
            let context = GroupContext {
                context: Context::new("group", settings.tokens.clone()),
                shared: Arc::clone(&own),
            };
            let client = Client::from_config_and_context(&settings.member(&membership), context)?;
            client.subscribe(&[&settings.topic])?;
            let client = settings.authenticate(client);
            let known = Arc::downgrade(&client);
            let run = move || {
                run(&client, &own);
                // Tells the group, if this process leaves it at once.
                drop(client);
                own.want(|wanted| {
                    let why = || "this process has left the consumer group".to_owned();
                    wanted.ended.get_or_insert_with(why);
                });
            };
            let started = thread::Builder::new()
                .name("kafka-group".to_owned())
                .spawn(run);
            started.map_err(|error| KafkaError::ClientCreation(error.to_string()))?;
            Ok(known)
        };
        let client = cluster.make(make).await?;
        cluster.other_clients.add(client.clone());
        Ok(Self(Arc::new(Inner {
            cluster: Arc::clone(cluster),
            shared,
            client,
        })))
    }

    pub async fn partitions(&self) -> Result<BTreeSet<u32>, Error> {
        let mut states = self.0.shared.wanted.subscribe();
        loop {
            let wanted = states.borrow_and_update().clone();
            if let Some(why) = wanted.ended {
                return Err(self.0.cluster.error("share", Failure::other(why)));
            }
            self.0.shared.take(|taken| taken.number = wanted.number);
            if wanted.is_settled {
                return Ok(wanted.partitions);
            }
            // The sender is ours: it lives.
            let _ = states.changed().await;
        }
    }

    pub async fn changed(&self) {
        let number = self.0.shared.taken().number;
        let mut states = self.0.shared.wanted.subscribe();
        let _ = states.wait_for(|wanted| wanted.number != number).await;
    }

    pub async fn leave(&self) {
        self.0.shared.take(|taken| taken.has_left = true);
        let mut states = self.0.shared.wanted.subscribe();
        let left = states.wait_for(|wanted| wanted.ended.is_some());
        if timeout(LEAVE_WAIT, left).await.is_err() {
            tracing::warn!(after = ?LEAVE_WAIT, "timed out leaving the consumer group; the broker removes this member after the session timeout");
        }
    }

    /// Runs a request where it may block.
    async fn ask<T: Send + 'static>(
        &self,
        operation: &'static str,
        request: impl FnOnce(&Client, &str) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Error> {
        let cluster = &self.0.cluster;
        let client = self.0.client.upgrade().ok_or(Error::Closed)?;
        let topic = cluster.settings.topic.clone();
        let answer = super::beside(move || request(&client, &topic)).await;
        answer
            .flatten()
            .map_err(|failure| cluster.error(operation, failure))
    }

    pub async fn committed(
        &self,
        partitions: &[u32],
    ) -> Result<BTreeMap<u32, CommittedOffset>, Error> {
        if partitions.is_empty() {
            return Ok(BTreeMap::new());
        }
        let partitions = partitions.to_vec();
        let find = move |client: &Client, topic: &str| {
            offsets::fetch(client, topic, partitions, REQUEST_TIMEOUT)
        };
        self.ask("fetch committed offsets of", find).await
    }

    pub async fn commit(&self, commits: &BTreeMap<u32, CommittedOffset>) -> Result<(), Error> {
        if commits.is_empty() {
            return Ok(());
        }
        let commits = commits.clone();
        let commit = move |client: &Client, topic: &str| {
            offsets::commit(client, topic, &commits, SOCKET_TIMEOUT)
        };
        self.ask("commit offsets to", commit).await
    }
}

/// Talks to the group until this process leaves it.
fn run(client: &Client, shared: &Shared) {
    while !shared.taken().has_left {
        match client.poll(TICK) {
            Some(Err(error @ KafkaError::MessageConsumptionFatal(_))) => {
                // Asked again, it would say the same.
                shared.want(|wanted| wanted.ended = Some(error.to_string()));
                return;
            }
            Some(Err(error))
                if error.rdkafka_error_code() == Some(Code::GroupAuthorizationFailed) =>
            {
                tracing::error!(%error, "Kafka ACLs deny the consumer group; retrying");
            }
            // Nothing is fetched, and the context has been told of errors.
            Some(_) | None => {}
        }
    }
}
