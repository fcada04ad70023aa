//! A sampler's local copy of its partition of the adaptive topic, with Kafka's offsets. It is scratch space: each start makes a new one.

use std::cell::RefCell;
use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, try_join_all};
use vivace_config::Config;
use vivace_follower::{
    Checkpoint, Checkpoints, Follower, FollowerEvent, RecordDecodeError, Retrier, decode,
};
use vivace_ingest_log::{self as log, Handle, LogService};
use vivace_kafka::KafkaRecord;
use vivace_live_store::Admission;
use vivace_live_store_io::embedded_settings;
use vivace_protocol::record;
use vivace_shards::time::sleep;
use vivace_shards::{BoxError, disk};

use crate::limits::{
    COPY_AHEAD_BYTES, COPY_GROUP_BYTES, COPY_GROUP_RECORDS, COPY_SEGMENT_BYTES, SMALL_GAP,
};
use crate::recent::{GROUP, RecentStore};

const AHEAD_PAUSE: Duration = Duration::from_millis(10);
/// The folder of a copy has this name, and the number of its partition.
const PREFIX: &str = "copy-";

/// The folder of one partition's copy. It is locked from the first `open` on.
pub struct Folder {
    config: log::Config,
    deps: log::LogDeps,
    partition: u32,
}

impl Folder {
    pub fn new(config: &Config, partition: u32) -> Self {
        let ingest = embedded_settings(config);
        let config = log::Config {
            path: PathBuf::from(config.adaptive_traces_path()).join(format!("{PREFIX}{partition}")),
            label_prefix: "adaptive-",
            partitions: 1,
            segment_bytes: ingest.segment_bytes.min(COPY_SEGMENT_BYTES),
            pin_groups: vec![GROUP.to_owned()],
            keep_bytes: 0,
            max_bytes: 0,
            scrub_bytes_per_second: 0,
            is_scratch: true,
            ..ingest
        };
        let deps = log::LogDeps {
            shared: log::SharedLogState::new(),
            owned: Rc::new(move |_| vec![partition]),
        };
        Self {
            config,
            deps,
            partition,
        }
    }

    /// The partitions that have a folder.
    pub async fn partitions(config: &Config) -> Vec<u32> {
        // There is none, or opening a copy reports the error.
        let entries = disk::read_dir(config.adaptive_traces_path().as_ref()).await;
        let number = |entry: disk::DirEntry| entry.name.strip_prefix(PREFIX)?.parse().ok();
        entries.into_iter().flatten().filter_map(number).collect()
    }

    /// Deletes what a process that crashed has left. It needs neither Kafka nor the bucket.
    pub async fn clear(&self) {
        if let Err(error) = log::discard_unused(&self.config.path, None).await {
            tracing::warn!(partition = self.partition, %error, "failed to delete the local copy of the adaptive topic");
        }
    }

    /// An empty copy that begins at an offset.
    pub async fn open(&self, first: u64) -> Result<Handle, BoxError> {
        let start = || LogService::start(self.config.clone(), self.deps.clone());
        let mut copy = start().await?;
        if copy.end_offset(self.partition)? > 0 {
            self.discard(&copy).await?;
            copy = start().await?;
        }
        copy.skip_to(self.partition, first)?;
        Ok(copy)
    }

    pub async fn discard(&self, copy: &Handle) -> Result<(), BoxError> {
        copy.close().await;
        Ok(log::discard(&self.config.path, self.partition).await?)
    }
}

/// Copies a partition into the recent store.
pub struct Copying<'c> {
    pub recent: &'c RecentStore,
    /// Of what was copied.
    pub checkpoints: &'c RefCell<Checkpoints>,
    /// Up to this offset it does not wait for the sampler to read.
    pub needed: u64,
}

impl Copying<'_> {
    /// Returns why Kafka's log does not continue the copy.
    pub async fn follow(&self, mut follower: Follower) -> BoxError {
        let arrivals = &self.recent.arrivals;
        loop {
            while arrivals.unread.get() > COPY_AHEAD_BYTES && self.recent.end() >= self.needed {
                sleep(AHEAD_PAUSE).await;
            }
            let records = match follower.next().await {
                FollowerEvent::Records(records) => records,
                FollowerEvent::Gone => Vec::new(),
                FollowerEvent::Diverged(_) => {
                    return "the adaptive topic was truncated or recreated".into();
                }
                FollowerEvent::Closed => return vivace_kafka::Error::Closed.into(),
            };
            // Before any of them can be decided.
            if let Some(last) = records.last() {
                self.checkpoints.borrow_mut().push(Checkpoint::of(last));
            }
            let next = follower.next_offset();
            let copy = async || {
                let copied = self.copy(&records, next).await;
                arrivals.is_stalled.set(copied.is_err());
                copied
            };
            Retrier::new(self.recent.partition)
                .retry("store records of the adaptive topic", copy)
                .await;
            arrivals.indexed.set(next);
        }
    }

    /// Takes in those of some records that are not here yet, and the gaps up to the offset `next`.
    async fn copy(&self, records: &[KafkaRecord], next: u64) -> Result<(), BoxError> {
        let RecentStore {
            log,
            store,
            partition,
            under_way,
            ..
        } = self.recent;
        let (mut group, first) = (Group::default(), log.end_offset(*partition)?);
        let mut end = first;
        for record in records.iter().filter(|record| record.offset >= first) {
            self.pass(end..record.offset, &mut group).await?;
            let (mut parts, mut held) = (Vec::new(), None);
            match decode(record).await {
                Ok((header, batch)) => {
                    let (batch, ticket) = match store.admit_received(
                        &header.tenant,
                        &batch,
                        header.received_unix_nano,
                    )? {
                        Admission::Accept(ticket) => (Some(batch), ticket),
                        Admission::Filtered {
                            batch,
                            truncated,
                            ticket,
                            ..
                        } => {
                            let (tenant, received) = (&header.tenant, header.received_unix_nano);
                            self.recent.truncated.add(tenant, &truncated, received);
                            (batch, ticket)
                        }
                    };
                    parts = batch
                        .as_ref()
                        .map(|batch| record::encode(&header, batch))
                        .unwrap_or_default();
                    held = Some((
                        batch.map(|batch| under_way.add(header.tenant.into(), &batch)),
                        ticket,
                    ));
                }
                Err(newer @ RecordDecodeError::Newer(_)) => {
                    group.finish().await?;
                    return Err(newer.into());
                }
                Err(RecordDecodeError::Invalid(error)) => {
                    store.skipped(*partition, record.offset, &error)
                }
            }
            group.bytes += record.value.len();
            let append = log.append_at(*partition, record.offset, parts);
            group.appends.push(Box::pin(async move {
                append.await?;
                held.into_iter().for_each(|(_, ticket)| ticket.stored());
                Ok(())
            }));
            if group.bytes >= COPY_GROUP_BYTES || group.appends.len() >= COPY_GROUP_RECORDS {
                group.finish().await?;
            }
            end = record.offset + 1;
        }
        self.pass(end..next, &mut group).await?;
        Ok(group.finish().await?)
    }

    /// Passes over offsets that have no record. Skipping ends a segment, so a short gap gets empty records.
    async fn pass(&self, gap: Range<u64>, group: &mut Group) -> Result<(), log::Error> {
        let RecentStore { log, partition, .. } = self.recent;
        if gap.end.saturating_sub(gap.start) > SMALL_GAP {
            group.finish().await?;
            return log.skip_to(*partition, gap.end);
        }
        for offset in gap {
            group
                .appends
                .push(Box::pin(log.append_at(*partition, offset, Vec::new())));
        }
        Ok(())
    }
}

/// Appends that are under way.
#[derive(Default)]
struct Group {
    appends: Vec<LocalBoxFuture<'static, Result<(), log::Error>>>,
    bytes: usize,
}

impl Group {
    async fn finish(&mut self) -> Result<(), log::Error> {
        try_join_all(std::mem::take(self).appends).await.map(drop)
    }
}
