//! The records of one Kafka partition, in order and without silent holes.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};
use vivace_boxed::boxed;
use vivace_kafka::{ConsumeError, Error, FetchedRecords, KafkaRecord, PartitionEnd, TopicReader};
use vivace_shards::time::Instant;

use crate::checkpoint::{Checkpoint, Checkpoints};
use crate::continuity::{Divergence, TopicPartition};
use crate::metrics;
use crate::retry::Retrier;
use crate::verification::Verification;

/// On a broker without topic ids, records are handed over only if the log was verified within this time.
const VERIFY_PERIOD: Duration = Duration::from_secs(10);
const CONSUME: &str = "consume from Kafka partition";

/// Hears of a failure that only an operator can remove, and None when it is gone.
pub type HealthReporter = Rc<dyn Fn(Option<&str>)>;

/// Whether a failure stays until somebody changes Kafka or the configuration.
pub fn needs_operator(error: &Error) -> bool {
    !error.is_retryable() || matches!(error, Error::NoTopic { .. } | Error::NotCreated { .. })
}

/// What a follower has to tell.
#[derive(Debug)]
pub enum FollowerEvent {
    /// The next records. There may be none: offsets can be gaps, such as transaction markers. See [`Follower::next_offset`].
    Records(Vec<KafkaRecord>),
    /// Retention has deleted the records before [`Follower::next_offset`]. Logged and counted.
    Gone,
    /// The log is not the one that was consumed so far. Logged and counted. Call [`Follower::rewind`], or begin anew.
    Diverged(Divergence),
    /// The process stops.
    Closed,
}

/// The newest record that was handed over. What replaces a lost tail is written later, under a later leader.
#[derive(Clone, Copy)]
struct Newest {
    offset: u64,
    leader_epoch: Option<i32>,
    timestamp_millis: i64,
}

/// Follows one partition. Every failure of Kafka is retried with backoff.
pub struct Follower {
    consumer: &'static str,
    partition: TopicPartition,
    health: HealthReporter,
    next: u64,
    consumed: Checkpoints,
    newest: Option<Newest>,
    /// After a rewind: records up to this one were handed over before.
    repeated: Option<Newest>,
    reader: Option<TopicReader>,
    /// Waits for the log to be verified.
    fetched: Option<Result<FetchedRecords, ConsumeError>>,
    /// None: it has to be, before anything is handed over.
    verified: Option<Instant>,
    verification: Verification,
    /// The answer of the leader that the reader was restarted for.
    mismatch: Option<PartitionEnd>,
    backoff: Retrier,
}

impl Follower {
    /// Begins at `next`. `consumed`: what is known of the records before it. `consumer` names the caller in logs and metrics.
    pub fn new(
        consumer: &'static str,
        partition: TopicPartition,
        next: u64,
        consumed: Checkpoints,
        health: HealthReporter,
    ) -> Self {
        metrics::records_lost(consumer, partition.number);
        metrics::log_resets(consumer, partition.number);
        Self {
            consumer,
            backoff: Retrier::new(partition.number),
            verification: Verification::new(&partition, next),
            partition,
            health,
            next,
            consumed,
            newest: None,
            repeated: None,
            reader: None,
            fetched: None,
            verified: None,
            mismatch: None,
        }
    }

    /// Tells whether Kafka still has the records that were handed over.
    pub fn verification(&self) -> Verification {
        self.verification.clone()
    }

    /// Everything below has been handed over, or is no record.
    pub fn next_offset(&self) -> u64 {
        self.next
    }

    /// Waits for the next event. The future may be dropped: nothing is lost.
    #[boxed]
    pub async fn next(&mut self) -> FollowerEvent {
        loop {
            match self.step().await {
                Ok(Some(event)) => {
                    self.share_position();
                    return event;
                }
                Ok(None) => {}
                Err(Error::Closed) => return FollowerEvent::Closed,
                Err(error) => {
                    if needs_operator(&error) {
                        (self.health)(Some(&error.to_string()));
                    }
                    self.verification.set_in_doubt(true);
                    (self.reader, self.fetched) = (None, None);
                    self.backoff.failed(CONSUME, &error).await;
                }
            }
        }
    }

    /// Goes on after a divergence, with the records that were not handed over yet, as far as leader epochs and timestamps tell. For consumers
    /// that can't take back what they have done.
    pub fn rewind(&mut self, divergence: Divergence) {
        // It may be the same topic, on upgraded brokers. The checkpoints tell, as they did without ids.
        if let Divergence::Recreated(topic) = divergence
            && topic.has_id()
            && !self.partition.topic.has_id()
        {
            self.partition.topic = topic;
            return self.share_position();
        }
        let newest = self.newest.take();
        (self.next, self.repeated) = match (divergence, newest) {
            (Divergence::Recreated(topic), _) => {
                self.partition.topic = topic;
                (0, None)
            }
            (Divergence::Truncated { resume, .. }, Some(_)) => (resume, newest),
            // Nothing tells which of them somebody else has consumed.
            (Divergence::Truncated { resume, end }, None) => {
                self.consumed.truncate(resume);
                (end, None)
            }
        };
        self.consumed.truncate(self.next);
        self.share_position();
    }

    fn share_position(&self) {
        let epoch = self.newest.and_then(|newest| newest.leader_epoch);
        (self.verification).set_consumed(self.partition.topic.key, self.next, epoch);
    }

    async fn step(&mut self) -> Result<Option<FollowerEvent>, Error> {
        if self.reader.is_none() {
            // Creates a topic that was deleted, if the configuration allows it.
            self.partition.kafka.open().await?;
            // Before the log is verified: what happens to it afterwards, the reader notices.
            self.reader = Some(
                self.partition
                    .kafka
                    .read(self.partition.number, self.next)?,
            );
            self.verified = None;
        }
        if self.verified.is_none() {
            let divergence = self.partition.divergence(self.next, &self.consumed);
            let divergence = divergence.await?;
            (self.health)(None);
            if let Some(divergence) = divergence {
                (self.reader, self.fetched) = (None, None);
                divergence.report(self.consumer, self.partition.number, self.next);
                return Ok(Some(FollowerEvent::Diverged(divergence)));
            }
            self.verified = Some(Instant::now());
            if let Some(mismatch) = self.mismatch.take() {
                self.verification.verified_after(mismatch);
            }
            self.verification.set_in_doubt(false);
        }
        match self.fetched.take() {
            Some(fetched) => self.hand_over(fetched).await,
            None => self.fetch().await.map(|()| None),
        }
    }

    async fn fetch(&mut self) -> Result<(), Error> {
        let Some(reader) = &mut self.reader else {
            return Ok(());
        };
        let mismatch = self.verification.mismatch();
        let first = match select(pin!(mismatch), pin!(reader.fetch())).await {
            Either::Left((mismatch, _)) => Err(mismatch),
            Either::Right((fetched, _)) => Ok(fetched),
        };
        let fetched = match first {
            Ok(fetched) => fetched,
            Err(mismatch) => {
                // It may have prefetched records that the new leader does not have.
                (self.reader, self.mismatch) = (None, Some(mismatch));
                return Ok(());
            }
        };
        let is_suspect = match &fetched {
            Ok(fetched) => self.is_suspect(fetched),
            Err(ConsumeError::Closed) => return Err(Error::Closed),
            Err(ConsumeError::Gone { .. }) => true,
            // The log is verified when the next reader begins.
            Err(_) => false,
        };
        if is_suspect {
            self.verified = None;
        }
        self.verification
            .set_in_doubt(is_suspect || fetched.is_err());
        self.fetched = Some(fetched);
        Ok(())
    }

    /// Whether these records may be of another log than those before them.
    fn is_suspect(&self, fetched: &FetchedRecords) -> bool {
        let has_new_leader = |newest: Newest| {
            let last = fetched.records.last();
            last.is_some_and(|last| last.leader_epoch != newest.leader_epoch)
        };
        let is_due = || self.verified.is_none_or(|at| at.elapsed() >= VERIFY_PERIOD);
        fetched.interrupted
            || self.newest.is_some_and(has_new_leader)
            || !self.partition.topic.has_id() && is_due()
    }

    async fn hand_over(
        &mut self,
        fetched: Result<FetchedRecords, ConsumeError>,
    ) -> Result<Option<FollowerEvent>, Error> {
        let mut fetched = match fetched {
            Ok(fetched) => fetched,
            Err(ConsumeError::Gone { start, .. }) => {
                self.reader = None;
                self.report_gone(start);
                self.next = start;
                return Ok(Some(FollowerEvent::Gone));
            }
            Err(error) => {
                self.reader = None;
                self.backoff.failed(CONSUME, &error).await;
                return Ok(None);
            }
        };
        self.backoff.reset();
        self.next = fetched.next_offset;
        if let Some(last) = fetched.records.last() {
            self.consumed.push(Checkpoint::of(last));
            let times = fetched.records.iter().map(|one| one.timestamp_millis);
            let times = times.chain(self.newest.map(|one| one.timestamp_millis));
            self.newest = Some(Newest {
                offset: last.offset,
                leader_epoch: last.leader_epoch,
                timestamp_millis: times.max().unwrap_or(0),
            });
        }
        if let Some(repeated) = self.repeated {
            let is_new = |one: &KafkaRecord| {
                one.offset > repeated.offset
                    || one.leader_epoch > repeated.leader_epoch
                    || one.timestamp_millis > repeated.timestamp_millis
            };
            let first = fetched.records.iter().position(is_new);
            self.repeated = self.repeated.filter(|_| first.is_none());
            let old = first.unwrap_or(fetched.records.len());
            fetched.records.drain(..old);
        }
        Ok(Some(FollowerEvent::Records(fetched.records)))
    }

    fn report_gone(&self, start: u64) {
        let (consumer, partition) = (self.consumer, self.partition.number);
        metrics::records_lost(consumer, partition).inc_by(start.saturating_sub(self.next));
        tracing::error!(
            consumer,
            partition,
            from_offset = self.next,
            to_offset = start,
            "Kafka's retention deleted records before they were consumed; their spans are lost to this consumer; continuing at the oldest record"
        );
    }
}
