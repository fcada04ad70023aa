//! What the topic holds.

use std::collections::BTreeMap;

use bytes::Bytes;

/// The topic at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicMetadata {
    /// From Kafka's own id of the topic: one that was deleted and made again has another. 0 on brokers without topic ids, and for
    /// a topic that was in use before they had any: see [`crate::Kafka::finding_key_in`].
    pub id: u64,
    /// Names the log: `id`, or without topic ids a stable hash of the cluster id and the topic's name.
    pub key: u64,
    /// They count from 0 to this.
    pub partitions: u32,
}

impl TopicMetadata {
    /// Whether the brokers have topic ids. If not, a recreated topic has the same `key`.
    pub fn has_id(&self) -> bool {
        self.id != 0
    }
}

/// A consumer group whose commits have the [`TopicMetadata::key`] in their metadata.
#[derive(Clone, Copy, Debug)]
pub struct KeyInCommits {
    pub group: &'static str,
    /// The key in a commit's metadata.
    pub parse: fn(&str) -> Option<u64>,
}

/// Where a partition ends, according to its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionEnd {
    /// The offset of the next record.
    pub offset: u64,
    /// The leader's epoch, if the broker reports one.
    pub leader_epoch: Option<i32>,
}

impl PartitionEnd {
    pub(crate) fn offsets(ends: BTreeMap<u32, Self>) -> BTreeMap<u32, u64> {
        let offset = |(partition, end): (u32, Self)| (partition, end.offset);
        ends.into_iter().map(offset).collect()
    }
}

/// A record as it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaRecord {
    /// Its number in the partition.
    pub offset: u64,
    /// The tenant.
    pub key: Bytes,
    /// The bytes as they were written.
    pub value: Bytes,
    /// When it was written, since 1970.
    pub timestamp_millis: i64,
    /// The epoch of the partition leader that appended it, if the broker reports one.
    pub leader_epoch: Option<i32>,
}

impl KafkaRecord {
    /// What it counts against bounds in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.key.len() + self.value.len()
    }
}
