//! The tokens of partitions, which say how much of the hashes each takes. They follow from the partition's number alone.
//!
//! Each partition takes its part from those before it, where they have most, so that all have the same in the end.

use std::collections::BTreeSet;

use crate::limits::PARTITIONS;

/// Tokens of a partition.
pub const TOKENS: u64 = 512;
/// How many hashes there are.
const HASHES: u64 = 1 << 32;
/// Tokens are multiples of this.
const STEP: u64 = 8;

/// A token with its range: the hashes from the token before it on. Sorted by the length of the range.
type Tokens = BTreeSet<(u64, u32)>;

/// The tokens of a partition, sorted. Takes time in proportion to its number. None from [`PARTITIONS`] on.
pub fn of(partition: u32) -> Option<Vec<u32>> {
    up_to(partition)?.pop()
}

/// The tokens of all partitions up to this one, in the same time.
pub fn up_to(last: u32) -> Option<Vec<Vec<u32>>> {
    let sorted = |ranges: Tokens| {
        let mut tokens: Vec<u32> = ranges.into_iter().map(|(_, token)| token).collect();
        tokens.sort_unstable();
        tokens
    };
    Some(ranges(last)?.into_iter().map(sorted).collect())
}

/// The partitions up to this one.
fn ranges(last: u32) -> Option<Vec<Tokens>> {
    if last >= PARTITIONS {
        return None;
    }
    let step = HASHES / TOKENS;
    let first = (0..TOKENS).map(|number| (step, (number * step) as u32));
    let mut partitions = vec![first.collect::<Tokens>()];
    // How much each has, with its number.
    let mut owned = BTreeSet::from([(HASHES, 0)]);
    for partition in 1..=last {
        let (tokens, gained) = take_part(&mut partitions, &mut owned)?;
        partitions.push(tokens);
        owned.insert((gained, partition));
    }
    Some(partitions)
}

/// The tokens of a further partition, and how much it has by them.
fn take_part(partitions: &mut [Tokens], owned: &mut BTreeSet<(u64, u32)>) -> Option<(Tokens, u64)> {
    let target = HASHES / (partitions.len() as u64 + 1);
    let mut tokens = Tokens::new();
    let mut gained = 0;
    // Partitions whose ranges are all too short.
    let mut spent = Vec::new();
    for remaining in (1..=TOKENS).rev() {
        let share = (target - gained) / remaining / STEP * STEP;
        let (total, from, range, token) = loop {
            let (total, from) = owned.pop_last()?;
            let (range, token) = *partitions[from as usize].last()?;
            if range > share {
                break (total, from, range, token);
            }
            spent.push((total, from));
        };
        let ranges = &mut partitions[from as usize];
        ranges.remove(&(range, token));
        ranges.insert((range - share, token));
        owned.insert((total - share, from));
        let before = token.wrapping_sub(range as u32);
        tokens.insert((share, before.wrapping_add(share as u32)));
        gained += share;
    }
    owned.extend(spent);
    Some((tokens, gained))
}

/// Where in sorted tokens the one stands that has a hash: the first that is greater; behind the last one it is the first of all.
pub fn place(tokens: &[(u32, u32)], hash: u32) -> usize {
    tokens.partition_point(|(token, _)| *token <= hash)
}

/// The partition that takes a hash ([`vivace_model::hash::fnv1_32`]), of sorted tokens with their partitions.
/// None if there are no tokens.
pub fn partition_of(tokens: &[(u32, u32)], hash: u32) -> Option<u32> {
    let found = tokens.get(place(tokens, hash)).or(tokens.first());
    found.map(|(_, partition)| *partition)
}

/// The tokens of several partitions.
#[cfg(test)]
pub fn sorted(partitions: std::ops::Range<u32>) -> Vec<(u32, u32)> {
    let each = partitions.flat_map(|partition| {
        let tokens = of(partition).unwrap();
        tokens.into_iter().map(move |token| (token, partition))
    });
    let mut tokens: Vec<_> = each.collect();
    tokens.sort_unstable();
    tokens
}

#[cfg(test)]
mod tests {
    use vivace_model::TraceId;
    use vivace_model::hash::fnv1_32;

    use super::*;

    #[test]
    fn vectors() {
        let vectors = [
            (0, 8_388_608, "25d413a490f0445e"),
            (4_194_304, 12_582_912, "6607f91b5aa34bab"),
            (2_146_085_552, 2_150_279_856, "724a729310b8c075"),
            (710_934_528, 715_128_832, "e130c41aa311ada8"),
            (1_677_720, 5_872_024, "f370f7be4e181c3a"),
            (3_075_824, 7_270_128, "3ecb8b3b662a4f75"),
            (930_236_712, 934_431_016, "650d77b0a8efe158"),
            (711_983_104, 716_177_408, "3e4bf6dfeb43f034"),
        ];
        for (partition, (first, second, digest)) in (0..).zip(vectors) {
            let tokens = of(partition).unwrap();
            assert_eq!(tokens[..2], [first, second], "partition {partition}");
            let bytes: Vec<u8> = tokens
                .iter()
                .flat_map(|token| token.to_be_bytes())
                .collect();
            let sha = ring::digest::digest(&ring::digest::SHA256, &bytes);
            let sha: String = sha.as_ref()[..8]
                .iter()
                .map(|byte| format!("{byte:02x}"))
                .collect();
            assert_eq!(sha, digest, "partition {partition}");
        }
    }

    #[test]
    fn all_partitions_have_nearly_the_same() {
        let partitions = ranges(99).unwrap();
        let mut all = BTreeSet::<u32>::new();
        for tokens in &partitions {
            let owned: u64 = tokens.iter().map(|(range, _)| range).sum();
            assert!(owned.abs_diff(HASHES / 100) < HASHES / 100 / 50, "{owned}");
            all.extend(tokens.iter().map(|(_, token)| token));
        }
        assert_eq!(all.len() as u64, 100 * TOKENS, "no token is there twice");
    }

    #[test]
    fn later_partitions_change_no_tokens() {
        let each: Option<Vec<_>> = (0..=5).map(of).collect();
        assert_eq!(up_to(5), each);
    }

    #[test]
    fn numbers_have_an_end() {
        assert_eq!(of(PARTITIONS), None);
        assert_eq!(of(u32::MAX), None);
    }

    #[test]
    fn vectors_of_the_whole_ring() {
        let tokens = sorted(0..8);
        let id = TraceId(std::array::from_fn(|byte| byte as u8));
        for (tenant, partition) in [("single-tenant", 1), ("tenant-a", 7), ("tenant-b", 4)] {
            assert_eq!(partition_of(&tokens, fnv1_32(tenant, id)), Some(partition));
        }
    }

    #[test]
    fn a_hash_goes_to_the_next_token() {
        let tokens = [(10, 1), (20, 2)];
        let of = |hash| partition_of(&tokens, hash).unwrap();
        assert_eq!([0, 9, 10, 19, 20, u32::MAX].map(of), [1, 1, 2, 2, 1, 1]);
        assert_eq!(partition_of(&[], 1), None);
    }
}
