//! The commit log of one partition in the bucket. `model/commit_model.py` tries its rules in every order of events.

use std::time::Duration;

use chrono::{DateTime, Utc};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use vivace_block::BlockMeta;
use vivace_block::commit_names::{EntryName, PREFIX, log_prefix, partition_prefix};
use vivace_block::keys::{BlockObject, block_object};
use vivace_boxed::boxed;
use vivace_shards::BoxError;
use vivace_shards::time::Instant;
use vivace_storage::{Error, Storage};

use crate::entry::{CommitEntry, PartitionProgress};

/// Metas are written no later than this after the listing that allowed it. Much later their blocks may have been compacted and deleted.
const LISTING_VALID: Duration = Duration::from_secs(600);
/// Commits that stay beside the newest: a listing of a local folder can miss an object that comes or goes while it runs.
const OLDER_COMMITS: u64 = 2;
/// Metas of one entry that are written at once.
const METAS_AT_ONCE: usize = 16;

/// The results and commits of a log, with the times at which they were written.
#[boxed]
pub async fn names_of_log(
    storage: &Storage,
    log: u64,
) -> Result<Vec<(EntryName, DateTime<Utc>)>, Error> {
    names(storage, &log_prefix(log)).await
}

/// Whether the bucket has commits of this partition number in another topic.
#[boxed]
pub async fn has_other_log(storage: &Storage, log: u64, partition: u32) -> Result<bool, Error> {
    let mut all = names(storage, PREFIX).await?.into_iter();
    Ok(all.any(|(name, _)| name.log != log && name.partition == partition))
}

async fn names(storage: &Storage, prefix: &str) -> Result<Vec<(EntryName, DateTime<Utc>)>, Error> {
    let listed = storage.list_root(prefix).await?.into_iter();
    let mut names: Vec<_> = listed
        .filter_map(|(key, at)| Some((EntryName::parse(&key)?, at)))
        .collect();
    names.sort_unstable();
    Ok(names)
}

/// Where a commit log ends.
#[derive(Clone, Debug, Default)]
pub struct CommitHead {
    /// The number of the next entry.
    pub sequence: u64,
    /// None: nothing was ever committed.
    pub reached: Option<PartitionProgress>,
    /// The next entry has a result, and no commit.
    pub is_pending: bool,
}

/// What has become of an entry's number.
pub enum AppendOutcome {
    /// This entry is committed under it, whoever has made it.
    Committed(CommitEntry),
    /// Another writer has committed it, or more.
    Overtaken,
}

pub struct CommitLog {
    pub storage: Storage,
    /// See [`EntryName::log`].
    pub log: u64,
    pub partition: u32,
}

impl CommitLog {
    fn name(&self, sequence: u64, reached: Option<&PartitionProgress>) -> String {
        let name = EntryName {
            log: self.log,
            partition: self.partition,
            sequence,
            committed: reached.map(|reached| reached.position),
        };
        name.to_string()
    }

    async fn names(&self) -> Result<Vec<EntryName>, Error> {
        let names = names(&self.storage, &partition_prefix(self.log, self.partition)).await?;
        Ok(names.into_iter().map(|(name, _)| name).collect())
    }

    #[boxed]
    pub async fn head(&self) -> Result<CommitHead, BoxError> {
        let names = self.names().await?;
        let mut head = CommitHead {
            is_pending: names.iter().any(|name| name.is_pending(&names)),
            ..CommitHead::default()
        };
        if let Some(newest) = names.iter().rfind(|name| name.committed.is_some()) {
            head.sequence = newest.sequence + 1;
            head.reached = Some(self.read_commit(newest).await?);
        } else if let Some(result) = names.last() {
            head.sequence = result.sequence;
        }
        Ok(head)
    }

    /// The name has the position, so that a damaged commit costs only its checkpoints.
    #[boxed]
    pub async fn read_commit(&self, name: &EntryName) -> Result<PartitionProgress, Error> {
        let key = name.to_string();
        match CommitEntry::decode(&self.storage.get(&key).await?) {
            Ok(entry) => Ok(entry.reached),
            Err(error) => {
                tracing::warn!(
                    key,
                    %error,
                    "failed to decode a block builder's commit in the bucket; using the offset in the object's name"
                );
                Ok(PartitionProgress {
                    position: name.committed.unwrap_or_default(),
                    ..PartitionProgress::default()
                })
            }
        }
    }

    /// Proposes an entry, and commits the one that has won its number. After an error it can be repeated.
    #[boxed]
    pub async fn append(
        &self,
        head: &CommitHead,
        entry: &CommitEntry,
    ) -> Result<AppendOutcome, BoxError> {
        let key = self.name(head.sequence, None);
        // The answer does not matter: an earlier attempt may have come through, and some stores can't refuse.
        self.storage.create(&key, entry.encode()?).await?;
        self.finish(head).await
    }

    /// Writes the metas of the next entry's result, and commits it.
    #[boxed]
    pub async fn finish(&self, head: &CommitHead) -> Result<AppendOutcome, BoxError> {
        let Some((mut entry, names, listed)) = self.pending(head.sequence).await? else {
            return Ok(AppendOutcome::Overtaken);
        };
        let metas = std::mem::take(&mut entry.blocks);
        let proposed = metas.len();
        let written = stream::iter(metas).map(|meta| self.write_meta(meta, listed));
        let written: Vec<_> = written.buffered(METAS_AT_ONCE).try_collect().await?;
        let blocks: Vec<BlockMeta> = written.into_iter().flatten().collect();
        if blocks.len() < proposed {
            tracing::warn!(
                partition = self.partition,
                missing_blocks = proposed - blocks.len(),
                "blocks were deleted from the bucket before the block builder committed them; building them again from Kafka"
            );
            // In a new generation the other blocks count, and their spans are left out.
            let before = head.reached.clone().unwrap_or_default();
            let made = entry.reached.position;
            entry.reached = before;
            let again = &mut entry.reached.position;
            again.generation = made.generation + 1;
            again.overlap_end = made.offset.max(made.overlap_end);
        }
        self.commit(head.sequence, &entry, &names).await?;
        Ok(AppendOutcome::Committed(CommitEntry { blocks, ..entry }))
    }

    /// Commits `instead` in the place of the next entry's result, whose spans an earlier release has put into other blocks.
    #[boxed]
    pub async fn void(&self, head: &CommitHead, instead: &CommitEntry) -> Result<(), BoxError> {
        let Some((entry, names, _)) = self.pending(head.sequence).await? else {
            return Ok(());
        };
        for meta in &entry.blocks {
            let key = block_object(&meta.tenant_id, meta.block_id, BlockObject::FreshMeta);
            // Its blocks may be those that the earlier release has made, under the ids that it always uses.
            if meta.block_id.get_version() == Some(uuid::Version::Random) {
                self.storage.delete(&key).await?;
            }
        }
        self.commit(head.sequence, instead, &names).await
    }

    /// The result with this number, the log's names, and when they were listed. None: it is committed.
    async fn pending(
        &self,
        sequence: u64,
    ) -> Result<Option<(CommitEntry, Vec<EntryName>, Instant)>, BoxError> {
        let key = self.name(sequence, None);
        let bytes = match self.storage.get(&key).await {
            Err(error) if error.is_not_found() => return Ok(None),
            bytes => bytes?,
        };
        // After the read: a committed result is deleted, and a writer that was paused may then create another under its name.
        let listed = Instant::now();
        let names = self.names().await?;
        let is_past = |name: &EntryName| name.committed.is_some() && name.sequence >= sequence;
        if names.iter().any(is_past) {
            return Ok(None);
        }
        let entry = CommitEntry::decode(&bytes).map_err(|error| format!("{key}: {error}"))?;
        Ok(Some((entry, names, listed)))
    }

    /// None: the block's objects are gone. Without a meta they are deleted after a day.
    async fn write_meta(
        &self,
        meta: BlockMeta,
        listed: Instant,
    ) -> Result<Option<BlockMeta>, BoxError> {
        let key = |object| block_object(&meta.tenant_id, meta.block_id, object);
        if self.storage.head(&key(BlockObject::Data)).await?.is_none() {
            return Ok(None);
        }
        if listed.elapsed() > LISTING_VALID {
            return Err(format!("writing block metas took longer than {LISTING_VALID:?}").into());
        }
        let fresh = key(BlockObject::FreshMeta);
        self.storage.put(&fresh, meta.to_json()).await?;
        Ok(Some(meta))
    }

    /// Writes a commit, and deletes what it makes needless.
    async fn commit(
        &self,
        sequence: u64,
        entry: &CommitEntry,
        names: &[EntryName],
    ) -> Result<(), BoxError> {
        let key = self.name(sequence, Some(&entry.reached));
        self.storage.put(&key, entry.encode()?).await?;
        let needless = names.iter().filter(|name| match name.committed {
            Some(_) => name.sequence + OLDER_COMMITS < sequence,
            None => name.sequence <= sequence,
        });
        for name in needless {
            if let Err(error) = self.storage.delete(&name.to_string()).await {
                tracing::warn!(
                    %error,
                    "failed to delete an old commit of a block builder from the bucket; retrying at the next commit"
                );
                break;
            }
        }
        Ok(())
    }
}
