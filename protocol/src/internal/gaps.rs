//! What a partial answer lacks.

use std::collections::BTreeMap;
use std::fmt;

use uuid::Uuid;

use super::limits::{GAP_REASON_BYTES, GAPS_NAMED};

/// Data that a query could not read. Live data sorts first, so it is always named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    /// The part of an unsampled query's range that samplers no longer have. Nothing has failed.
    Expired,
    /// The live data of all partitions.
    LiveData,
    /// The live data of one partition, or some of it.
    Partition(u32),
    /// The blocks that metrics and causes leave out for their replication factor. Nothing has failed.
    ReplicatedBlocks,
    /// Blocks before the range that may have the parents of consumer spans, and that a limit kept out of the query. Nothing has failed.
    EarlierParents,
    /// All blocks: the bucket is unavailable, and `query_frontend.stale_redactions_ttl` allows an answer without it.
    AllBlocks,
    /// A block, or some of it.
    Block(Uuid),
}

impl Gap {
    /// Names the gaps of every partial HTTP response, also where the body has no field for them.
    pub const HEADER: &str = "x-vivace-partial";
}

/// The gaps of one answer, each with its cause. Empty: the answer is complete. Displays as the `message` of a `PARTIAL` answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gaps {
    pub(super) named: BTreeMap<Gap, String>,
    /// There are more than those that are named.
    pub(super) has_more: bool,
}

impl Gaps {
    /// The cause of a gap for spans that a live store has left out at a tenant's limit.
    pub const LIMITED: &str = "spans beyond max_traces_per_user or max_bytes_per_trace are found only once they are in blocks";

    /// Forgets the gaps of that cause. In a lookup by ID they tell that the trace exists.
    pub fn forget_limited(&mut self) {
        self.named.retain(|_, cause| !cause.contains(Self::LIMITED));
    }

    /// Records a gap. The first cause is kept.
    pub fn add(&mut self, gap: Gap, cause: &str) {
        let cause = || cause[..cause.floor_char_boundary(GAP_REASON_BYTES)].to_owned();
        self.named.entry(gap).or_insert_with(cause);
        if self.named.len() > GAPS_NAMED {
            self.named.pop_last();
            self.has_more = true;
        }
    }

    pub fn merge(&mut self, other: &Self) {
        for (gap, cause) in &other.named {
            self.add(*gap, cause);
        }
        self.has_more |= other.has_more;
    }

    pub fn is_empty(&self) -> bool {
        self.named.is_empty()
    }

    /// The gaps that are named, in order.
    pub fn iter(&self) -> impl Iterator<Item = Gap> {
        self.named.keys().copied()
    }

    /// Whether the answer was made without the bucket.
    pub fn has_all_blocks(&self) -> bool {
        self.named.contains_key(&Gap::AllBlocks)
    }

    /// Whether live data is among what is missing.
    pub fn has_live_data(&self) -> bool {
        self.iter()
            .any(|gap| matches!(gap, Gap::LiveData | Gap::Partition(_)))
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Expired => write!(f, "unsampled spans of the whole time range"),
            Self::LiveData => write!(f, "recent spans of all partitions"),
            Self::Partition(partition) => write!(f, "recent spans of partition {partition}"),
            Self::ReplicatedBlocks => write!(f, "the replicated blocks of Tempo 2"),
            Self::EarlierParents => write!(f, "some parent spans before the time range"),
            Self::AllBlocks => write!(f, "any block"),
            Self::Block(block) => write!(f, "block {block}"),
        }
    }
}

impl fmt::Display for Gaps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, (gap, cause)) in self.named.iter().enumerate() {
            let separator = if number == 0 { "" } else { "; " };
            write!(f, "{separator}Could not read {gap} ({cause})")?;
        }
        match self.has_more {
            true => write!(f, "; more blocks or partitions are not listed"),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_names_each_gap_once() {
        let mut gaps = Gaps::default();
        assert_eq!(gaps.to_string(), "");
        gaps.add(Gap::Block(Uuid::from_u128(1)), "bloom-0 is missing");
        assert!(!gaps.has_live_data());
        gaps.add(Gap::Partition(3), "no leader");
        gaps.add(Gap::Partition(3), "a later cause");
        assert!(gaps.has_live_data());
        assert_eq!(
            gaps.to_string(),
            "Could not read recent spans of partition 3 (no leader); \
             Could not read block 00000000-0000-0000-0000-000000000001 (bloom-0 is missing)"
        );
    }

    #[test]
    fn the_message_is_bounded_and_keeps_partitions() {
        let mut blocks = Gaps::default();
        for number in 0..1000 {
            blocks.add(Gap::Block(Uuid::from_u128(number)), &"€".repeat(1000));
        }
        let mut gaps = Gaps::default();
        gaps.merge(&blocks);
        gaps.add(Gap::Partition(7), "no leader");
        let message = gaps.to_string();
        assert!(message.contains("partition 7") && message.ends_with("not listed"));
        assert!(message.len() < GAPS_NAMED * (GAP_REASON_BYTES + 100));
    }
}
