//! The consumers of a process, and the partitions that they read.
//!
//! A partition has one place in a consumer. Readers of the same partition get a place in different ones.
//!
//! Most processes read one partition. Their readers get a consumer each, whose fetches can wait long at the broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::Thread;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::KafkaResult;
use rdkafka::{Offset, TopicPartitionList};
use vivace_shards::side;

use super::context::Context;
use super::native::admin;
use super::native::queue::{FetchQueue, Polled};
use crate::leader_check::BrokerId;
use crate::limits::{CONSUMER_STALL, CONSUMERS, FOLLOWER_TIMEOUT, RARE_LEADER_CHECK, READ_BYTES};
use crate::metrics;
use crate::reader::FetchedRecords;

/// What a reader gets.
pub enum Delivery {
    /// Records, or none at the end of the partition.
    Fetched(FetchedRecords),
    /// The last one: why there is no more.
    Stopped(String),
}

/// Whether a consumer has room for more than one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sharing {
    Sole,
    /// The `n`-th of those that have.
    Shared(usize),
}

/// Makes a consumer.
type Make = Box<dyn Fn(Sharing) -> KafkaResult<Arc<BaseConsumer<Context>>> + Send>;

pub struct Consumers {
    make: Make,
    /// How many partitions the `n`-th shared one has room for.
    room: fn(usize) -> usize,
    topic: String,
    /// Is woken when something was fetched.
    thread: Thread,
    all: Vec<Consumer>,
    /// When a stalled consumer was replaced last.
    replaced_at: Option<Instant>,
}

struct Consumer {
    sharing: Sharing,
    feeds: BTreeMap<u32, Feed>,
    client: Arc<BaseConsumer<Context>>,
}

struct Feed {
    queue: FetchQueue,
    /// The consumer's count of lost connections at the previous delivery.
    disconnects: u64,
    to: flume::Sender<Delivery>,
    /// Is told once the records before it are taken.
    stopped: Option<String>,
    /// The offset behind the records that were delivered.
    position: u64,
    /// The position at the previous leader check.
    checked_position: Option<u64>,
    /// The first leader check that has found it behind the end without progress.
    stalled_at: Option<Instant>,
}

impl Consumers {
    pub fn new(make: Make, room: fn(usize) -> usize, topic: &str, thread: Thread) -> Self {
        Self {
            make,
            room,
            topic: topic.to_owned(),
            thread,
            all: Vec::new(),
            replaced_at: None,
        }
    }

    /// Reads a partition from an offset on, until the receiver of `to` is gone.
    pub fn read(&mut self, partition: u32, from: u64, to: flume::Sender<Delivery>) {
        self.close_forsaken();
        if let Err(why) = self.try_read(partition, from, &to) {
            // Fails if the reader is gone already.
            let _ = to.try_send(Delivery::Stopped(why));
        }
    }

    fn try_read(
        &mut self,
        partition: u32,
        from: u64,
        to: &flume::Sender<Delivery>,
    ) -> Result<(), String> {
        let place = self.place(partition)?;
        let thread = self.thread.clone();
        let wake = move || thread.unpark();
        self.all[place].add(&self.topic, partition, from, to.clone(), wake)
    }

    /// The consumer for another reader of a partition. It is made if none has room.
    fn place(&mut self, partition: u32) -> Result<usize, String> {
        let mut read = self.all.iter().flat_map(|consumer| consumer.feeds.keys());
        let is_only_partition = read.all(|other| *other == partition);
        let soles = self.all.iter().filter(|one| one.sharing == Sharing::Sole);
        let wants_sole = is_only_partition && soles.count() < CONSUMERS;
        let is_unused = |sharing: &Sharing| self.all.iter().all(|one| one.sharing != *sharing);
        let is_free = |one: &Consumer| one.sharing == Sharing::Sole && one.feeds.is_empty();
        let has_room = |one: &Consumer| match one.sharing {
            Sharing::Sole => false,
            Sharing::Shared(n) => {
                one.feeds.len() < (self.room)(n) && !one.feeds.contains_key(&partition)
            }
        };
        let found = match self.all.iter().position(is_free) {
            None if !wants_sole => self.all.iter().position(has_room),
            free => free,
        };
        if let Some(place) = found {
            return Ok(place);
        }
        let sharing = if wants_sole {
            Sharing::Sole
        } else if let Some(unused) = (0..CONSUMERS).map(Sharing::Shared).find(is_unused) {
            unused
        } else {
            return Err(format!(
                "all {CONSUMERS} consumers are at their partition limit"
            ));
        };
        let client = (self.make)(sharing).map_err(|error| error.to_string())?;
        self.all.push(Consumer {
            sharing,
            feeds: BTreeMap::new(),
            client,
        });
        Ok(self.all.len() - 1)
    }

    /// Hands over what was fetched, to those who have taken what they were given before. False: there was nothing to do.
    pub fn serve(&mut self) -> bool {
        self.close_forsaken();
        let mut busy = false;
        for consumer in &mut self.all {
            // Partitions have queues of their own; here come logs and errors, which its context is told.
            while consumer.client.poll(Duration::ZERO).is_some() {}
            let disconnects = consumer.client.context().disconnects();
            for feed in consumer.feeds.values_mut() {
                busy |= feed.serve(disconnects);
            }
        }
        busy
    }

    /// Empty fetches from a deposed leader look like an idle partition. So a consumer that stays behind `end` asks the leader for
    /// metadata. If that does not help, it is replaced: with `client.rack`, librdkafka keeps a stale follower for five minutes.
    pub fn recover_stalled(&mut self, partition: u32, end: u64, leader: BrokerId) {
        // The last reference to a client waits for its threads.
        let Ok(side) = side::handle() else { return };
        let mut replaced = None;
        for (place, consumer) in self.all.iter_mut().enumerate() {
            let feed = consumer.feeds.get_mut(&partition);
            let Some(stalled_for) = feed.and_then(|feed| feed.stalled_for(end)) else {
                continue;
            };
            let is_due = |at: Instant| at.elapsed() >= RARE_LEADER_CHECK;
            if stalled_for >= CONSUMER_STALL && self.replaced_at.is_none_or(is_due) {
                (replaced, self.replaced_at) = (Some(place), Some(Instant::now()));
                continue;
            }
            metrics::stalled_consumer("refresh_metadata");
            let (client, topic) = (Arc::clone(&consumer.client), self.topic.clone());
            side.spawn_blocking(move || {
                admin::replicas(client.client(), &topic, Some(leader), FOLLOWER_TIMEOUT).is_ok()
            });
        }
        if let Some(place) = replaced {
            metrics::stalled_consumer("replace");
            tracing::warn!(
                partition,
                end,
                "a Kafka consumer gets none of a partition's new records; replacing it"
            );
            // Its readers hear that it has stopped, and begin anew.
            let Consumer { feeds, client, .. } = self.all.remove(place);
            drop(feeds);
            super::discard(client);
        }
    }

    /// Ends them; their readers hear of it.
    pub fn clear(&mut self) {
        self.all.clear();
    }

    /// Ends the reading of partitions whose readers are gone.
    fn close_forsaken(&mut self) {
        for consumer in &mut self.all {
            let forsaken = |(_, feed): &(&u32, &Feed)| feed.to.is_disconnected();
            let forsaken = consumer.feeds.iter().filter(forsaken);
            let forsaken: Vec<u32> = forsaken.map(|(partition, _)| *partition).collect();
            for partition in forsaken {
                consumer.remove(&self.topic, partition);
            }
        }
    }
}

/// librdkafka's number of a partition.
pub fn number(partition: u32) -> i32 {
    i32::try_from(partition).unwrap_or(i32::MAX)
}

/// Starts to fetch a partition at an offset.
pub fn assign(
    client: &BaseConsumer<Context>,
    topic: &str,
    partition: u32,
    from: u64,
) -> KafkaResult<()> {
    let mut list = TopicPartitionList::new();
    let from = Offset::Offset(i64::try_from(from).unwrap_or(i64::MAX));
    list.add_partition_offset(topic, number(partition), from)?;
    client.incremental_assign(&list)
}

/// Stops fetching a partition.
pub fn unassign(client: &BaseConsumer<Context>, topic: &str, partition: u32) -> KafkaResult<()> {
    let mut list = TopicPartitionList::new();
    list.add_partition(topic, number(partition));
    client.incremental_unassign(&list)
}

impl Consumer {
    fn add(
        &mut self,
        topic: &str,
        partition: u32,
        from: u64,
        to: flume::Sender<Delivery>,
        wake: impl Fn() + Send + Sync + 'static,
    ) -> Result<(), String> {
        let queue = FetchQueue::new(&self.client, topic, partition);
        let mut queue = queue.map_err(|failure| failure.to_string())?;
        queue.on_nonempty(wake);
        assign(&self.client, topic, partition, from).map_err(|error| error.to_string())?;
        let feed = Feed {
            queue,
            disconnects: self.client.context().disconnects(),
            to,
            stopped: None,
            position: from,
            checked_position: None,
            stalled_at: None,
        };
        self.feeds.insert(partition, feed);
        Ok(())
    }

    fn remove(&mut self, topic: &str, partition: u32) {
        self.feeds.remove(&partition);
        if let Err(error) = unassign(&self.client, topic, partition) {
            tracing::warn!(partition, %error, "failed to unassign a Kafka partition; its records are still fetched, and discarded");
        }
    }
}

impl Feed {
    /// For how long it has had room for the records below `end`, and has got none.
    fn stalled_for(&mut self, end: u64) -> Option<Duration> {
        let has_moved = self.checked_position.replace(self.position) != Some(self.position);
        if has_moved || self.position >= end || self.to.is_full() {
            self.stalled_at = None;
            return None;
        }
        Some(self.stalled_at.get_or_insert_with(Instant::now).elapsed())
    }

    /// False: there was nothing to do.
    fn serve(&mut self, disconnects: u64) -> bool {
        if self.to.is_full() {
            return false;
        }
        let (mut records, mut bytes, mut position) = (Vec::new(), 0, None);
        while bytes < READ_BYTES && self.stopped.is_none() {
            match self.queue.poll(Duration::ZERO) {
                Ok(None) => break,
                Ok(Some(Polled::Record(record))) => {
                    bytes += record.bytes();
                    position = Some(record.offset + 1);
                    records.push(record);
                }
                Ok(Some(Polled::End(end))) => position = position.max(Some(end)),
                Err(failure) => self.stopped = Some(failure.to_string()),
            }
        }
        self.position = self.position.max(position.unwrap_or(0));
        // A broker may come back with another tail, and librdkafka notices that only where leader epochs differ. Also told without records:
        // the new tail may be as long as the old one.
        let interrupted = std::mem::replace(&mut self.disconnects, disconnects) != disconnects;
        let delivery = match position.or(interrupted.then_some(0)) {
            Some(next_offset) => Delivery::Fetched(FetchedRecords {
                records,
                next_offset,
                interrupted,
            }),
            None => match self.stopped.take() {
                Some(why) => Delivery::Stopped(why),
                None => return false,
            },
        };
        self.to.try_send(delivery).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::ClientConfig;
    use rdkafka::config::FromClientConfigAndContext as _;

    use super::*;

    #[test]
    fn readers_share_consumers_once_there_is_a_second_partition() {
        use Sharing::{Shared, Sole};
        openssl_sys::init();
        // Without brokers, a client connects to nothing.
        let make = |_: Sharing| {
            let mut config = ClientConfig::new();
            config.set("group.id", "test");
            config.set("enable.auto.commit", "false");
            BaseConsumer::from_config_and_context(&config, Context::new("test", None)).map(Arc::new)
        };
        let mut consumers = Consumers::new(Box::new(make), |_| 2, "t", std::thread::current());
        let mut read = |partition: u32| {
            let (to, feed) = flume::bounded(1);
            consumers.read(partition, 0, to);
            let held = |one: &Consumer| (one.sharing, one.feeds.keys().copied().collect());
            let all: Vec<(Sharing, Vec<u32>)> = consumers.all.iter().map(held).collect();
            (feed, all)
        };
        let mut feeds = Vec::from([7, 7, 1, 2].map(|partition| read(partition).0));
        // The consumer of a reader that is gone is used again.
        feeds.remove(0);
        feeds.extend([3, 7].map(|partition| read(partition).0));
        let expected = [
            (Sole, vec![3]),
            (Sole, vec![7]),
            (Shared(0), vec![1, 2]),
            (Shared(1), vec![4, 7]),
        ];
        assert_eq!(read(4).1, expected);
    }
}
