//! The fetch queue of one partition, with the leader epoch of each record and the offset at which the partition ends.

use std::ptr::null_mut;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rdkafka::bindings as native;
use rdkafka::consumer::base_consumer::PartitionQueue;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::RDKafkaErrorCode as Code;

use super::{Event, Owned, Queue, bytes, failed, poll, succeeded, text};
use crate::cluster::consumers::number;
use crate::cluster::context::Context;
use crate::cluster::failure::Failure;
use crate::record::KafkaRecord;

pub enum Polled {
    /// A copy: a message that is never released would keep its consumer from ending.
    Record(KafkaRecord),
    /// The consumer has reached the end of the partition, at this offset.
    End(u64),
}

pub struct FetchQueue {
    /// Dropped before the client.
    queue: Queue,
    /// The same queue. Keeps the client alive.
    split: PartitionQueue<Context>,
}

impl FetchQueue {
    /// To be called before the partition is assigned.
    pub fn new(
        client: &Arc<BaseConsumer<Context>>,
        topic: &str,
        partition: u32,
    ) -> Result<Self, Failure> {
        let (name, partition) = (text(topic)?, number(partition));
        let split = client.split_partition_queue(topic, partition);
        let split = split.ok_or_else(|| Failure::other("there is no such partition"))?;
        // SAFETY: the client outlives the handle, which is ours: see the order of the fields. The name ends with a zero.
        let queue = unsafe {
            let client = client.client().native_ptr();
            let queue = native::rd_kafka_queue_get_partition(client, name.as_ptr(), partition);
            Owned::new(queue, native::rd_kafka_queue_destroy)?
        };
        Ok(Self { queue, split })
    }

    /// `wake` is called when the queue stops being empty.
    pub fn on_nonempty(&mut self, wake: impl Fn() + Send + Sync + 'static) {
        self.split.set_nonempty_callback(wake);
    }

    /// None: nothing came in time.
    pub fn poll(&self, timeout: Duration) -> Result<Option<Polled>, Failure> {
        while let Some(event) = poll(&self.queue, timeout) {
            let polled = match succeeded(&event) {
                Ok(()) => record(&event)?.map(Polled::Record),
                Err(end) if end.code == Some(Code::PartitionEOF) => {
                    end_offset(&event).map(Polled::End)
                }
                Err(failure) => return Err(failure),
            };
            if polled.is_some() {
                return Ok(polled);
            }
        }
        Ok(None)
    }
}

/// None: it is an event of another kind.
fn record(event: &Event) -> Result<Option<KafkaRecord>, Failure> {
    // SAFETY: the message is null or part of the event, which lives; so are its key and payload, with the lengths that it gives.
    unsafe {
        let Some(message) = native::rd_kafka_event_message_next(event.ptr()).as_ref() else {
            return Ok(None);
        };
        failed(message.err, String::new())?;
        let epoch = native::rd_kafka_message_leader_epoch(message);
        Ok(Some(KafkaRecord {
            offset: u64::try_from(message.offset).unwrap_or(0),
            key: Bytes::copy_from_slice(bytes(message.key, message.key_len)),
            value: Bytes::copy_from_slice(bytes(message.payload, message.len)),
            timestamp_millis: native::rd_kafka_message_timestamp(message, null_mut()).max(0),
            leader_epoch: (epoch >= 0).then_some(epoch),
        }))
    }
}

fn end_offset(event: &Event) -> Option<u64> {
    // SAFETY: the event lives. The partition is null, or a copy that is ours.
    unsafe {
        let partition = native::rd_kafka_event_topic_partition(event.ptr());
        let partition = Owned::new(partition, native::rd_kafka_topic_partition_destroy).ok()?;
        u64::try_from((*partition.ptr()).offset).ok()
    }
}
