//! The consumer group that mirrors the commits: for live stores, which have no bucket, for earlier releases, and for Kafka's tools.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use vivace_block::commit_names::Position;
use vivace_boxed::boxed;
use vivace_follower::Checkpoint;
use vivace_kafka::{CommittedOffset, Error, Kafka, KeyInCommits, TopicMetadata};
use vivace_shards::time::unix_nanos;

use crate::entry::PartitionProgress;

/// The group has the name that Tempo's block builders use.
pub const BLOCKS_GROUP: &str = "block-builder";

/// How often a block builder with this `consume_cycle_duration` renews its mirror, so that Kafka does not expire it.
pub fn mirror_period(cycle: Duration) -> Duration {
    cycle.clamp(Duration::from_secs(5), Duration::from_secs(60))
}

/// The group's offset of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mirror {
    pub offset: u64,
    /// None: Tempo or an earlier release has committed it, and the bucket may know nothing of it.
    pub note: Option<MirrorNote>,
}

/// The rest of a commit, as JSON in the metadata of the group's offset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MirrorNote {
    /// The log, as the names of commits have it.
    pub log: u64,
    pub generation: u32,
    pub overlap_end: u64,
    /// The last record below the offset.
    pub checkpoint: Option<Checkpoint>,
    pub writer: String,
    /// When it was written, in Unix seconds.
    pub renewed: u64,
}

impl Mirror {
    /// Tells which key the block builders use for the topic.
    pub const KEY: KeyInCommits = KeyInCommits {
        group: BLOCKS_GROUP,
        parse: |metadata| Some(serde_json::from_str::<MirrorNote>(metadata).ok()?.log),
    };

    /// Of each partition that has one. What a late builder has committed for a topic that is no more is left out.
    #[boxed]
    pub async fn read(kafka: &Kafka, topic: TopicMetadata) -> Result<BTreeMap<u32, Self>, Error> {
        let commits = kafka.commits(BLOCKS_GROUP).await?.into_iter();
        let mirrors = commits.map(|(partition, commit)| (partition, Self::parse(&commit)));
        let is_of_topic = |mirror: &Self| {
            mirror
                .note
                .as_ref()
                .is_none_or(|note| note.log == topic.key)
        };
        Ok(mirrors.filter(|(_, one)| is_of_topic(one)).collect())
    }

    /// Whether a block builder has written it after committing records in its bucket. Offsets without a note are Tempo's.
    pub fn follows_a_commit(&self) -> bool {
        self.note.is_some() && self.offset > 0
    }

    fn parse(commit: &CommittedOffset) -> Self {
        Self {
            offset: commit.offset,
            note: serde_json::from_str(&commit.metadata).ok(),
        }
    }

    /// Sets the group's offset of a partition, unless the topic has been replaced.
    #[boxed]
    pub async fn write(
        kafka: &Kafka,
        topic: TopicMetadata,
        partition: u32,
        reached: &PartitionProgress,
        writer: &str,
    ) -> Result<(), Error> {
        // Earlier releases would take the offset for one of the new topic.
        if kafka.topic().await?.key != topic.key {
            return Ok(());
        }
        let note = MirrorNote {
            log: topic.key,
            generation: reached.position.generation,
            overlap_end: reached.position.overlap_end,
            checkpoint: reached.checkpoints.newest(),
            writer: writer.to_owned(),
            renewed: unix_nanos() / 1_000_000_000,
        };
        let commit = CommittedOffset {
            offset: reached.position.offset,
            metadata: serde_json::json!(note).to_string(),
        };
        let commits = BTreeMap::from([(partition, commit)]);
        kafka.commit_all(BLOCKS_GROUP, &commits).await
    }

    /// The position that it stands for, if that is later than the bucket's. An offset without a note is of the bucket's generation: a builder
    /// writes its note before it starts another.
    pub fn ahead_of(&self, bucket: Option<Position>) -> Option<Position> {
        let position = match &self.note {
            Some(note) => Position {
                generation: note.generation,
                offset: self.offset,
                overlap_end: note.overlap_end,
            },
            None => Position {
                offset: self.offset,
                ..bucket.unwrap_or_default()
            },
        };
        Some(position).filter(|position| Some(*position) > bucket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As it lies in Kafka.
    const NOTE: &str = r#"{"log":7,"generation":1,"overlapEnd":120,"checkpoint":{"offset":99,"hash":3},"writer":"b-0","renewed":1798000000}"#;

    #[test]
    fn the_later_of_mirror_and_bucket_counts() {
        let at = |generation, offset, overlap_end| {
            Some(Position {
                generation,
                offset,
                overlap_end,
            })
        };
        let ahead = |offset, metadata: &str, bucket| {
            let metadata = metadata.to_owned();
            Mirror::parse(&CommittedOffset { offset, metadata }).ahead_of(bucket)
        };
        // Of Tempo, or of an earlier release.
        assert_eq!(ahead(900, "", None), at(0, 900, 0));
        assert_eq!(ahead(900, "any text", at(2, 500, 0)), at(2, 900, 0));
        assert_eq!(ahead(500, "", at(2, 500, 0)), None);
        // A late writer can't move the border back, nor into an old generation.
        assert_eq!(ahead(100, NOTE, at(0, 150, 0)), at(1, 100, 120));
        assert_eq!(ahead(100, NOTE, at(1, 130, 120)), None);
        assert_eq!(ahead(100, NOTE, at(2, 0, 0)), None);
    }

    #[test]
    fn only_a_note_names_a_key() {
        assert_eq!([NOTE, ""].map(Mirror::KEY.parse), [Some(7), None]);
    }
}
