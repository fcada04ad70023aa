//! One way to read a partition of an embedded log or of a Kafka topic, for consumers that take what is there and never wait.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use bytes::Bytes;
use vivace_boxed::boxed;
use vivace_ingest_log::{Error, Handle, IngestLogReader};
use vivace_kafka::{KafkaRecord, TopicMetadata};
use vivace_protocol::record;
use vivace_shards::{Class, Task, event, spawn};

use crate::continuity::Divergence;
use crate::decode::{RecordDecodeError, decode};
use crate::follower::{Follower, FollowerEvent};
use crate::retry::Retrier;

/// Bytes of a partition's records that wait for the consumer; the last fetch may go beyond it.
const PREFETCHED_BYTES: usize = 1 << 20;

/// Gives records in Vivace's own format. After a truncation offsets go back, and no record comes twice.
pub struct Cursor(Kind);

enum Kind {
    Embedded(IngestLogReader),
    Kafka {
        queue: Rc<Queue>,
        next: u64,
        _prefetching: Task<()>,
    },
}

enum Item {
    Record(u64, Bytes),
    /// The follower's position, which moves without records too.
    Position(u64),
}

#[derive(Default)]
struct Queue {
    items: RefCell<VecDeque<Item>>,
    bytes: Cell<usize>,
    room: event::Event,
}

impl Cursor {
    /// Reads a partition of an embedded log that this shard owns.
    pub fn embedded(log: &Handle, partition: u32, from: u64) -> Result<Self, Error> {
        Ok(Self(Kind::Embedded(log.read(partition, from)?)))
    }

    /// Reads what a follower fetches. `topic` is updated when the topic is recreated.
    pub fn kafka(follower: Follower, partition: u32, topic: Rc<Cell<TopicMetadata>>) -> Self {
        let (queue, next) = (Rc::<Queue>::default(), follower.next_offset());
        let prefetching = prefetch(follower, partition, topic, Rc::clone(&queue));
        Self(Kind::Kafka {
            queue,
            next,
            _prefetching: spawn(Class::Background, prefetching),
        })
    }

    /// The next record with its offset. None: there is none at this moment.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<(u64, Bytes)>, Error> {
        match &mut self.0 {
            Kind::Embedded(reader) => {
                let entry = reader.next().await?;
                Ok(entry.map(|entry| (entry.offset, entry.payload)))
            }
            Kind::Kafka { queue, next, .. } => loop {
                match queue.pop() {
                    Some(Item::Position(offset)) => *next = offset,
                    Some(Item::Record(offset, payload)) => {
                        *next = offset + 1;
                        return Ok(Some((offset, payload)));
                    }
                    None => return Ok(None),
                }
            },
        }
    }

    /// Everything below has been given, or is no record.
    pub fn next_offset(&self) -> u64 {
        match &self.0 {
            Kind::Embedded(reader) => reader.next_offset(),
            Kind::Kafka { next, .. } => *next,
        }
    }
}

impl Item {
    fn bytes(&self) -> usize {
        match self {
            Self::Record(_, payload) => size_of::<Self>() + payload.len(),
            Self::Position(_) => size_of::<Self>(),
        }
    }
}

impl Queue {
    fn push(&self, item: Item) {
        self.bytes.update(|bytes| bytes + item.bytes());
        self.items.borrow_mut().push_back(item);
    }

    fn pop(&self) -> Option<Item> {
        let item = self.items.borrow_mut().pop_front()?;
        self.bytes.update(|bytes| bytes - item.bytes());
        if self.bytes.get() <= PREFETCHED_BYTES {
            self.room.set();
        }
        Some(item)
    }
}

async fn prefetch(
    mut follower: Follower,
    partition: u32,
    topic: Rc<Cell<TopicMetadata>>,
    to: Rc<Queue>,
) {
    loop {
        while to.bytes.get() > PREFETCHED_BYTES {
            to.room.wait().await;
        }
        match follower.next().await {
            FollowerEvent::Records(records) => {
                for record in records {
                    let converted = Retrier::new(partition)
                        .retry("decode a Kafka record", async || {
                            in_own_format(&record).await
                        });
                    to.push(Item::Record(record.offset, converted.await));
                }
            }
            FollowerEvent::Gone => {}
            FollowerEvent::Diverged(divergence) => {
                if let Divergence::Recreated(new) = divergence {
                    topic.set(new);
                }
                follower.rewind(divergence);
            }
            FollowerEvent::Closed => return,
        }
        to.push(Item::Position(follower.next_offset()));
    }
}

/// What no release can read stays as it is, for the consumer to count.
async fn in_own_format(record: &KafkaRecord) -> Result<Bytes, RecordDecodeError> {
    if record::decode_header(&record.value).is_ok() {
        return Ok(record.value.clone());
    }
    match decode(record).await {
        Ok((header, batch)) => Ok(record::encode(&header, &batch).concat().into()),
        Err(RecordDecodeError::Invalid(_)) => Ok(record.value.clone()),
        Err(newer) => Err(newer),
    }
}
