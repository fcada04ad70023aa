//! Which generations of its partition a live store answers for. A commit of an earlier one names offsets that hold other records now.

use std::cell::Cell;

use vivace_block::LogIds;
use vivace_commits::Mirror;
use vivace_follower::TopicPartition;
use vivace_kafka::{Error, TopicMetadata};

/// What one copy of a partition knows of the commits that queries may have.
pub struct Generations {
    ids: LogIds,
    /// None: the copy was given up.
    least: Cell<Option<u32>>,
    /// A commit of this generation was found to be of the log that is copied. Builders verify the later ones.
    verified: Cell<Option<u32>>,
    /// Generation and offset of a commit that was found to be of another.
    refuted: Cell<Option<(u32, u64)>>,
}

impl Generations {
    pub fn new(topic: TopicMetadata) -> Self {
        Self {
            ids: LogIds {
                id: topic.id,
                key: topic.key,
            },
            least: Cell::new(Some(0)),
            verified: Cell::default(),
            refuted: Cell::default(),
        }
    }

    /// Whether offsets of the log with this number are offsets of the copy.
    pub fn accepts(&self, log: u64) -> bool {
        let asked = self.ids.generation(log).zip(self.least.get());
        asked.is_some_and(|(asked, least)| asked >= least)
    }

    /// Nothing is accepted any more.
    pub fn close(&self) {
        self.least.set(None);
    }

    /// The generation of the last commit that was of this log.
    pub fn current(&self) -> Option<u32> {
        self.verified.get()
    }

    /// Whether a commit is of the log that Kafka has now. If not, only later generations are accepted.
    pub async fn judge(&self, partition: &TopicPartition, mirror: &Mirror) -> Result<bool, Error> {
        let note = mirror.note.as_ref();
        let generation = note.map_or(0, |note| note.generation);
        if self.verified.get() == Some(generation) {
            return Ok(true);
        }
        if self.refuted.get() == Some((generation, mirror.offset)) {
            return Ok(false);
        }
        let checkpoints = note.and_then(|note| note.checkpoint).into();
        let divergence = partition.divergence(mirror.offset, &checkpoints).await?;
        match divergence {
            None => self.verified.set(Some(generation)),
            Some(_) => self.refuted.set(Some((generation, mirror.offset))),
        }
        let least = |least: u32| divergence.map_or(generation, |_| least.max(generation + 1));
        self.least.update(|known| known.map(least));
        Ok(divergence.is_none())
    }
}
