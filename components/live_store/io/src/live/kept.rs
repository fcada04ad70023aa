//! What a live store of a cluster lets go of, and what it tells Kafka.
//!
//! Others find recent spans here from the offset on up to which they know blocks. Their lists of blocks may be some time old, so spans stay for
//! `live_store.complete_block_timeout` after they were committed. So do those that came shortly before them, and may have been sent again.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use vivace_commits::Mirror;
use vivace_config::Config;
use vivace_follower::{Retrier, TopicPartition};
use vivace_kafka::CommittedOffset;
use vivace_live_store::Store;
use vivace_protocol::record;
use vivace_shards::BoxError;
use vivace_shards::time::{Instant, sleep, unix_nanos};

use super::Owner;
use super::generations::Generations;
use super::progress::Progress;
use super::replica::{Ended, ReplicaDeps};
use super::routing::report_empty_log;
use crate::blocks::COMMIT_GROUP;
use crate::log::{LocalLog, first_original, skips_backlog};

/// Kafka is asked no more often.
const PERIOD_LEAST: Duration = Duration::from_millis(100);
/// Commits that are remembered, however long spans stay.
const COMMITS_MOST: usize = 4096;

pub struct Kept {
    deps: ReplicaDeps,
    config: Box<Config>,
    partition: TopicPartition,
    log: LocalLog,
    store: Store,
    generations: Rc<Generations>,
    progress: Progress,
    period: Duration,
    stay: Duration,
    /// The last commit of the block builder.
    mirror: Option<Mirror>,
    /// Its offsets in the current generation, and when they were seen.
    commits: VecDeque<(Instant, u64)>,
}

impl Kept {
    pub fn new(
        deps: &ReplicaDeps,
        config: &Config,
        owner: &Owner,
        partition: TopicPartition,
        generations: Rc<Generations>,
        mirror: Option<Mirror>,
    ) -> Self {
        let stay = config.live_store.complete_block_timeout.as_std();
        let period = config.live_store.commit_interval.as_std().max(PERIOD_LEAST);
        let end = owner.log.handle.end_offset(partition.number).unwrap_or(0);
        Self {
            deps: deps.clone(),
            config: Box::new(config.clone()),
            progress: Progress::new(config, partition.number, end),
            partition,
            log: owner.log.clone(),
            store: owner.store.clone(),
            generations,
            // Often enough that what is remembered lasts for the whole time.
            period: period.max(stay / COMMITS_MOST as u32),
            stay,
            mirror,
            commits: VecDeque::new(),
        }
    }

    pub fn mirror(&self) -> Option<Mirror> {
        self.mirror.clone()
    }

    /// Runs until a new generation needs records that were let go, or the copy is found damaged or far behind.
    pub async fn run(&mut self) -> Ended {
        let mut backoff = Retrier::up_to(self.partition.number, PERIOD_LEAST);
        loop {
            sleep(self.period).await;
            if self.log.is_damaged() {
                tracing::warn!(
                    partition = self.partition.number,
                    "the local copy of the Kafka partition is damaged; consuming its records again"
                );
                return Ended::Outdated;
            }
            match self.step().await {
                Ok(Some(ended)) => return ended,
                Ok(None) => backoff.reset(),
                Err(error) => backoff.failed("exchange offsets with Kafka", &error).await,
            }
        }
    }

    async fn step(&mut self) -> Result<Option<Ended>, BoxError> {
        let TopicPartition {
            kafka,
            topic,
            number,
        } = self.partition.clone();
        let (first, end) = (
            self.log.committed(number)?,
            self.log.handle.end_offset(number)?,
        );
        self.progress.copied(end);
        let mirror = Mirror::read(&kafka, topic).await?.remove(&number);
        self.progress.committed(mirror.as_ref(), first, end);
        if let Some(mirror) = mirror {
            let before = self.generations.current();
            let is_of_log = self.generations.judge(&self.partition, &mirror).await?;
            let overlap_end = mirror.note.as_ref().map_or(0, |note| note.overlap_end);
            let offset = self.mirror.insert(mirror).offset;
            if self.generations.current() != before {
                self.commits.clear();
                if offset.max(overlap_end) < first && self.partition.range().await?.start < first {
                    return Ok(Some(Ended::Outdated));
                }
            }
            if is_of_log {
                if skips_backlog(&self.config, &self.partition, end, Some(offset)).await? {
                    return Ok(Some(Ended::Outdated));
                }
                self.commits.push_back((Instant::now(), offset));
            }
        }
        self.release(first, end).await?;
        report_empty_log(&self.deps, &self.partition).await;
        // Last: no query depends on it.
        let now = (unix_nanos() / 1_000_000_000) as i64;
        let commit = CommittedOffset {
            offset: end,
            metadata: self.deps.rings.partitions().snapshot(now).to_text(),
        };
        let commits = BTreeMap::from([(number, commit)]);
        kafka.commit_all(&self.deps.group, &commits).await?;
        Ok(None)
    }

    /// Lets go of what has been in blocks for long enough. The copy has the offsets `first..end`.
    async fn release(&mut self, first: u64, end: u64) -> Result<(), BoxError> {
        let mut old = None;
        while let Some((_, offset)) =
            (self.commits).pop_front_if(|(seen, _)| seen.elapsed() >= self.stay)
        {
            old = Some(offset);
        }
        // What is committed and not here yet is still to come.
        let Some(offset) = old.map(|offset| offset.min(end)) else {
            return Ok(());
        };
        self.deps.released.store(offset, Relaxed);
        self.deps.shortfalls.forget_before(offset).await;
        if offset <= first {
            return Ok(());
        }
        let (kafka, number) = (&self.partition.kafka, self.partition.number);
        let came = self.came(number, offset).await;
        let needed = first_original(kafka, number, offset, came, self.stay).await?;
        if needed > first {
            self.store.forget_before(number, needed).await;
            self.log.handle.commit(number, COMMIT_GROUP, needed).await?;
        }
        Ok(())
    }

    /// When a record was received, in Unix time. Of one that is still to come, or does not say: now.
    async fn came(&self, partition: u32, offset: u64) -> Duration {
        let entry = self.log.handle.read_one(partition, offset).await.ok();
        let header = entry.and_then(|entry| record::decode_header(&entry.payload).ok());
        Duration::from_nanos(
            header.map_or_else(unix_nanos, |(header, ..)| header.received_unix_nano),
        )
    }
}
