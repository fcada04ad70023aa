//! Keeps the commits of all partitions from expiring, also of those that were scaled down and have no builder.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use chrono::{DateTime, TimeDelta};
use vivace_commits::{Mirror, names_of_log};
use vivace_follower::TopicPartition;
use vivace_shards::BoxError;
use vivace_shards::time::{sleep, unix_nanos};

use super::Shard;
use super::recover::ahead_of;

/// The first round comes when this process has taken up its own partitions. It is also the pause after a failure.
const SOON: Duration = Duration::from_secs(10);
const PERIOD: Duration = Duration::from_secs(3600);
/// A commit of this age is written again, since a lifecycle rule of the bucket may delete old objects.
const REWRITE_AGE: TimeDelta = TimeDelta::hours(23);

pub async fn run(shard: Rc<Shard>) {
    let mut pause = SOON;
    let mut has_failed = false;
    loop {
        sleep(pause).await;
        let done = shard.keep_up().await;
        if let (Err(error), false) = (&done, has_failed) {
            tracing::warn!(
                %error,
                "the block builder failed to renew the commits of idle partitions; retrying"
            );
        }
        has_failed = done.is_err();
        pause = if has_failed { SOON } else { PERIOD };
    }
}

impl Shard {
    async fn keep_up(&self) -> Result<(), BoxError> {
        let (kafka, storage) = (&self.deps.kafka, &self.deps.storage);
        let topic = kafka.topic().await?;
        let mirrors = Mirror::read(kafka, topic).await?;
        let names = names_of_log(storage, topic.key).await?.into_iter();
        let commits = names.filter(|(name, _)| name.committed.is_some());
        let newest: BTreeMap<u32, _> = commits.map(|one| (one.0.partition, one)).collect();
        let now = DateTime::from_timestamp_nanos(unix_nanos().cast_signed());
        for (name, _) in newest.values().filter(|(_, at)| now - *at > REWRITE_AGE) {
            let key = name.to_string();
            storage.put(&key, storage.get(&key).await?).await?;
        }
        // Offsets of an earlier release, which only Kafka has.
        for (number, mirror) in mirrors.iter().filter(|(_, one)| one.note.is_none()) {
            let stored = newest.get(number).and_then(|(name, _)| name.committed);
            if mirror.ahead_of(stored).is_none() {
                continue;
            }
            let partition = TopicPartition {
                kafka: kafka.clone(),
                topic,
                number: *number,
            };
            let log = self.commit_log(&partition);
            let head = log.head().await?;
            let Some(ahead) = ahead_of(&partition, mirror, &head).await? else {
                continue;
            };
            self.report_skip(&partition, &head, &ahead).await;
            match head.is_pending {
                true => log.void(&head, &self.entry(ahead)).await?,
                false => drop(log.append(&head, &self.entry(ahead)).await?),
            }
        }
        Ok(())
    }
}
