//! The partitions that a consumer has: their records in flight, backpressure, and commits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use rdkafka::consumer::Consumer as _;
use rdkafka::message::BorrowedMessage;
use rdkafka::{Message as _, Offset, TopicPartitionList};
use vivace_kafka::KafkaConnection;
use vivace_limits::Throttle;
use vivace_shards::rand;

use crate::kafka_receiver::group::{Client, Link};
use crate::kafka_receiver::job::{Event, Failure, Job, Record, Ticket};
use crate::kafka_receiver::limits::{
    DRAIN_WAIT, LINES_PER_SECOND, PARTITION_BYTES, PAUSE_AFTER, RECEIVER_BYTES, REQUEST_TIMEOUT,
};
use crate::kafka_receiver::metrics::{self, PartitionMetrics};
use crate::kafka_receiver::offsets::{Offsets, Starts};
use crate::kafka_receiver::progress::Progress;

/// Numbers assignments, so that a late result never counts for a later one.
static ASSIGNMENTS: AtomicU64 = AtomicU64::new(0);

struct Partition {
    topic: String,
    number: i32,
    progress: Progress,
    committed: Option<i64>,
    /// The end of the log, when it was last fetched.
    end: Option<i64>,
    is_paused: bool,
    metrics: PartitionMetrics,
}

impl Partition {
    fn set_paused(&mut self, client: &Client, is_paused: bool) {
        let mut list = TopicPartitionList::new();
        list.add_partition(&self.topic, self.number);
        let changed = match is_paused {
            true => client.pause(&list),
            false => client.resume(&list),
        };
        // Else it is tried again.
        if changed.is_ok() {
            self.is_paused = is_paused;
        }
    }
}

pub struct Assignment {
    link: Arc<Link>,
    partitions: BTreeMap<u64, Partition>,
    /// The keys of `partitions`, by topic and partition.
    keys: BTreeMap<String, BTreeMap<i32, u64>>,
    /// Bytes that all partitions hold, at most.
    held: usize,
    /// Since when a full partition keeps all from being read.
    held_up_since: Option<Instant>,
    is_commit_failing: bool,
    /// Apart, so that retries cannot crowd out the records that are lost.
    skip_lines: Throttle,
    retry_lines: Throttle,
    began: Instant,
}

impl Assignment {
    pub fn new(link: Arc<Link>) -> Self {
        Self {
            link,
            partitions: BTreeMap::new(),
            keys: BTreeMap::new(),
            held: 0,
            held_up_since: None,
            is_commit_failing: false,
            skip_lines: Throttle::per_second(LINES_PER_SECOND),
            retry_lines: Throttle::per_second(1),
            began: Instant::now(),
        }
    }

    fn key(&self, topic: &str, partition: i32) -> Option<u64> {
        self.keys.get(topic)?.get(&partition).copied()
    }

    pub fn add(&mut self, assigned: &TopicPartitionList, starts: &Starts) {
        for one in assigned.elements() {
            let name = (one.topic().to_owned(), one.partition());
            let committed = starts.committed.get(&name).copied();
            let position = committed.or(starts.initial.get(&name).copied());
            let (key, (topic, number)) = (ASSIGNMENTS.fetch_add(1, Relaxed), name);
            let keys = self.keys.entry(topic.clone()).or_default();
            if let Some(earlier) = keys.insert(number, key) {
                self.partitions.remove(&earlier);
            }
            let partition = Partition {
                metrics: PartitionMetrics::new(&self.link.settings.name, &topic, number),
                topic,
                number,
                progress: Progress::new(position),
                committed,
                end: None,
                is_paused: false,
            };
            self.partitions.insert(key, partition);
        }
    }

    /// Gives up these partitions, or all. Unless others may have them already, it first waits for their records in flight, and commits.
    pub fn release(
        &mut self,
        client: &Client,
        revoked: Option<&TopicPartitionList>,
        is_lost: bool,
    ) {
        let keys: Vec<u64> = match revoked {
            None => self.partitions.keys().copied().collect(),
            Some(list) => (list.elements().iter())
                .filter_map(|one| self.key(one.topic(), one.partition()))
                .collect(),
        };
        if !is_lost {
            let (deadline, link) = (Instant::now() + DRAIN_WAIT, Arc::clone(&self.link));
            let is_busy = |partition: &Partition| partition.progress.in_flight() > 0;
            while (keys.iter()).any(|key| self.partitions.get(key).is_some_and(is_busy))
                && let Ok(event) = link.events.recv_deadline(deadline)
            {
                self.handle(event);
            }
            self.commit(client);
        }
        for key in keys {
            // librdkafka would keep it paused for its next assignment.
            if let Some(mut partition) = self.partitions.remove(&key)
                && partition.is_paused
            {
                partition.set_paused(client, false);
            }
        }
        self.keys.retain(|_, keys| {
            keys.retain(|_, key| self.partitions.contains_key(key));
            !keys.is_empty()
        });
        self.show(Instant::now());
    }

    /// Takes a record in. Returns whether there is room for another.
    pub fn push(&mut self, client: &Client, message: &BorrowedMessage<'_>, now: Instant) -> bool {
        let key = self.key(message.topic(), message.partition());
        let Some(partition) = key.and_then(|key| self.partitions.get_mut(&key)) else {
            return true;
        };
        let (settings, offset) = (&self.link.settings, message.offset());
        // Transactions and compaction leave gaps too, but not at the start of the log.
        if let Some(from) = partition.progress.read_to().filter(|from| *from < offset)
            && !partition.progress.is_stopped()
            && let Some(start) =
                KafkaConnection::log_start(client, &partition.topic, partition.number)
            && start > from
        {
            let to = start.min(offset);
            partition.metrics.expired.inc_by(to.abs_diff(from));
            tracing::error!(
                receiver = settings.name,
                topic = partition.topic,
                partition = partition.number,
                from,
                to,
                "Kafka deleted records before they were consumed; continuing at the oldest one"
            );
        }
        let record = Record::of(message, &settings.headers);
        self.held += record.size();
        partition.progress.push(record, now);
        partition.progress.held() < PARTITION_BYTES && self.held < RECEIVER_BYTES
    }

    /// Hands the records that are due to the shards.
    pub fn dispatch(&mut self, now: Instant) {
        for (assignment, partition) in &mut self.partitions {
            while let Some((sequence, record)) = partition.progress.take(now) {
                let ticket = Ticket {
                    assignment: *assignment,
                    sequence,
                };
                // A job that no shard takes reports that when it is dropped.
                let _ = self.link.jobs.send(Job {
                    ticket,
                    record,
                    result: None,
                    events: self.link.report.clone(),
                });
            }
        }
    }

    pub fn handle(&mut self, event: Event) {
        let Event::Finished(ticket, record, result) = event else {
            return;
        };
        let Some(partition) = self.partitions.get_mut(&ticket.assignment) else {
            return;
        };
        let (progress, metrics) = (&mut partition.progress, &partition.metrics);
        let Err(failure) = result else {
            metrics.accepted.inc();
            return progress.finish(ticket.sequence);
        };
        let settings = &self.link.settings;
        let (marking, backoff) = (
            &settings.config.message_marking,
            &settings.config.error_backoff,
        );
        let skips_undecodable = marking.on_permanent_error.unwrap_or(marking.on_error);
        let (error, skipped, is_retried) = match &failure {
            Failure::Backpressure(error) => (error, None, true),
            Failure::Undecodable(error) => {
                let is_skipped = !marking.after || skips_undecodable;
                (error, is_skipped.then_some(&metrics.undecodable), false)
            }
            Failure::Refused(error) => {
                let is_skipped = !marking.after || marking.on_error;
                (
                    error,
                    is_skipped.then_some(&metrics.refused),
                    backoff.enabled,
                )
            }
        };
        let (receiver, topic, offset) = (&settings.name, &partition.topic, record.offset);
        let (partition, now) = (partition.number, Instant::now());
        let nanos = u64::try_from((now - self.began).as_nanos()).unwrap_or(u64::MAX);
        if let Some(skipped) = skipped {
            skipped.inc();
            progress.finish(ticket.sequence);
            if let Some(suppressed) = self.skip_lines.pass(nanos) {
                tracing::error!(
                    receiver,
                    topic,
                    partition,
                    offset,
                    error,
                    suppressed,
                    "skipping a Kafka record that cannot be accepted"
                );
            }
        } else if is_retried {
            metrics.retries.inc();
            let random = rand::below(2001) as f64 / 1000.0 - 1.0;
            progress.retry((ticket.sequence, record), now, backoff, random);
            if let Some(suppressed) = self.retry_lines.pass(nanos) {
                tracing::warn!(
                    receiver,
                    topic,
                    partition,
                    offset,
                    error,
                    suppressed,
                    "failed to write a Kafka record; retrying"
                );
            }
        } else {
            if !progress.is_stopped() {
                tracing::error!(
                    receiver,
                    topic,
                    partition,
                    offset,
                    error,
                    "a Kafka record cannot be accepted; message_marking stops its partition until a rebalance"
                );
            }
            progress.stop(ticket.sequence);
        }
    }

    /// Pauses and resumes partitions. Returns whether records may be read: all partitions share one queue.
    pub fn regulate(&mut self, client: &Client, now: Instant) -> bool {
        let held = |partition: &Partition| partition.progress.held();
        self.held = self.partitions.values().map(held).sum();
        let has_room = self.held < RECEIVER_BYTES;
        let is_overdue = (self.held_up_since).is_some_and(|since| now - since >= PAUSE_AFTER);
        let mut is_held_up = false;
        for partition in self.partitions.values_mut() {
            let progress = &partition.progress;
            let is_full = !has_room || progress.held() >= PARTITION_BYTES;
            if partition.is_paused {
                if has_room && progress.held() <= PARTITION_BYTES / 2 && !progress.is_stopped() {
                    partition.set_paused(client, false);
                }
            } else if progress.is_stopped() || is_full && (is_overdue || progress.is_throttled(now))
            {
                partition.set_paused(client, true);
            } else {
                is_held_up |= is_full;
            }
        }
        self.held_up_since = is_held_up.then(|| self.held_up_since.unwrap_or(now));
        !is_held_up
    }

    /// Commits the positions that have changed. What fails is part of the next commit.
    pub fn commit(&mut self, client: &Client) {
        let mut list = TopicPartitionList::new();
        for partition in self.partitions.values() {
            if let Some(position) = partition.progress.position()
                && Some(position) != partition.committed
            {
                let mut one = list.add_partition(&partition.topic, partition.number);
                // Fails only for a negative offset.
                let _ = one.set_offset(Offset::Offset(position));
            }
        }
        if list.count() == 0 {
            return;
        }
        let (receiver, outcome) = (
            &self.link.settings.name,
            KafkaConnection::commit(client, &list, REQUEST_TIMEOUT),
        );
        match &outcome {
            Ok(()) => {
                for partition in self.partitions.values_mut() {
                    partition.committed = partition.progress.position();
                }
            }
            Err(error) => {
                metrics::commit_failures(receiver).inc();
                if !self.is_commit_failing {
                    tracing::warn!(receiver, error, "failed to commit Kafka offsets; retrying");
                }
            }
        }
        self.is_commit_failing = outcome.is_err();
    }

    pub fn set_ends(&mut self, ends: &Offsets) {
        for ((topic, number), end) in ends {
            let key = self.key(topic, *number);
            if let Some(partition) = key.and_then(|key| self.partitions.get_mut(&key)) {
                partition.end = Some(*end);
            }
        }
    }

    /// Updates the gauges.
    pub fn show(&self, now: Instant) {
        let assigned = i64::try_from(self.partitions.len()).unwrap_or(i64::MAX);
        metrics::assigned(&self.link.settings.name).set(assigned);
        for partition in self.partitions.values() {
            let progress = &partition.progress;
            let end = partition
                .end
                .map(|end| progress.read_to().unwrap_or(end).max(end));
            let lag = end
                .zip(progress.position())
                .map(|(end, at)| (end - at).max(0));
            let pending = progress.pending_for(now).as_secs_f64();
            partition.metrics.show(lag, pending);
        }
    }
}
