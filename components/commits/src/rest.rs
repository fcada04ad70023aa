//! Tells from Kafka alone that the bucket has no later commits than those that are known.
//!
//! A builder commits because a partition has records beyond its commit, or has lost some. Where neither is so, it has nothing to commit.

use std::collections::BTreeMap;

use vivace_block::Commits;

use crate::mirror::Mirror;

/// By partition: the number of its log, and the highest end that it was seen to have.
#[derive(Default)]
pub(crate) struct HighestEnds(BTreeMap<u32, (u64, u64)>);

impl HighestEnds {
    /// Whether each partition ends at its commit, never went beyond it, and has that commit in its mirror.
    pub fn is_at_rest(
        &mut self,
        known: &Commits,
        mirrors: &BTreeMap<u32, Mirror>,
        ends: &BTreeMap<u32, u64>,
    ) -> bool {
        let mut is_at_rest = ends.len() == known.offsets.len();
        for (&partition, &end) in ends {
            let log = known.log_of(partition);
            let highest = self.0.entry(partition).or_insert((log, end));
            // A builder may still have a tail that Kafka has lost.
            *highest = match *highest {
                (before, highest) if before == log => (log, highest.max(end)),
                _ => (log, end),
            };
            let generation = known.generations.get(&partition);
            let generation = generation.map_or(0, |generation| generation.number);
            let mirrored = mirrors.get(&partition).map_or((0, 0), |mirror| {
                let note = mirror.note.as_ref();
                (note.map_or(0, |note| note.generation), mirror.offset)
            });
            is_at_rest &= known.offsets.get(&partition) == Some(&end)
                && highest.1 == end
                && mirrored == (generation, end);
        }
        is_at_rest
    }
}

#[cfg(test)]
mod tests {
    use vivace_block::Generation;

    use super::*;
    use crate::mirror::MirrorNote;

    /// Partition 0 as given, in (generation, offset); partition 1 was never used.
    fn is_at_rest(
        ends: &mut HighestEnds,
        (number, offset): (u32, u64),
        mirror: Option<(u32, u64)>,
        end: u64,
    ) -> bool {
        let generation = Generation {
            number,
            overlap_end: 0,
        };
        let known = Commits {
            offsets: BTreeMap::from([(0, offset), (1, 0)]),
            generations: BTreeMap::from([(0, generation)]),
            ..Commits::default()
        };
        let mirror = mirror.map(|(generation, offset)| {
            let note = Some(MirrorNote {
                log: 0,
                generation,
                overlap_end: 0,
                checkpoint: None,
                writer: String::new(),
                renewed: 0,
            });
            (0, Mirror { offset, note })
        });
        let mirrors = mirror.into_iter().collect();
        ends.is_at_rest(&known, &mirrors, &BTreeMap::from([(0, end), (1, 0)]))
    }

    #[test]
    fn any_sign_of_change_has_the_bucket_listed() {
        for (mirror, end, expected) in [
            (Some((0, 10)), 10, true),
            (Some((0, 10)), 11, false),
            (Some((0, 10)), 9, false),
            (Some((0, 9)), 10, false),
            (Some((1, 10)), 10, false),
            (None, 10, false),
        ] {
            let found = is_at_rest(&mut HighestEnds::default(), (0, 10), mirror, end);
            assert_eq!(found, expected, "{mirror:?}, {end}");
        }
    }

    #[test]
    fn a_lost_tail_counts_until_the_next_generation() {
        let ends = &mut HighestEnds::default();
        assert!(!is_at_rest(ends, (0, 10), Some((0, 10)), 15));
        assert!(!is_at_rest(ends, (0, 10), Some((0, 10)), 10));
        assert!(is_at_rest(ends, (1, 10), Some((1, 10)), 10));
    }
}
