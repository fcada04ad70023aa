//! What a result or a commit says, and its JSON.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use vivace_block::BlockMeta;
use vivace_block::commit_names::Position;
use vivace_follower::Checkpoints;
use vivace_shards::BoxError;

const VERSION: u32 = 1;

/// How far a partition is in blocks, and of which records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionProgress {
    pub position: Position,
    /// Records below the position.
    pub checkpoints: Checkpoints,
}

impl PartitionProgress {
    /// Where to go on in a log that is the same below `resume`, and ends at `end`.
    pub fn next_generation(mut self, resume: u64, end: u64) -> Self {
        let before = self.position;
        self.checkpoints.truncate(resume);
        self.position = Position {
            generation: before.generation + 1,
            offset: resume,
            overlap_end: before.offset.max(before.overlap_end).min(end),
        };
        self
    }
}

/// One step of a partition's commit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitEntry {
    /// The process that has made it.
    pub writer: String,
    /// Where the partition is afterwards.
    pub reached: PartitionProgress,
    /// The blocks that it adds. Their other objects are in the bucket before the result is. A commit lists none.
    pub blocks: Vec<BlockMeta>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    version: u32,
    writer: String,
    generation: u32,
    offset: u64,
    overlap_end: u64,
    checkpoints: Checkpoints,
    blocks: Vec<serde_json::Value>,
}

#[derive(Deserialize)]
struct Versioned {
    version: u32,
}

impl CommitEntry {
    pub fn encode(&self) -> Result<Bytes, BoxError> {
        let metas = self.blocks.iter();
        let blocks = metas.map(|meta| serde_json::from_slice(&meta.to_json()));
        let position = self.reached.position;
        let stored = Stored {
            version: VERSION,
            writer: self.writer.clone(),
            generation: position.generation,
            offset: position.offset,
            overlap_end: position.overlap_end,
            checkpoints: self.reached.checkpoints.clone(),
            blocks: blocks.collect::<Result<_, _>>()?,
        };
        Ok(serde_json::to_vec(&stored)?.into())
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, BoxError> {
        let Versioned { version } = serde_json::from_slice(bytes)?;
        if version != VERSION {
            return Err(format!(
                "it has format version {version}, and this release reads version {VERSION}"
            )
            .into());
        }
        let stored: Stored = serde_json::from_slice(bytes)?;
        let meta = |json| Ok(BlockMeta::from_json(&serde_json::to_vec(json)?)?);
        let blocks: Result<_, BoxError> = stored.blocks.iter().map(meta).collect();
        let position = Position {
            generation: stored.generation,
            offset: stored.offset,
            overlap_end: stored.overlap_end,
        };
        Ok(Self {
            writer: stored.writer,
            reached: PartitionProgress {
                position,
                checkpoints: stored.checkpoints,
            },
            blocks: blocks?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Format version 1, as it lies in buckets.
    const STORED: &str = r#"{"version":1,"writer":"block-builder-0 on node-7, started 2026-12-26T03:00:00Z (5f3a)","generation":1,"offset":150,
        "overlapEnd":120,"checkpoints":[{"offset":99,"hash":18446744073709551615},{"offset":149,"hash":7}],
        "blocks":[{"format":"vParquet5","blockID":"b27b0e53-66a0-4505-afd6-434ae3cd4a10","tenantID":"a","totalObjects":3,
        "vivace":{"log":"fffffffffffffffe","partition":3,"firstOffset":100}}]}"#;

    #[test]
    fn version_1_is_read_and_written_again() {
        let entry = CommitEntry::decode(STORED.as_bytes()).unwrap();
        let at = entry.reached.position;
        assert_eq!((at.generation, at.offset, at.overlap_end), (1, 150, 120));
        assert_eq!(entry.reached.checkpoints.newest().unwrap().hash, 7);
        assert_eq!(entry.blocks[0].origin.unwrap().first_offset, 100);
        assert_eq!(
            CommitEntry::decode(&entry.encode().unwrap()).unwrap(),
            entry
        );
    }

    #[test]
    fn a_later_version_is_named_and_damage_is_an_error() {
        let error = CommitEntry::decode(br#"{"version":2}"#).unwrap_err();
        assert!(error.to_string().contains("format version 2"), "{error}");
        for cut in 0..STORED.len() {
            assert!(
                CommitEntry::decode(&STORED.as_bytes()[..cut]).is_err(),
                "{cut}"
            );
        }
    }

    #[test]
    fn a_new_generation_overlaps_as_far_as_blocks_may_reach() {
        let reached = CommitEntry::decode(STORED.as_bytes()).unwrap().reached;
        let next = |end| {
            let next = reached.clone().next_generation(100, end);
            assert_eq!(next.checkpoints.newest().unwrap().offset, 99);
            let at = next.position;
            (at.generation, at.offset, at.overlap_end)
        };
        assert_eq!(next(110), (2, 100, 110));
        assert_eq!(next(900), (2, 100, 150));
    }
}
