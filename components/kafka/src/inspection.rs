//! A topic as an operator checks it.

use std::collections::BTreeMap;

/// What the brokers say of a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inspection {
    pub partitions: u32,
    /// Partitions that have no leader now.
    pub leaderless: u32,
    /// Of the partition that has the fewest.
    pub replicas: u32,
    /// What ACLs allow this client. None: the brokers do not tell (before Kafka 2.3).
    pub rights: Option<TopicRights>,
    /// The topic's configuration; empty if ACLs hide it.
    pub config: BTreeMap<String, String>,
}

/// Operations on a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicRights {
    pub read: bool,
    pub write: bool,
}
