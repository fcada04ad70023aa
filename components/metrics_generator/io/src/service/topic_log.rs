//! Kafka's topic, as the metrics generator reads it: the partitions that its consumer group has given this process, or those of a sampler.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use vivace_follower::{Checkpoints, Cursor, Follower, HealthReporter, TopicPartition};
use vivace_kafka::{CommittedOffset, Kafka, TopicMetadata};
use vivace_metrics_generator::service::{self, CountedOffset};
use vivace_shards::time::unix_nanos;
use vivace_shards::{BoxError, shard_count, shard_id};

use super::assignment::GroupAssignment;
use super::embedded_log::PartitionReader;
use super::leases::Leases;

/// Names this consumer in the follower's logs and metrics.
const CONSUMER: &str = "metrics-generator";

/// Which partitions are read, and where their offsets are committed.
pub enum PartitionSource {
    Member(Arc<GroupAssignment>),
    Sampler(Box<Leases>),
}

/// The metadata of a commit begins with the first offset that is needed.
pub fn committed_offset(commit: &CountedOffset) -> CommittedOffset {
    CommittedOffset {
        offset: commit.offset,
        metadata: commit.needed.to_string(),
    }
}

pub fn counted_offset(commit: &CommittedOffset) -> CountedOffset {
    let needed = commit.metadata.split(' ').next().unwrap_or_default();
    CountedOffset {
        offset: commit.offset,
        // Others than Vivace say nothing about it.
        needed: needed.parse().unwrap_or(commit.offset),
    }
}

pub struct TopicLog {
    pub kafka: Kafka,
    /// It changes when the topic is recreated.
    pub topic: Rc<Cell<TopicMetadata>>,
    pub source: PartitionSource,
    /// A partition of which nothing was ever counted is counted from so long ago on.
    pub reach: Duration,
    pub health: HealthReporter,
}

#[async_trait(?Send)]
impl service::InputLog for TopicLog {
    fn id(&self) -> u64 {
        self.topic.get().id
    }

    async fn claim(&self) -> Result<bool, BoxError> {
        let PartitionSource::Sampler(leases) = &self.source else {
            return Ok(true);
        };
        let Some(free) = leases.check().await? else {
            return Ok(false);
        };
        let mut commits = BTreeMap::new();
        for (partition, commit) in free {
            let commit = match commit {
                Some(commit) => commit,
                None => self.recent(partition).await?,
            };
            commits.insert(partition, commit);
        }
        leases.acquire(commits).await?;
        Ok(true)
    }

    async fn release(&self) -> Result<(), BoxError> {
        match &self.source {
            PartitionSource::Member(_) => Ok(()),
            PartitionSource::Sampler(leases) => Ok(leases.release().await?),
        }
    }

    fn sampled(&self, partition: u32) -> Option<u32> {
        matches!(self.source, PartitionSource::Sampler(_)).then_some(partition)
    }

    fn partitions(&self) -> Vec<u32> {
        match &self.source {
            PartitionSource::Member(assigned) => assigned.of_shard(shard_id(), shard_count()),
            PartitionSource::Sampler(leases) => leases.held(),
        }
    }

    fn added_partitions(&self) -> Vec<u32> {
        match &self.source {
            PartitionSource::Member(_) => Vec::new(),
            PartitionSource::Sampler(leases) => leases.held(),
        }
    }

    async fn ends(&self, partitions: &[u32]) -> Result<BTreeMap<u32, u64>, BoxError> {
        Ok(self.kafka.ends_of_available(partitions).await?)
    }

    fn read(&self, number: u32, from: u64) -> Result<Box<dyn service::InputReader>, BoxError> {
        let partition = TopicPartition {
            kafka: self.kafka.clone(),
            topic: self.topic.get(),
            number,
        };
        let (consumed, health) = (Checkpoints::default(), self.health.clone());
        let follower = Follower::new(CONSUMER, partition, from, consumed, health);
        let cursor = Cursor::kafka(follower, number, Rc::clone(&self.topic));
        Ok(Box::new(PartitionReader(cursor)))
    }

    async fn committed(
        &self,
        partitions: &[u32],
    ) -> Result<BTreeMap<u32, CountedOffset>, BoxError> {
        let found = match &self.source {
            PartitionSource::Member(assigned) => assigned.member()?.committed(partitions).await?,
            PartitionSource::Sampler(leases) => leases.commits().await?,
        };
        let mut commits = BTreeMap::new();
        for &partition in partitions {
            let commit = match found.get(&partition) {
                Some(found) => counted_offset(found),
                None => self.recent(partition).await?,
            };
            commits.insert(partition, commit);
        }
        Ok(commits)
    }

    async fn commit(&self, commits: &BTreeMap<u32, CountedOffset>) -> Result<(), BoxError> {
        match &self.source {
            PartitionSource::Member(assigned) => {
                let commits =
                    (commits.iter()).map(|(number, own)| (*number, committed_offset(own)));
                Ok(assigned.member()?.commit(&commits.collect()).await?)
            }
            PartitionSource::Sampler(leases) => Ok(leases.commit(commits).await?),
        }
    }

    fn let_go(&self, _: &[u32]) {
        // Kafka keeps records for as long as the topic says.
    }
}

impl TopicLog {
    /// Where to begin in a partition that is new.
    async fn recent(&self, partition: u32) -> Result<CountedOffset, BoxError> {
        let reach = u64::try_from(self.reach.as_nanos()).unwrap_or(u64::MAX);
        let since = unix_nanos().saturating_sub(reach) / 1_000_000;
        let since = i64::try_from(since).unwrap_or(i64::MAX);
        let offset = self.kafka.offset_at(partition, since).await?;
        let needed = offset;
        Ok(CountedOffset { offset, needed })
    }
}
