//! The ingest log and the adaptive log of the process, as the metrics generator reads them.

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::Bytes;
use vivace_follower::Cursor;
use vivace_ingest_log::Handle;
use vivace_ingest_log::limits::MAX_PARTITIONS;
use vivace_metrics_generator::service::{self, CountedOffset, GROUP};
use vivace_shards::BoxError;

/// The generator knows the adaptive log's partitions by numbers from this one on. They are stored in its checkpoints.
pub(super) const FIRST_ADAPTIVE: u32 = 100_000;
const _: () = assert!(FIRST_ADAPTIVE > MAX_PARTITIONS);

/// The logs of one shard of a single process.
pub struct EmbeddedLog {
    ingest: Handle,
    /// The ID of the ingest log.
    id: u64,
    /// Returns the adaptive log, once its first spans have opened it.
    adaptive: Box<dyn Fn() -> Option<Handle>>,
    /// Tells the samplers whether the adaptive log has to keep records for the generator.
    set_has_generator: Box<dyn Fn(bool)>,
    /// Where counting begins in a partition without a commit. The generator may begin to read only after spans were acknowledged.
    ends_at_start: BTreeMap<u32, u64>,
}

impl EmbeddedLog {
    /// Call it before the process is ready.
    pub fn new(
        ingest: Handle,
        id: u64,
        adaptive: Box<dyn Fn() -> Option<Handle>>,
        set_has_generator: Box<dyn Fn(bool)>,
    ) -> Result<Self, BoxError> {
        let mut ends_at_start = BTreeMap::new();
        for partition in ingest.owned() {
            ends_at_start.insert(partition, ingest.end_offset(partition)?);
        }
        Ok(Self {
            ingest,
            id,
            adaptive,
            set_has_generator,
            ends_at_start,
        })
    }

    /// The log of a partition, and its number there.
    fn find(&self, partition: u32) -> Result<(Handle, u32), BoxError> {
        match partition.checked_sub(FIRST_ADAPTIVE) {
            None => Ok((self.ingest.clone(), partition)),
            Some(number) => Ok((
                (self.adaptive)().ok_or("the adaptive log is closed")?,
                number,
            )),
        }
    }
}

/// The records of a partition, of this log or of Kafka's.
pub struct PartitionReader(pub Cursor);

#[async_trait(?Send)]
impl service::InputLog for EmbeddedLog {
    fn id(&self) -> u64 {
        self.id
    }

    /// As in the metrics of the logs.
    fn lag_label(&self, partition: u32) -> Option<String> {
        Some(match partition.checked_sub(FIRST_ADAPTIVE) {
            Some(number) => format!("adaptive-{number}"),
            None => partition.to_string(),
        })
    }

    fn sampled(&self, partition: u32) -> Option<u32> {
        partition.checked_sub(FIRST_ADAPTIVE)
    }

    fn partitions(&self) -> Vec<u32> {
        [self.ingest.owned(), self.added_partitions()].concat()
    }

    fn added_partitions(&self) -> Vec<u32> {
        let owned = (self.adaptive)().into_iter().flat_map(|log| log.owned());
        owned.map(|number| FIRST_ADAPTIVE + number).collect()
    }

    async fn ends(&self, partitions: &[u32]) -> Result<BTreeMap<u32, u64>, BoxError> {
        let end = |partition: &u32| {
            let (log, number) = self.find(*partition)?;
            Ok((*partition, log.end_offset(number)?))
        };
        partitions.iter().map(end).collect()
    }

    fn read(&self, partition: u32, from: u64) -> Result<Box<dyn service::InputReader>, BoxError> {
        let (log, number) = self.find(partition)?;
        Ok(Box::new(PartitionReader(Cursor::embedded(
            &log, number, from,
        )?)))
    }

    async fn committed(
        &self,
        partitions: &[u32],
    ) -> Result<BTreeMap<u32, CountedOffset>, BoxError> {
        let (mut commits, mut new) = (BTreeMap::new(), BTreeMap::new());
        for &partition in partitions {
            let (log, number) = self.find(partition)?;
            // The adaptive log is opened by its first spans, before the generator can commit.
            let first = (partition >= FIRST_ADAPTIVE).then_some(0);
            if let Some(offset) = log.committed(number, GROUP)?.or(first) {
                // The log has kept what is needed, and nothing else.
                commits.insert(partition, CountedOffset { offset, needed: 0 });
            } else if let Some(&offset) = self.ends_at_start.get(&partition) {
                let needed = offset;
                new.insert(partition, CountedOffset { offset, needed });
            }
        }
        if !new.is_empty() {
            self.commit(&new).await?;
            commits.extend(new);
        }
        Ok(commits)
    }

    async fn commit(&self, commits: &BTreeMap<u32, CountedOffset>) -> Result<(), BoxError> {
        (self.set_has_generator)(true);
        for (&partition, commit) in commits {
            let (log, number) = self.find(partition)?;
            if log.committed(number, GROUP)? != Some(commit.offset) {
                log.commit(number, GROUP, commit.offset).await?;
            }
            log.keep(number, commit.needed)?;
        }
        Ok(())
    }

    fn let_go(&self, partitions: &[u32]) {
        (self.set_has_generator)(false);
        for partition in partitions
            .iter()
            .filter(|partition| **partition < FIRST_ADAPTIVE)
        {
            if let Err(error) = self.ingest.keep(*partition, u64::MAX) {
                tracing::debug!(msg = "failed to release the metrics generator's hold on ingest log records", partition, %error);
            }
        }
    }
}

#[async_trait(?Send)]
impl service::InputReader for PartitionReader {
    async fn next(&mut self) -> Result<Option<(u64, Bytes)>, BoxError> {
        Ok(self.0.next().await?)
    }

    fn next_offset(&self) -> u64 {
        self.0.next_offset()
    }
}
