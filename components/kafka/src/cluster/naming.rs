//! The key of a topic that got its id after it had been in use, as at an upgrade of Redpanda to 25.2.
//!
//! All processes must name a log alike, also after a restart, so they ask a consumer group whose commits name it. Brokers delete these with
//! the topic: if they have the key from before the id, it is the same topic, and goes on as one without an id.

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Instant;

use super::Cluster;
use super::asker::Asker;
use crate::error::Error;
use crate::limits::NAMING_CHECK;
use crate::record::{KeyInCommits, TopicMetadata};

#[derive(Default)]
pub struct Naming {
    source: OnceLock<KeyInCommits>,
    found: Mutex<Option<Found>>,
}

/// What the group says of the topic with this id.
#[derive(Clone, Copy)]
struct Found {
    id: u64,
    /// The key from before the id, if it is still in use.
    old_key: Option<u64>,
    /// None: a commit names the id, which is final. Otherwise commits may come or expire, and running processes follow those that start.
    checked: Option<Instant>,
}

impl Naming {
    fn found(&self) -> MutexGuard<'_, Option<Found>> {
        // Replaced as a whole.
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What is known of an id, and whether this caller has to ask again. The others don't wait for it.
    fn known(&self, id: u64) -> Option<(Found, bool)> {
        let mut found = self.found();
        let found = found.as_mut().filter(|found| found.id == id)?;
        let is_due = found.checked.is_some_and(|at| at.elapsed() >= NAMING_CHECK);
        if is_due {
            found.checked = Some(Instant::now());
        }
        Some((*found, is_due))
    }
}

impl Cluster {
    /// The topic as callers know it.
    pub(super) async fn named(&self, topic: TopicMetadata) -> Result<TopicMetadata, Error> {
        let Some(&source) = self.naming.source.get().filter(|_| topic.has_id()) else {
            return Ok(topic);
        };
        let found = match self.naming.known(topic.id) {
            Some((known, false)) => known,
            Some((known, true)) => self.find_name(source, topic.id).await.unwrap_or(known),
            None => self.find_name(source, topic.id).await?,
        };
        Ok(match found.old_key {
            Some(key) => TopicMetadata {
                id: 0,
                key,
                ..topic
            },
            None => topic,
        })
    }

    async fn find_name(&self, source: KeyInCommits, id: u64) -> Result<Found, Error> {
        let keys: Vec<u64> = match self.commits(source.group).await {
            Ok(commits) => (commits
                .values()
                .filter_map(|one| (source.parse)(&one.metadata)))
            .collect(),
            // Whoever needs the group reports that.
            Err(Error::Refused { .. }) => Vec::new(),
            Err(error) => return Err(error),
        };
        let is_final = keys.contains(&id);
        let mut old_key = None;
        if !is_final && !keys.is_empty() {
            let find = |asker: &Asker| Ok(asker.key_without_id());
            old_key = Some(self.ask("describe", find).await?).filter(|key| keys.contains(key));
        }
        let found = Found {
            id,
            old_key,
            checked: (!is_final).then(Instant::now),
        };
        *self.naming.found() = Some(found);
        Ok(found)
    }

    pub fn find_key_in(&self, source: KeyInCommits) {
        self.naming.source.get_or_init(|| source);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use vivace_shards::BoxError;

    use super::*;
    use crate::member::CommittedOffset;
    use crate::testing;

    const SOURCE: KeyInCommits = KeyInCommits {
        group: "builders",
        parse: |metadata| metadata.parse().ok(),
    };

    #[test]
    fn a_topic_keeps_the_key_that_its_commits_name() -> Result<(), BoxError> {
        let Some(kafka) = testing::Cluster::start()? else {
            return Ok(());
        };
        let mut config = kafka.config("upgraded");
        config.last_produced_offset_retry_timeout = vivace_config::types::secs(60);
        let writer = Arc::new(Cluster::new(&config)?);
        let commit = async |partition: u32, key: u64| {
            let commit = CommittedOffset {
                offset: 0,
                metadata: key.to_string(),
            };
            writer
                .commit_all(SOURCE.group, &BTreeMap::from([(partition, commit)]))
                .await
        };
        let started = async || {
            let cluster = Cluster::new(&config)?;
            cluster.find_key_in(SOURCE);
            let topic = cluster.open().await?;
            assert_eq!(cluster.topic().await?, topic);
            Ok::<_, Error>(topic)
        };
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        runtime.block_on(async {
            let topic = writer.open().await?;
            let key = writer
                .ask("describe", |asker: &Asker| Ok(asker.key_without_id()))
                .await?;
            assert_eq!(started().await?, topic);
            // Of a topic that was deleted.
            commit(0, 7).await?;
            assert_eq!(started().await?, topic);
            commit(0, key).await?;
            assert_eq!(
                started().await?,
                TopicMetadata {
                    id: 0,
                    key,
                    ..topic
                }
            );
            // An earlier release has begun anew under the id.
            commit(1, topic.id).await?;
            assert_eq!(started().await?, topic);
            Ok(())
        })
    }
}
