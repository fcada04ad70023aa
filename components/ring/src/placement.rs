//! The fixed placement of a process that has all partitions.

use vivace_model::Partitions;

/// The fixed placement of a process that has all partitions: they are dealt out to its shards in turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placement {
    partitions: u32,
    shards: usize,
}

impl Placement {
    /// No partitions, or shards, count as one.
    pub fn new(partitions: u32, shards: usize) -> Self {
        Self {
            partitions: partitions.max(1),
            shards: shards.max(1),
        }
    }

    /// Which partition takes a trace.
    pub fn partitions(self) -> Partitions {
        Partitions::new(self.partitions)
    }

    /// The shard that owns a partition. Where there are shards to spare, these are the last ones: the first has the process's other work.
    pub fn owner(self, partition: u32) -> usize {
        match self.shards > self.partitions as usize {
            true => self.shards - 1 - partition as usize % self.shards,
            false => partition as usize % self.shards,
        }
    }

    /// The shards that build a partition's blocks: its part of those that own none, or else its owner.
    pub fn builders(self, partition: u32) -> Vec<usize> {
        let (owner, partitions) = (self.owner(partition), self.partitions as usize);
        match self.shards >= 2 * partitions {
            true => (0..=owner).rev().step_by(partitions).skip(1).collect(),
            false => vec![owner],
        }
    }

    /// The partitions that a shard owns, ascending.
    pub fn owned_by(self, shard: usize) -> impl Iterator<Item = u32> {
        (0..self.partitions).filter(move |partition| self.owner(*partition) == shard)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_have_builders_of_their_own_where_there_are_enough_shards() {
        let of = |partitions, shards, partition| {
            let placement = Placement::new(partitions, shards);
            (placement.owner(partition), placement.builders(partition))
        };
        assert_eq!(of(2, 2, 1), (1, vec![1]));
        assert_eq!(of(2, 3, 1), (1, vec![1]));
        assert_eq!(of(1, 2, 0), (1, vec![0]));
        assert_eq!(
            [of(2, 7, 0), of(2, 7, 1)],
            [(6, vec![4, 2, 0]), (5, vec![3, 1])]
        );
        assert_eq!(of(16, 4, 6), (2, vec![2]));
    }

    #[test]
    fn each_partition_has_one_owner() {
        for (partitions, shards) in [(0, 0), (1, 4), (4, 1), (7, 3), (16, 16)] {
            let placement = Placement::new(partitions, shards);
            let mut owned: Vec<u32> = (0..shards.max(1))
                .flat_map(|shard| {
                    let owned = placement.owned_by(shard);
                    owned.inspect(move |partition| assert_eq!(placement.owner(*partition), shard))
                })
                .collect();
            owned.sort_unstable();
            assert_eq!(owned, (0..partitions.max(1)).collect::<Vec<_>>());
        }
    }
}
