//! Reading a partition in spite of everything.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use vivace_limits::Backoff;
use vivace_shards::SharedThrottle;
use vivace_shards::time;

use super::asker::Asker;
use super::consumers::Delivery;
use super::{Cluster, Error};
use crate::error::ConsumeError;
use crate::limits::{FIRST_PAUSE, LOG_PAUSE, LOGS, LONGEST_PAUSE, TOPIC_CHECK, TOPIC_MISSING};
use crate::reader::FetchedRecords;

/// Reads one partition. Its state is whole at every await, so that [`ClusterReader::fetch`] may be dropped.
pub struct ClusterReader {
    cluster: Arc<Cluster>,
    partition: u32,
    /// The position that the caller knows.
    next: u64,
    /// Where records come from. None: they have to be asked for.
    feed: Option<flume::Receiver<Delivery>>,
    /// What came while the topic was looked at.
    held: Option<FetchedRecords>,
    /// For the next result.
    interrupted: bool,
    /// The key of the topic that the offsets belong to.
    topic: Option<u64>,
    /// When to check that again.
    next_look: Instant,
    /// Since when the brokers do not know the topic.
    missing_since: Option<Instant>,
    backoff: Backoff,
    throttle: SharedThrottle,
}

impl ClusterReader {
    pub fn new(cluster: &Arc<Cluster>, partition: u32, from: u64) -> Result<Self, Error> {
        if cluster.is_closed() {
            return Err(Error::Closed);
        }
        let mut reader = Self {
            cluster: Arc::clone(cluster),
            partition,
            next: from,
            feed: None,
            held: None,
            interrupted: false,
            topic: cluster.known().map(|topic| topic.key),
            next_look: Instant::now() + TOPIC_CHECK,
            missing_since: None,
            backoff: Backoff::new(FIRST_PAUSE, LONGEST_PAUSE),
            throttle: SharedThrottle::new(LOGS, LOG_PAUSE),
        };
        // At once: a consumer that waits for records takes up another partition half a second later.
        reader.feed = Some(reader.begin()?);
        Ok(reader)
    }

    pub async fn fetch(&mut self) -> Result<FetchedRecords, ConsumeError> {
        loop {
            if self.cluster.is_closed() {
                return Err(ConsumeError::Closed);
            }
            // librdkafka goes on in a topic that was made anew, as if nothing had happened.
            if self.topic.is_none() || Instant::now() >= self.next_look {
                self.look(TOPIC_CHECK / 2).await?;
            }
            if let Some(fetched) = self.take() {
                return Ok(fetched);
            }
            match self.receive().await {
                None => {}
                Some(Delivery::Fetched(fetched)) => self.held = Some(fetched),
                Some(Delivery::Stopped(why)) => {
                    self.feed = None;
                    self.interrupted = true;
                    self.find_out(&why).await?;
                }
            }
        }
    }

    /// What is held, if any of it is new to the caller.
    fn take(&mut self) -> Option<FetchedRecords> {
        let mut fetched = self.held.take()?;
        self.backoff.reset();
        // After a reader has begun anew there may be some that it had.
        fetched.records.retain(|record| record.offset >= self.next);
        fetched.interrupted |= std::mem::take(&mut self.interrupted);
        if let Some(last) = fetched.records.last() {
            let lag = &self.cluster.lag;
            for record in [&fetched.records[0], last] {
                lag.saw(self.partition, record.offset, record.timestamp_millis);
            }
        }
        let has_moved = fetched.next_offset > self.next;
        self.next = self.next.max(fetched.next_offset);
        fetched.next_offset = self.next;
        (has_moved || fetched.interrupted).then_some(fetched)
    }

    /// None: nothing came for some time, or the feed has ended.
    async fn receive(&mut self) -> Option<Delivery> {
        let feed = match &self.feed {
            Some(feed) => feed,
            None => match self.begin() {
                Ok(feed) => self.feed.insert(feed),
                Err(error) => return Some(Delivery::Stopped(error.to_string())),
            },
        };
        let patience = self.next_look.saturating_duration_since(Instant::now());
        match time::timeout(patience, feed.recv_async()).await {
            Ok(Ok(delivery)) => {
                // There is room for the next one.
                self.cluster.service.thread().unpark();
                Some(delivery)
            }
            Ok(Err(_)) => Some(Delivery::Stopped("the consumer has stopped".to_owned())),
            Err(_) => None,
        }
    }

    fn begin(&self) -> Result<flume::Receiver<Delivery>, Error> {
        let (to, feed) = flume::bounded(1);
        let (partition, next) = (self.partition, self.next);
        let read = move |desk: &mut super::Desk| desk.consumers.read(partition, next, to);
        self.cluster.service.order(read)?;
        Ok(feed)
    }

    /// Looks whether the topic is still the same, or was so long ago.
    async fn look(&mut self, age: Duration) -> Result<(), ConsumeError> {
        let age = self.missing_since.map_or(age, |_| Duration::ZERO);
        let mut again = TOPIC_CHECK;
        match self.cluster.seen(age).await {
            Ok(Some(seen)) => {
                if *self.topic.get_or_insert(seen.key) != seen.key {
                    return Err(ConsumeError::Replaced { id: seen.key });
                }
                // Without topic ids it may be another topic all the same.
                self.interrupted |= self.missing_since.take().is_some();
            }
            Ok(None) => {
                let since = self.missing_since.get_or_insert_with(Instant::now);
                if since.elapsed() >= TOPIC_MISSING {
                    return Err(ConsumeError::Deleted);
                }
                again = TOPIC_MISSING;
            }
            // While nobody can say, nothing is read either.
            Err(error) => {
                // The caller finds the refusal when it verifies the log.
                if !error.is_retryable() {
                    self.held
                        .get_or_insert_with(FetchedRecords::default)
                        .interrupted = true;
                }
                self.wait(&error.to_string()).await;
            }
        }
        self.next_look = Instant::now() + again;
        Ok(())
    }

    /// Why the consumer has stopped: for good, or until another attempt.
    async fn find_out(&mut self, why: &str) -> Result<(), ConsumeError> {
        self.look(Duration::ZERO).await?;
        let (partition, wanted) = (self.partition, self.next);
        if self.missing_since.is_some() {
            time::sleep(TOPIC_MISSING).await;
            return Ok(());
        }
        let find = move |asker: &Asker| asker.range(partition);
        match self.cluster.ask("fetch offsets of", find).await {
            Ok(Range { start, .. }) if start > wanted => Err(ConsumeError::Gone {
                partition,
                wanted,
                start,
            }),
            Ok(Range { end, .. }) if end < wanted => Err(ConsumeError::Beyond {
                partition,
                wanted,
                end,
            }),
            _ => {
                self.wait(why).await;
                Ok(())
            }
        }
    }

    async fn wait(&mut self, why: &str) {
        let partition = self.partition;
        self.throttle.log(|suppressed| {
            // Documented line: it keeps its older keys.
            tracing::warn!(
                partition,
                error = why,
                why,
                suppressed,
                kept = suppressed,
                "failed to consume from Kafka partition; retrying"
            );
        });
        time::sleep(self.backoff.next_delay()).await;
    }
}

impl Drop for ClusterReader {
    fn drop(&mut self) {
        // The consumer notices that nobody takes records any more.
        self.feed = None;
        self.cluster.service.thread().unpark();
    }
}
