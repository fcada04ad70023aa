//! Kafka's topic, as the metrics generator reads it: the partitions that its consumer group has given this process.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use vivace_kafka::{Kafka, ReadError};
use vivace_metrics_generator::service::{self, Commit};
use vivace_shards::event::Event;
use vivace_shards::time::unix_nanos;
use vivace_shards::{BoxError, Class, Task, shard_count, shard_id, shutdown, spawn};

use crate::cluster::Assigned;
use crate::roles::live_store::in_own_form;

/// Bytes of a partition's records that wait for the shard; the last group of them may go beyond it.
const WAITING_BYTES: usize = 1 << 20;

pub struct TopicLog {
    pub kafka: Kafka,
    /// Of the topic.
    pub id: u64,
    pub assigned: Arc<Assigned>,
    /// A partition of which nothing was ever counted is counted from so long ago on.
    pub reach: Duration,
}

impl service::Log for TopicLog {
    type Reader = TopicReader;

    fn id(&self) -> u64 {
        self.id
    }

    fn partitions(&self) -> Vec<u32> {
        self.assigned.of_shard(shard_id(), shard_count())
    }

    async fn ends(&self, partitions: &[u32]) -> Result<BTreeMap<u32, u64>, BoxError> {
        Ok(self.kafka.ends(partitions).await?)
    }

    fn read(&self, partition: u32, from: u64) -> Result<TopicReader, BoxError> {
        let waiting = Rc::new(Waiting::default());
        let (kafka, to) = (self.kafka.clone(), Rc::clone(&waiting));
        Ok(TopicReader {
            _feeding: spawn(Class::Background, async move {
                if let Err(error) = feed(&kafka, partition, from, &to).await {
                    // What was counted belongs to offsets that mean something else.
                    shutdown::trigger(error.to_string());
                }
            }),
            waiting,
            next: from,
        })
    }

    async fn committed(&self, partitions: &[u32]) -> Result<BTreeMap<u32, Commit>, BoxError> {
        let found = self.assigned.member()?.committed(partitions).await?;
        let mut commits = BTreeMap::new();
        for &partition in partitions {
            let commit = match found.get(&partition) {
                Some(found) => Commit {
                    offset: found.offset,
                    // Others than Vivace say nothing about it.
                    needed: found.metadata.parse().unwrap_or(found.offset),
                },
                None => self.recent(partition).await?,
            };
            commits.insert(partition, commit);
        }
        Ok(commits)
    }

    async fn commit(&self, commits: &BTreeMap<u32, Commit>) -> Result<(), BoxError> {
        let of_group = |(partition, commit): (&u32, &Commit)| {
            let commit = vivace_kafka::Commit {
                offset: commit.offset,
                metadata: commit.needed.to_string(),
            };
            (*partition, commit)
        };
        let commits = commits.iter().map(of_group).collect();
        Ok(self.assigned.member()?.commit(&commits).await?)
    }

    fn let_go(&self, _: &[u32]) {
        // Kafka keeps records for as long as the topic says.
    }
}

impl TopicLog {
    /// Where to begin in a partition that is new.
    async fn recent(&self, partition: u32) -> Result<Commit, BoxError> {
        let reach = u64::try_from(self.reach.as_nanos()).unwrap_or(u64::MAX);
        let since = unix_nanos().saturating_sub(reach) / 1_000_000;
        let since = i64::try_from(since).unwrap_or(i64::MAX);
        let offset = self.kafka.offset_at(partition, since).await?;
        let needed = offset;
        Ok(Commit { offset, needed })
    }
}

/// Records that have come, and are not counted yet.
#[derive(Default)]
struct Waiting {
    records: RefCell<VecDeque<(u64, Bytes)>>,
    bytes: Cell<usize>,
    /// Up when there is room for more.
    room: Event,
}

impl Waiting {
    async fn push(&self, records: Vec<(u64, Bytes)>) {
        while self.bytes.get() > WAITING_BYTES {
            self.room.wait().await;
        }
        for record in records {
            self.bytes.update(|bytes| bytes + record.1.len());
            self.records.borrow_mut().push_back(record);
        }
    }

    fn pop(&self) -> Option<(u64, Bytes)> {
        let record = self.records.borrow_mut().pop_front()?;
        self.bytes.update(|bytes| bytes - record.1.len());
        if self.bytes.get() <= WAITING_BYTES {
            self.room.set();
        }
        Some(record)
    }
}

/// Reads a partition as far as its records have come.
pub struct TopicReader {
    waiting: Rc<Waiting>,
    next: u64,
    _feeding: Task<()>,
}

impl service::Reader for TopicReader {
    async fn next(&mut self) -> Result<Option<(u64, Bytes)>, BoxError> {
        let next = self.waiting.pop();
        if let Some((offset, _)) = next {
            self.next = offset + 1;
        }
        Ok(next)
    }

    fn next_offset(&self) -> u64 {
        self.next
    }
}

/// Takes in records for as long as they are read.
async fn feed(kafka: &Kafka, partition: u32, from: u64, to: &Waiting) -> Result<(), ReadError> {
    let Ok(mut reader) = kafka.read(partition, from) else {
        // Closed: the process stops.
        return Ok(());
    };
    loop {
        let records = match reader.next().await {
            Ok(records) => records,
            Err(ReadError::Closed) => return Ok(()),
            Err(error @ ReadError::Gone { start: at, .. })
            | Err(error @ ReadError::Beyond { end: at, .. }) => {
                tracing::error!(msg = "spans are missing in metrics", partition, %error);
                match kafka.read(partition, at) {
                    Ok(other) => reader = other,
                    Err(_) => return Ok(()),
                }
                continue;
            }
            Err(error) => return Err(error),
        };
        let mut own = Vec::with_capacity(records.len());
        for record in records {
            own.push((record.offset, in_own_form(record).await));
        }
        to.push(own).await;
    }
}
