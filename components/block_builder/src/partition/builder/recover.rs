//! Finding out where a partition goes on, whatever earlier builders, other releases and Kafka have done.

use std::time::Duration;

use vivace_block::LogIds;
use vivace_block::commit_names::Position;
use vivace_commits::{
    AppendOutcome, CommitEntry, CommitHead, CommitLog, Mirror, PartitionProgress, has_other_log,
};
use vivace_follower::{Divergence, TopicPartition, decode, records_lost};
use vivace_querier::dedup::StoredSpans;
use vivace_querier::dedup::{BatchOrigin, Stored as _};
use vivace_shards::BoxError;
use vivace_shards::time::sleep;

use super::{CONSUMER, Shard};

/// Each round adds an entry to the commit log. More are needed only beside another builder that keeps committing.
const ROUNDS: usize = 8;
/// How often, and how many times, it is looked whether the first list of blocks is there.
const FIRST_LIST: (Duration, usize) = (Duration::from_millis(100), 100);
/// Records before an adopted offset that are looked for in blocks.
const PROBED_RECORDS: u64 = 8;

/// A commit log whose last entry is committed, mirrored, and of the log that Kafka has now.
pub struct Recovered {
    pub sequence: u64,
    pub reached: PartitionProgress,
    /// Without any commit nobody knew which records up to this offset are in blocks.
    pub unknown_end: u64,
}

impl Shard {
    pub(super) fn commit_log(&self, partition: &TopicPartition) -> CommitLog {
        CommitLog {
            storage: self.deps.storage.clone(),
            log: partition.topic.key,
            partition: partition.number,
        }
    }

    /// An entry that adds no blocks.
    pub(super) fn entry(&self, reached: PartitionProgress) -> CommitEntry {
        CommitEntry {
            writer: self.deps.identity.clone(),
            reached,
            blocks: Vec::new(),
        }
    }

    pub(super) async fn recover(&self, partition: &TopicPartition) -> Result<Recovered, BoxError> {
        let log = self.commit_log(partition);
        let mut unknown_end = 0;
        for _ in 0..ROUNDS {
            // First: a mirror with a note is then never ahead of a bucket that has all its objects.
            let mirror = mirror_of(partition).await?;
            let head = log.head().await?;
            let is_foreign = mirror.as_ref().is_some_and(|one| one.note.is_none());
            let ahead = match &mirror {
                Some(mirror) => ahead_of(partition, mirror, &head).await?,
                None => None,
            };
            if let Some(ahead) = &ahead {
                if head.reached.is_none() && mirror.is_some_and(|one| one.follows_a_commit()) {
                    tracing::error!(
                        partition = partition.number,
                        "a block builder has committed this partition in another bucket; continuing at its offset; queries of this bucket lack its blocks; all processes need the same storage.trace"
                    );
                }
                self.report_skip(partition, &head, ahead).await;
            }
            let next = match (ahead, &head.reached) {
                (Some(ahead), _) if head.is_pending && is_foreign => {
                    log.void(&head, &self.entry(ahead)).await?;
                    continue;
                }
                _ if head.is_pending => None,
                (Some(ahead), _) => Some(ahead),
                (None, None) => {
                    let first = self.first_commit(partition).await?;
                    unknown_end = first.1;
                    Some(first.0)
                }
                (None, Some(reached)) => {
                    let mirrored = self.try_mirror(partition, reached).await;
                    let at = reached.position.offset;
                    let Some(divergence) = partition.divergence(at, &reached.checkpoints).await?
                    else {
                        return Ok(Recovered {
                            sequence: head.sequence,
                            reached: reached.clone(),
                            unknown_end,
                        });
                    };
                    divergence.report(CONSUMER, partition.number, at);
                    let Divergence::Truncated { resume, end } = divergence else {
                        return Err("the Kafka topic was recreated".into());
                    };
                    // An offset without a note would be taken for one of the new generation.
                    if is_foreign {
                        mirrored?;
                    }
                    Some(reached.clone().next_generation(resume, end))
                }
            };
            let _committing = self.committing.hold().await;
            let finished = match next {
                Some(next) => log.append(&head, &self.entry(next)).await?,
                None => log.finish(&head).await?,
            };
            if let AppendOutcome::Committed(entry) = finished {
                // The next round tries again.
                let _ = self.try_mirror(partition, &entry.reached).await;
                self.committed(entry.blocks);
            }
        }
        Err("another block builder keeps committing this partition".into())
    }

    /// The group's offset is ahead of the bucket and about to be adopted. Whoever committed it has made blocks of the records before it,
    /// unless it was set by hand: then they are lost.
    pub(super) async fn report_skip(
        &self,
        partition: &TopicPartition,
        head: &CommitHead,
        ahead: &PartitionProgress,
    ) {
        let to = ahead.position.offset;
        let lost = async {
            let kept = partition.range().await?;
            let stored = head.reached.as_ref().map(|stored| stored.position.offset);
            let from = stored.unwrap_or(0).max(kept.start);
            // Past the end of the log the offset is a truncation, and nothing is skipped.
            if from >= to || to > kept.end {
                return Ok(None);
            }
            self.deps.poller.poll_once().await?;
            // One record proves little: its client may have sent its spans before.
            for offset in from.max(to.saturating_sub(PROBED_RECORDS))..to {
                if self.is_in_blocks(partition, offset).await? == Some(false) {
                    return Ok(Some(from));
                }
            }
            Ok::<_, BoxError>(None)
        };
        match lost.await {
            Ok(None) => tracing::info!(
                partition = partition.number,
                offset = to,
                "adopting the consumer group's offset, which is ahead of the commit in the bucket"
            ),
            Ok(Some(from)) => {
                let ids = LogIds {
                    id: partition.topic.id,
                    key: partition.topic.key,
                };
                let log = ids.of(ahead.position.generation);
                let new = self.deps.skips.add(partition.number, log, from..to);
                if new.is_empty() {
                    return;
                }
                records_lost(CONSUMER, partition.number).inc_by(new.end - new.start);
                tracing::error!(
                    partition = partition.number,
                    from_offset = new.start,
                    to_offset = to,
                    "the consumer group's offset was set past records that are in no block; skipping them; their spans are lost"
                );
            }
            Err(error) => tracing::error!(
                partition = partition.number,
                offset = to,
                %error,
                "failed to verify that the records before the consumer group's offset are in blocks; adopting the offset; spans that are not in blocks are lost"
            ),
        }
    }

    /// Logs a failure. Blocks are built all the same, and the mirror is renewed later.
    pub(super) async fn try_mirror(
        &self,
        partition: &TopicPartition,
        reached: &PartitionProgress,
    ) -> Result<(), vivace_kafka::Error> {
        let mirrored = self.mirror(partition, reached).await;
        mirrored.inspect_err(|error| {
            tracing::warn!(partition = partition.number, %error, "failed to mirror a commit to the consumer group; live stores keep their spans; retrying");
        })
    }

    pub(super) async fn mirror(
        &self,
        partition: &TopicPartition,
        reached: &PartitionProgress,
    ) -> Result<(), vivace_kafka::Error> {
        let (kafka, identity) = (&partition.kafka, &self.deps.identity);
        Mirror::write(kafka, partition.topic, partition.number, reached, identity).await
    }

    /// Where a partition without any commit begins, and where its log ends. It is new, or Kafka has expired the offset of an earlier release.
    async fn first_commit(
        &self,
        partition: &TopicPartition,
    ) -> Result<(PartitionProgress, u64), BoxError> {
        let kept = partition.range().await?;
        let is_in_blocks = match kept.is_empty() {
            true => None,
            false => self.is_in_blocks(partition, kept.start).await?,
        };
        let overlaps = is_in_blocks == Some(true);
        if has_other_log(&self.deps.storage, partition.topic.key, partition.number).await? {
            tracing::error!(
                partition = partition.number,
                "the bucket has commits of another Kafka topic; unless they are another cluster's, the topic was recreated or replaced, and spans that were not in blocks are lost"
            );
        }
        if kept.start > 0 && !overlaps {
            tracing::error!(
                partition = partition.number,
                start_offset = kept.start,
                end_offset = kept.end,
                "no committed offset found, and Kafka's retention has deleted the partition's first records; unless an earlier block builder has stored them, their spans are lost"
            );
            if is_in_blocks == Some(false) {
                let new = self
                    .deps
                    .skips
                    .add(partition.number, partition.topic.key, 0..kept.start);
                records_lost(CONSUMER, partition.number).inc_by(new.end - new.start);
            }
        } else if overlaps {
            tracing::warn!(
                partition = partition.number,
                start_offset = kept.start,
                end_offset = kept.end,
                "no committed offset found for a partition that has been in use; consuming from its oldest record and skipping spans that blocks have"
            );
        }
        let position = Position {
            generation: 0,
            offset: kept.start,
            overlap_end: if overlaps { kept.end } else { 0 },
        };
        let reached = PartitionProgress {
            position,
            ..PartitionProgress::default()
        };
        Ok((reached, kept.end))
    }

    /// Whether a block has spans of the first record from an offset on. None: there is no such record, or it has no spans.
    async fn is_in_blocks(
        &self,
        partition: &TopicPartition,
        offset: u64,
    ) -> Result<Option<bool>, BoxError> {
        let Some(record) = partition.kafka.record_at(partition.number, offset).await? else {
            return Ok(None);
        };
        let Ok((header, batch)) = decode(&record).await else {
            return Ok(None);
        };
        for _ in 0..FIRST_LIST.1 {
            if self.deps.blocklist.is_complete() {
                break;
            }
            sleep(FIRST_LIST.0).await;
        }
        let stored = StoredSpans {
            querier: self.deps.querier.clone(),
            log_id: None,
        };
        let place = BatchOrigin {
            tenant: &header.tenant,
            partition: partition.number,
            known_from: 0,
        };
        let rows = stored.find(place, &[(record.offset, batch)]).await?;
        Ok(Some(rows.iter().any(|rows| !rows.is_empty())))
    }
}

pub async fn mirror_of(partition: &TopicPartition) -> Result<Option<Mirror>, vivace_kafka::Error> {
    let mut all = Mirror::read(&partition.kafka, partition.topic).await?;
    Ok(all.remove(&partition.number))
}

/// What a mirror says, if that is further than the bucket.
pub async fn ahead_of(
    partition: &TopicPartition,
    mirror: &Mirror,
    head: &CommitHead,
) -> Result<Option<PartitionProgress>, vivace_kafka::Error> {
    let stored = head.reached.as_ref().map(|reached| reached.position);
    let Some(position) = mirror.ahead_of(stored) else {
        return Ok(None);
    };
    let checkpoint = match &mirror.note {
        Some(note) => note.checkpoint,
        None => partition.checkpoint_before(position.offset).await?,
    };
    let checkpoints = checkpoint.into();
    Ok(Some(PartitionProgress {
        position,
        checkpoints,
    }))
}
