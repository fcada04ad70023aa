//! The ingest log as a redaction or a flush sees it: where it ends, and whether that is in blocks. What its records contain is never asked.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::try_join_all;
use vivace_block::Commits;
use vivace_commits::{BuilderCommits, is_commit_of_log};
use vivace_kafka::Kafka;
use vivace_messages::Message;
use vivace_redaction::{Barrier, tombstones};
use vivace_shards::BoxError;
use vivace_shards::peer::Peers;
use vivace_storage::{Blocklist, CommitSource as _, Storage};

use super::waits::{Awaited, Cause};
use crate::SchedulerContext;

/// Whether a live store may have records of a partition.
pub(crate) type IsServed<'a> = &'a dyn Fn(u32) -> bool;

pub(crate) enum IngestLog {
    /// On the shards of this process, whose blocklist has its commits.
    Embedded(Peers<Message>, Arc<Blocklist>),
    Kafka(Kafka, Box<BuilderCommits>),
    /// The scheduler has no `ingest` block, and so no barriers.
    Unknown,
}

fn of_kafka(error: vivace_kafka::Error) -> Awaited {
    Cause::Kafka.because(error)
}

fn partitions(offsets: &BTreeMap<u32, u64>) -> Vec<u32> {
    offsets.keys().copied().collect()
}

impl IngestLog {
    /// `shards`: those with the embedded log; None in a cluster.
    pub(crate) fn new(context: &SchedulerContext, shards: Option<Peers<Message>>) -> Self {
        match (shards, context.kafka.clone()) {
            (Some(shards), _) => Self::Embedded(shards, Arc::clone(&context.blocklist)),
            (None, Some(kafka)) => {
                let commits = BuilderCommits::new(kafka.clone(), context.storage.clone());
                Self::Kafka(kafka, Box::new(commits))
            }
            (None, None) => Self::Unknown,
        }
    }

    /// What is committed now.
    pub(crate) async fn commits(&self, tenant: &str) -> Result<Arc<Commits>, Awaited> {
        match self {
            Self::Embedded(_, blocklist) => Ok(blocklist.for_queries(tenant).commits),
            Self::Kafka(_, source) => match source.commits().await {
                Ok(commits) if commits.unknown => {
                    Err(Cause::Kafka.because("failed to read the block builders' offsets"))
                }
                Ok(commits) => Ok(Arc::new(commits)),
                Err(error) => Err(Cause::ObjectStore.because(error)),
            },
            Self::Unknown => Ok(Arc::default()),
        }
    }

    /// The end of every partition now. The builders of an embedded log cut their sections there.
    pub(crate) async fn barrier(
        &self,
        tenant: &str,
        is_served: IsServed<'_>,
    ) -> Result<Barrier, Awaited> {
        let commits = self.commits(tenant).await?;
        let ends = match self {
            Self::Embedded(shards, _) => {
                let cut = |shard| shards.ask(shard, |reply| Message::Cut { reply });
                let ends = try_join_all((0..shards.count()).map(cut)).await;
                let ends = ends.map_err(|error| Cause::BlockBuilder.because(error))?;
                ends.into_iter().flatten().collect()
            }
            Self::Kafka(kafka, _) => {
                let all = partitions(&commits.offsets);
                if let Some(cause) = all.iter().find_map(|one| kafka.unconfirmed_leader(*one)) {
                    return Err(Cause::Kafka.because(cause));
                }
                let mut ends = kafka.ends(&all).await.map_err(of_kafka)?;
                let starts = kafka.starts(&all).await.map_err(of_kafka)?;
                // Nobody commits an empty partition that is not in use, and release 0.2 would wait for that for ever.
                ends.retain(|at, end| {
                    starts.get(at) < Some(end) || commits.live_from(*at) >= *end || is_served(*at)
                });
                ends
            }
            Self::Unknown => BTreeMap::new(),
        };
        Ok(Barrier::new(&commits, ends))
    }

    /// Succeeds when everything below a barrier is in blocks, or deleted from Kafka and not `is_served`. False: the offsets have come to
    /// mean other records, and a new barrier is needed.
    pub(crate) async fn has_passed(
        &self,
        tenant: &str,
        barrier: &Barrier,
        is_served: IsServed<'_>,
    ) -> Result<bool, Awaited> {
        let commits = self.commits(tenant).await?;
        if !barrier.is_of(&commits) {
            return Ok(false);
        }
        let starts = match self {
            Self::Kafka(kafka, _) => {
                (kafka.starts(&partitions(&barrier.until)).await).map_err(of_kafka)?
            }
            _ => BTreeMap::new(),
        };
        let is_deleted = |at: u32| {
            starts
                .get(&at)
                .is_some_and(|start| *start >= barrier.end(at))
        };
        let mut behind = barrier.uncommitted(&commits).into_iter();
        if let Some(partition) = behind.find(|at| !is_deleted(*at) || is_served(*at)) {
            let end = barrier.end(partition);
            // A truncation down to the commit starts no new generation, and an idle partition would never reach the barrier again.
            if let Self::Kafka(kafka, _) = self
                && let Ok(ends) = kafka.ends(&[partition]).await
                && ends.get(&partition).is_some_and(|now| *now < end)
            {
                return Ok(false);
            }
            let why = format!("partition {partition} is not committed up to offset {end}");
            return Err(Cause::BlockBuilder.because(why));
        }
        let Self::Kafka(kafka, _) = self else {
            return Ok(true);
        };
        // After a truncation that no builder has noticed yet, a commit is ahead of records that are in no block.
        for partition in partitions(&barrier.until) {
            if !is_deleted(partition)
                && (is_commit_of_log(kafka, &commits, partition).await).map_err(of_kafka)?
                    == Some(false)
            {
                let why = format!("partition {partition} was truncated below its commit");
                return Err(Cause::BlockBuilder.because(why));
            }
        }
        Ok(true)
    }

    /// Deletes the hashes of redacted traces whose records Kafka has deleted. Returns how many objects are left.
    pub(super) async fn prune_tombstones(&self, storage: &Storage) -> Result<usize, BoxError> {
        let Self::Kafka(kafka, _) = self else {
            return Ok(0);
        };
        let all = tombstones::list(storage).await?;
        if all.is_empty() {
            return Ok(0);
        }
        let topic = kafka.topic().await?;
        let numbers: Vec<u32> = (0..topic.partitions).collect();
        let (starts, ends) = (kafka.starts(&numbers).await?, kafka.ends(&numbers).await?);
        let mut left = 0;
        for (object, barrier) in all {
            // A truncation may have left the end below the barrier.
            let is_kept =
                |(at, end): (&u32, &u64)| starts.get(at) < Some(end.min(&barrier.end(*at)));
            if barrier.key == topic.key && ends.iter().any(is_kept) {
                left += 1;
            } else {
                storage.delete(&object).await?;
            }
        }
        Ok(left)
    }
}
