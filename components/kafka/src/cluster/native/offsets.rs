//! Offsets of partitions, and the committed ones of the consumer group that a client is configured with.

use std::collections::BTreeMap;
use std::ptr::null_mut;
use std::time::Duration;

use rdkafka::bindings as native;
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::{Offset, TopicPartitionList};

use super::{Owned, failed, response};
use crate::cluster::consumers::number;
use crate::cluster::failure::Failure;
use crate::member::CommittedOffset;
use crate::record::PartitionEnd;

/// # Safety
/// `list` is null, or lives unchanged for as long as the result is used.
unsafe fn elements<'a>(
    list: *const native::rd_kafka_topic_partition_list_t,
) -> &'a [native::rd_kafka_topic_partition_t] {
    // SAFETY: promised by the caller. A list has `cnt` elements.
    unsafe {
        match list
            .as_ref()
            .map(|list| (list.elems, usize::try_from(list.cnt)))
        {
            Some((first, Ok(len @ 1..))) => std::slice::from_raw_parts(first, len),
            _ => &[],
        }
    }
}

/// The answer to a ListOffsets request. Partitions without an offset are missing.
pub fn listed(list: &TopicPartitionList) -> Result<BTreeMap<u32, PartitionEnd>, Failure> {
    let mut listed = BTreeMap::new();
    // SAFETY: the list is borrowed until the end of the function.
    for found in unsafe { elements(list.ptr()) } {
        failed(found.err, String::new())?;
        // SAFETY: it only reads the element.
        let epoch = unsafe { native::rd_kafka_topic_partition_get_leader_epoch(found) };
        if let (Ok(partition), Ok(offset)) =
            (u32::try_from(found.partition), u64::try_from(found.offset))
        {
            let leader_epoch = (epoch >= 0).then_some(epoch);
            listed.insert(
                partition,
                PartitionEnd {
                    offset,
                    leader_epoch,
                },
            );
        }
    }
    Ok(listed)
}

/// Partitions without a commit are missing.
pub fn fetch<C: ConsumerContext>(
    client: &BaseConsumer<C>,
    topic: &str,
    partitions: impl IntoIterator<Item = u32>,
    timeout: Duration,
) -> Result<BTreeMap<u32, CommittedOffset>, Failure> {
    let mut list = TopicPartitionList::new();
    for partition in partitions {
        list.add_partition(topic, number(partition));
    }
    let list = client.committed_offsets(list, timeout)?;
    let mut commits = BTreeMap::new();
    // SAFETY: the list lives until the end of the function.
    for found in unsafe { elements(list.ptr()) } {
        failed(found.err, String::new())?;
        // Negative: nothing is committed.
        let (Ok(partition), Ok(offset)) =
            (u32::try_from(found.partition), u64::try_from(found.offset))
        else {
            continue;
        };
        // rdkafka's accessor panics on metadata that is not UTF-8, which any other client may commit.
        // SAFETY: the metadata is null or has `metadata_size` bytes, and is part of the list.
        let metadata = unsafe { super::bytes(found.metadata, found.metadata_size) };
        let metadata = String::from_utf8_lossy(metadata).into_owned();
        commits.insert(partition, CommittedOffset { offset, metadata });
    }
    Ok(commits)
}

/// After a timeout the commit may still happen.
pub fn commit<C: ConsumerContext>(
    client: &BaseConsumer<C>,
    topic: &str,
    commits: &BTreeMap<u32, CommittedOffset>,
    timeout: Duration,
) -> Result<(), Failure> {
    let mut list = TopicPartitionList::new();
    for (partition, commit) in commits {
        let mut one = list.add_partition(topic, number(*partition));
        let offset = i64::try_from(commit.offset).unwrap_or(i64::MAX);
        one.set_offset(Offset::Offset(offset))?;
        if !commit.metadata.is_empty() {
            one.set_metadata(&commit.metadata);
        }
    }
    commit_list(client, &list, timeout)
}

/// The same for partitions of any topics.
pub fn commit_list<C: ConsumerContext>(
    client: &BaseConsumer<C>,
    list: &TopicPartitionList,
    timeout: Duration,
) -> Result<(), Failure> {
    let client = client.client().native_ptr();
    // SAFETY: the client outlives the queue, which is ours. The list is copied.
    let queue = unsafe {
        let queue = native::rd_kafka_queue_new(client);
        let queue = Owned::new(queue, native::rd_kafka_queue_destroy)?;
        let sent = native::rd_kafka_commit_queue(client, list.ptr(), queue.ptr(), None, null_mut());
        failed(sent, String::new())?;
        queue
    };
    let event = response(&queue, timeout)?;
    // The event has an error only if all partitions failed.
    // SAFETY: the list is null or part of the event, which lives until the end of the function.
    let results = unsafe { elements(native::rd_kafka_event_topic_partition_list(event.ptr())) };
    results
        .iter()
        .try_for_each(|one| failed(one.err, String::new()))
}
