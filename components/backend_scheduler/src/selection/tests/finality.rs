//! Final blocks.

use vivace_block::Replaces;

use super::*;
use crate::limits::{FINAL_BLOCKS_AN_HOUR, FINAL_BYTES};

fn merged(id: u128, end: i64, size: u64) -> BlockMeta {
    with(id, end, |meta| {
        (meta.size, meta.compaction_level) = (size, 1);
        meta.total_records = size.div_ceil(20 << 20) as u32;
        meta.replaces = Some(Arc::new(Replaces::default()));
    })
}

/// The jobs, and the blocks to compare.
fn outcome(blocks: &[BlockMeta], rules: &CompactionRules) -> (Vec<Vec<u128>>, Vec<u128>) {
    let shared: Vec<_> = blocks.iter().cloned().map(Arc::new).collect();
    let uncompared = select(&shared, &HashMap::new(), rules).uncompared;
    let uncompared = uncompared.iter().map(|meta| meta.block_id.as_u128());
    (jobs(blocks.to_vec(), rules), uncompared.collect())
}

#[test]
fn a_large_merged_block_is_final_at_a_high_rate_and_is_compared_instead() {
    let three = |apart: i64, change: fn(&mut BlockMeta)| {
        let mut blocks = [0, 1, 2].map(|n| merged(n, 60 + n as i64 * apart, FINAL_BYTES));
        blocks.iter_mut().for_each(change);
        blocks
    };
    let (kept, joined) = ((vec![], vec![0, 1, 2]), (vec![vec![0, 1, 2]], vec![]));
    let fast = three(60, |_| {});
    assert_eq!(outcome(&fast, &wide(7200)), kept);
    assert_eq!(outcome(&fast, &wide(7200).narrow()), kept);
    // More may come.
    assert_eq!(outcome(&fast, &wide(600)), (vec![], vec![]));
    assert_eq!(outcome(&fast, &rules(7200)), joined);
    for others in [
        three(600, |_| {}),
        three(60, |meta| meta.size -= 1),
        three(60, |meta| meta.replaces = None),
        three(60, |meta| meta.replication_factor = 0),
    ] {
        assert_eq!(outcome(&others, &wide(7200)), joined);
    }
    // No merge could remove their duplicates.
    let full = three(60, |meta| meta.total_objects = 3_000_001);
    assert_eq!(outcome(&full, &wide(7200)), (vec![], vec![]));

    let mut rules = wide(7200);
    rules.comparisons.compared = Arc::new([Uuid::from_u128(1)].into());
    let mut blocks = fast.to_vec();
    blocks.extend([block(3, 200), block(4, 200)]);
    assert_eq!(outcome(&blocks, &rules), (vec![vec![3, 4]], vec![]));
    assert_eq!(outcome(&blocks[..4], &rules), (vec![], vec![0, 2, 3]));
}

#[test]
fn blocks_with_duplicates_are_merged_whatever_their_sizes_and_windows() {
    let mut blocks: Vec<_> = (0..6).map(|n| merged(n, 3590, FINAL_BYTES)).collect();
    blocks.extend([block(6, 3590), merged(7, 3610, FINAL_BYTES)]);
    let mut rules = wide(9000);
    let pairs = [[0, 1], [2, 1], [3, 6], [4, 7], [5, 99]];
    rules.comparisons.pairs = pairs.map(|pair| pair.map(Uuid::from_u128)).into();
    let expected = vec![vec![3, 6], vec![0, 1, 2], vec![4, 7]];
    assert_eq!(outcome(&blocks, &rules), (expected, vec![]));

    let joins = |one: BlockMeta, other: BlockMeta| {
        let (one, other) = (Arc::new(one), Arc::new(other));
        assert_eq!(
            may_join(&one, &other, &rules),
            may_join(&other, &one, &rules)
        );
        may_join(&one, &other, &rules)
    };
    let from = |start: i64, end: i64| with(0, end, |meta| meta.start_time = at(start));
    assert!(joins(from(0, 10), from(10, 20)) && !joins(from(0, 10), from(11, 20)));
    assert!(joins(from(0, 3590), from(-9000, 3610)));
    assert!(!joins(from(-11, 3590), from(0, 3610)) && !joins(from(0, 10), from(0, 7200)));
}

/// Of an hour in which each partition makes a block of 14 MB so many seconds apart: merges for each span, the blocks that are left, and
/// the most first blocks that waited. Jobs are done at once.
fn hour(partitions: u32, apart: i64) -> (f64, usize, usize) {
    let mut blocks: Vec<Arc<BlockMeta>> = Vec::new();
    let (mut id, mut ingested, mut written, mut waiting) = (0, 0, 0, 0);
    let template = with(0, 0, |meta| {
        (meta.size, meta.total_objects, meta.total_records) = (14_000_000, 8_500, 2);
    });
    for now in (30..=5400_i64).step_by(30) {
        for end in (now - 30..now).filter(|end| end % apart == 0 && *end < 3600) {
            for partition in 0..partitions {
                (id, ingested) = (id + 1, ingested + template.size);
                blocks.push(Arc::new(BlockMeta {
                    block_id: Uuid::from_u128(id),
                    start_time: at(end - apart - 10),
                    end_time: at(end),
                    origin: Some(Origin {
                        log: 1,
                        partition,
                        first_offset: end as u64,
                    }),
                    ..template.clone()
                }));
            }
        }
        for job in select(&blocks, &HashMap::new(), &wide(now)).jobs {
            let is_input = |meta: &mut Arc<BlockMeta>| job.inputs.contains(&meta.block_id);
            let gone: Vec<_> = blocks.extract_if(.., is_input).collect();
            id += 1;
            let mut output = merged(id, 0, gone.iter().map(|meta| meta.size).sum());
            output.total_objects = gone.iter().map(|meta| meta.total_objects).sum();
            output.start_time = gone.iter().map(|meta| meta.start_time).min().unwrap();
            output.end_time = gone.iter().map(|meta| meta.end_time).max().unwrap();
            output.compaction_level += gone.iter().map(|meta| meta.compaction_level).max().unwrap();
            written += output.size;
            blocks.push(Arc::new(output));
        }
        let first = blocks.iter().filter(|meta| meta.compaction_level == 0);
        waiting = first.count().max(waiting);
    }
    (written as f64 / ingested as f64, blocks.len(), waiting)
}

#[test]
fn a_span_is_merged_once_at_high_rates_unless_the_blocks_get_too_many() {
    let most = FINAL_BLOCKS_AN_HOUR as usize;
    // 1,400 spans/s; 28,000 for each partition.
    for (partitions, apart, merges, blocks) in [
        (1, 120, 1.8..2.01, 1..2),
        (1, 6, 1.0..1.01, 19..20),
        (12, 6, 1.0..1.01, 220..most),
        (32, 6, 1.5..1.9, 200..most + 1),
    ] {
        let seen = hour(partitions, apart);
        println!("{partitions} partitions, a block every {apart} s: {seen:?}");
        assert!(
            merges.contains(&seen.0) && blocks.contains(&seen.1),
            "{seen:?}"
        );
        assert!(seen.2 < WIDE_BLOCKS * partitions as usize);
    }
}
