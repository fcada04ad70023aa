//! What a live store of a cluster lets go of, and what it tells Kafka.
//!
//! Others find recent spans here from the offset on up to which they know blocks. Their lists of blocks may be some time old, so spans stay for
//! `live_store.complete_block_timeout` after they were committed. So do those that came shortly before them, and may have been sent again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use vivace_config::blocks::live_store::LiveStore;
use vivace_live_store::Store;
use vivace_protocol::record;
use vivace_shards::time::{Instant, sleep, unix_nanos};

use crate::cluster::{BLOCKS_GROUP, Cluster};
use crate::roles::COMMIT_GROUP;
use crate::roles::ingest_log::{Log, first_original};
use crate::settings::span;

/// Kafka is asked no more often.
const PERIOD_LEAST: Duration = Duration::from_millis(100);
/// Commits that are remembered, however long spans stay.
const COMMITS_MOST: usize = 4096;

pub struct Kept {
    cluster: Cluster,
    log: Log,
    store: Store,
    /// The consumer group of this live store's zone.
    group: String,
    period: Duration,
    stay: Duration,
    /// What block builders had committed, and when it was seen.
    commits: VecDeque<(Instant, BTreeMap<u32, u64>)>,
}

impl Kept {
    pub fn new(cluster: &Cluster, log: &Log, store: &Store, config: &LiveStore) -> Self {
        let stay = span(config.complete_block_timeout);
        let period = span(config.commit_interval).max(PERIOD_LEAST);
        Self {
            cluster: cluster.clone(),
            log: log.clone(),
            store: store.clone(),
            group: cluster.live_store_group().to_owned(),
            // Often enough that what is remembered lasts for the whole time.
            period: period.max(stay / COMMITS_MOST as u32),
            stay,
            commits: VecDeque::new(),
        }
    }

    pub async fn run(mut self) {
        loop {
            sleep(self.period).await;
            if let Err(error) = self.step().await {
                tracing::warn!(%error, "offsets of live data are not exchanged with Kafka; spans stay longer");
            }
        }
    }

    async fn step(&mut self) -> Result<(), vivace_shards::BoxError> {
        let log = &self.log.handle;
        let mut ends = BTreeMap::new();
        for partition in log.owned() {
            ends.insert(partition, log.end_offset(partition)?);
        }
        if ends.is_empty() {
            return Ok(());
        }
        let kafka = &self.cluster.kafka;
        kafka.commit(&self.group, &ends).await?;
        let committed = kafka.committed(BLOCKS_GROUP).await?;
        self.commits.push_back((Instant::now(), committed));
        let mut old = None;
        while let Some((_, commits)) =
            (self.commits).pop_front_if(|(seen, _)| seen.elapsed() >= self.stay)
        {
            old = Some(commits);
        }
        for (partition, offset) in old.into_iter().flatten() {
            let Some(end) = ends.get(&partition) else {
                continue;
            };
            // What is committed and not here yet is still to come.
            let offset = offset.min(*end);
            self.cluster.released.store(offset, Relaxed);
            let kept = self.log.committed(partition)?;
            if offset <= kept {
                continue;
            }
            let came = self.came(partition, offset).await;
            let first = first_original(kafka, partition, offset, came, self.stay).await?;
            if first > kept {
                self.store.forget_before(partition, first).await;
                log.commit(partition, COMMIT_GROUP, first).await?;
            }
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
