//! The thread that is a receiver's member of the consumer group: polls, follows rebalances, and commits.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rdkafka::bindings::rd_kafka_resp_err_t as Change;
use rdkafka::client::ClientContext;
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext, RebalanceProtocol};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::{Offset, TopicPartitionList};
use vivace_kafka::ErrorLog;

use crate::kafka_receiver::assignment::Assignment;
use crate::kafka_receiver::job::{Event, Job};
use crate::kafka_receiver::limits::{
    GAUGE_INTERVAL, LOOKUP_PATIENCE, POLL_RECORDS, REQUEST_PAUSE, RESTART_PAUSE, TICK,
};
use crate::kafka_receiver::offsets::{self, Starts};
use crate::kafka_receiver::settings::{Error, Settings};
use crate::kafka_receiver::{metrics, monitor};

pub type Client = BaseConsumer<Group>;

/// What the shards tell the thread.
#[derive(Default)]
pub struct Control {
    /// A shard takes records.
    /// Relaxed: the group's thread polls both flags, and records travel through channels.
    pub is_started: AtomicBool,
    pub is_stopping: AtomicBool,
}

/// What outlasts a client. The channels carry only records that the limits of bytes have admitted.
pub struct Link {
    pub settings: Arc<Settings>,
    pub control: Arc<Control>,
    /// Shards know that the thread has ended when this is dropped.
    pub jobs: flume::Sender<Job>,
    pub events: flume::Receiver<Event>,
    /// The other end of `events`.
    pub report: flume::Sender<Event>,
}

impl Link {
    fn is_stopping(&self) -> bool {
        self.control.is_stopping.load(Relaxed)
    }

    /// Waits while no client runs. Returns whether the receiver goes on.
    fn wait_until(&self, is_over: impl Fn() -> bool) -> bool {
        while !self.is_stopping() && !is_over() {
            // Results belong to partitions of an earlier client.
            let _ = self.events.recv_timeout(TICK);
        }
        !self.is_stopping()
    }
}

/// The context of a client.
pub struct Group {
    link: Arc<Link>,
    errors: ErrorLog,
    assignment: Mutex<Assignment>,
}

impl Group {
    /// Must not be held during a poll, which calls `rebalance`.
    pub fn assignment(&self) -> MutexGuard<'_, Assignment> {
        (self.assignment.lock()).unwrap_or_else(PoisonError::into_inner)
    }

    fn starts(&self, client: &Client, assigned: &TopicPartitionList) -> Option<Starts> {
        let (settings, deadline) = (&self.link.settings, Instant::now() + LOOKUP_PATIENCE);
        while !self.link.is_stopping() {
            match offsets::starts(client, assigned, settings) {
                Ok(starts) => return Some(starts),
                Err(error) if Instant::now() >= deadline => {
                    tracing::warn!(receiver = settings.name, %error, "failed to look up initial offsets; partitions without a commit are read from the earliest offset");
                    break;
                }
                Err(_) => thread::sleep(REQUEST_PAUSE),
            }
        }
        None
    }

    fn assign(&self, client: &Client, list: &mut TopicPartitionList) -> KafkaResult<()> {
        let starts = self.starts(client, list).unwrap_or_default();
        for ((topic, partition), offset) in &starts.initial {
            list.set_partition_offset(topic, *partition, Offset::Offset(*offset))?;
        }
        let mut assignment = self.assignment();
        assignment.add(list, &starts);
        assignment.commit(client);
        match client.rebalance_protocol() {
            RebalanceProtocol::Cooperative => client.incremental_assign(list),
            _ => client.assign(list),
        }
    }

    fn revoke(&self, client: &Client, list: &TopicPartitionList) -> KafkaResult<()> {
        let is_lost = client.assignment_lost();
        self.assignment().release(client, Some(list), is_lost);
        match client.rebalance_protocol() {
            RebalanceProtocol::Cooperative => client.incremental_unassign(list),
            _ => client.unassign(),
        }
    }
}

impl ClientContext for Group {
    fn error(&self, error: KafkaError, reason: &str) {
        if error.rdkafka_error_code() == Some(Code::GroupAuthorizationFailed) {
            let group = &self.link.settings.config.group_id;
            tracing::error!(group, "Kafka ACLs deny the consumer group; retrying");
        }
        self.errors.report(error, reason);
    }
}

impl ConsumerContext for Group {
    fn rebalance(&self, client: &Client, change: Change, list: &mut TopicPartitionList) {
        let (what, outcome) = match change {
            Change::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS => ("assigned", self.assign(client, list)),
            _ => ("revoked", self.revoke(client, list)),
        };
        let (receiver, partitions) = (&self.link.settings.name, list.count());
        match outcome {
            Ok(()) if partitions == 0 => {}
            Ok(()) => tracing::info!(receiver, partitions, "Kafka partitions were {what}"),
            Err(error) => {
                tracing::warn!(receiver, %error, "failed to apply a consumer group rebalance");
            }
        }
    }
}

/// A client that has not joined the group. It reads the TLS files, and waits for no broker.
pub fn connect(link: &Arc<Link>) -> Result<Client, Error> {
    let settings = &link.settings;
    let group = Group {
        link: Arc::clone(link),
        errors: ErrorLog::new("receiver"),
        assignment: Mutex::new(Assignment::new(Arc::clone(link))),
    };
    let client = settings.connection.consumer(group);
    let mut client = client.map_err(|error| settings.error(error))?;
    let report = link.report.clone();
    client.set_nonempty_callback(move || drop(report.send(Event::Wake)));
    metrics::commit_failures(&settings.name).inc_by(0);
    Ok(client)
}

/// Consumes until the receiver is stopped. A client that has failed for good is replaced.
pub fn run(link: &Arc<Link>, first: Client) {
    if !link.wait_until(|| link.control.is_started.load(Relaxed)) {
        return;
    }
    let mut client = Ok(first);
    loop {
        let Err(error) = client.and_then(|client| consume(link, &client)) else {
            return;
        };
        tracing::error!(%error, "the Kafka receiver failed; restarting it");
        let due = Instant::now() + RESTART_PAUSE;
        if !link.wait_until(|| Instant::now() >= due) {
            return;
        }
        client = connect(link);
    }
}

fn consume(link: &Link, client: &Client) -> Result<(), Error> {
    let settings = &*link.settings;
    thread::scope(|scope| {
        let (running, watched) = flume::bounded(0);
        let monitor = thread::Builder::new().name("kafka-monitor".to_owned());
        let monitor = monitor.spawn_scoped(scope, move || monitor::run(client, settings, &watched));
        monitor.map_err(|error| settings.error(error))?;
        let outcome = poll(link, client);
        drop(running);
        let mut assignment = client.context().assignment();
        assignment.release(client, None, outcome.is_err());
        outcome
    })
}

fn poll(link: &Link, client: &Client) -> Result<(), Error> {
    let group = client.context();
    let autocommit = &link.settings.config.autocommit;
    let commit_interval = match autocommit.enable {
        true => autocommit.interval.as_std().max(TICK),
        false => TICK,
    };
    let (mut commit_due, mut gauges_due) = (Instant::now(), Instant::now());
    while !link.is_stopping() {
        let now = Instant::now();
        let mut assignment = group.assignment();
        link.events
            .drain()
            .for_each(|event| assignment.handle(event));
        assignment.dispatch(now);
        if now >= commit_due {
            assignment.commit(client);
            commit_due = Instant::now() + commit_interval;
        }
        if now >= gauges_due {
            if let Some((_, why)) = client.client().fatal_error() {
                return Err(link.settings.error(why));
            }
            assignment.show(now);
            gauges_due = now + GAUGE_INTERVAL;
        }
        let may_read = assignment.regulate(client, now);
        drop(assignment);
        if may_read && read(client, now) {
            continue;
        }
        if let Ok(event) = link.events.recv_timeout(TICK) {
            group.assignment().handle(event);
        }
    }
    Ok(())
}

/// Reads what is there and has room. Returns whether there was anything.
fn read(client: &Client, now: Instant) -> bool {
    for count in 0..POLL_RECORDS {
        match client.poll(Duration::ZERO) {
            None => return count > 0,
            Some(Ok(message)) if !client.context().assignment().push(client, &message, now) => {
                break;
            }
            // The context was told of an error.
            Some(_) => {}
        }
    }
    true
}
