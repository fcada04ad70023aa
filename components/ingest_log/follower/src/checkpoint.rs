//! Fingerprints of records that were consumed. Kafka reuses offsets after a truncation, so an offset alone does not name a record.

use serde::{Deserialize, Serialize};
use vivace_kafka::KafkaRecord;
use xxhash_rust::xxh64::Xxh64;

/// So much of a record's value is hashed. It begins with the time of its arrival in nanoseconds, or with a trace id.
const HASHED_BYTES: usize = 4096;
/// Checkpoints that are kept: enough for each to be at most about three times as far back as the next, over a billion records.
const CHECKPOINTS: usize = 24;

/// One record. Stored in commits: the hash must not change between releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    pub offset: u64,
    pub hash: u64,
}

impl Checkpoint {
    pub fn of(record: &KafkaRecord) -> Self {
        let mut hash = Xxh64::new(0);
        hash.update(&record.timestamp_millis.to_le_bytes());
        hash.update(&(record.value.len() as u64).to_le_bytes());
        hash.update(&record.key);
        hash.update(&record.value[..record.value.len().min(HASHED_BYTES)]);
        Self {
            offset: record.offset,
            hash: hash.digest(),
        }
    }
}

/// Some records in the order of their offsets: close together near the newest, ever further apart before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoints(Vec<Checkpoint>);

impl Checkpoints {
    /// Adds the newest record.
    pub fn push(&mut self, newest: Checkpoint) {
        self.0.retain(|one| one.offset < newest.offset);
        self.0.push(newest);
        if self.0.len() <= CHECKPOINTS {
            return;
        }
        // The one goes whose neighbours are closest together, relative to their distance from the newest.
        let spread = |around: &[Checkpoint]| {
            let back = |one: &Checkpoint| (newest.offset - one.offset) as f64 + 1.0;
            back(&around[0]) / back(&around[2])
        };
        let spreads = self.0.windows(3).map(spread).enumerate();
        if let Some((before, _)) = spreads.min_by(|a, b| a.1.total_cmp(&b.1)) {
            self.0.remove(before + 1);
        }
    }

    pub fn newest(&self) -> Option<Checkpoint> {
        self.0.last().copied()
    }

    /// Forgets those from an offset on.
    pub fn truncate(&mut self, offset: u64) {
        self.0.retain(|one| one.offset < offset);
    }

    pub fn as_slice(&self) -> &[Checkpoint] {
        &self.0
    }
}

impl From<Option<Checkpoint>> for Checkpoints {
    fn from(one: Option<Checkpoint>) -> Self {
        Self(one.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_tail_has_a_checkpoint_not_far_before_it() {
        let mut all = Checkpoints::default();
        let end = 1_000_000;
        for offset in (0..=end).step_by(10) {
            all.push(Checkpoint { offset, hash: 0 });
        }
        assert_eq!(all.0.len(), CHECKPOINTS);
        for lost in [10, 100, 1000, 10_000, 100_000] {
            let kept = all.0.iter().rfind(|one| one.offset <= end - lost).unwrap();
            assert!(end - kept.offset <= 5 * lost, "{lost} lost: {kept:?}");
        }
    }
}
