//! Blocks merged in any order are the block that would have been written at once.

use std::collections::HashSet;

use proptest::prelude::*;
use vivace_block::Format;
use vivace_model::{SpanBatch, SpanBatchBuilder};

use crate::compactor::common::{Block, leaves, merged, traces, written_block};
use crate::compactor::support::random::Random;

/// Each span of the batch into one of the parts, some into two. Parts without any are left out.
fn split(batch: &SpanBatch, parts: usize, random: &mut Random) -> Vec<SpanBatch> {
    let view = batch.view();
    let mut rows = vec![Vec::new(); parts];
    for row in 0..view.span_count() {
        for _ in 0..1 + u64::from(random.one_in(10)) {
            rows[random.below(parts as u64) as usize].push(row..row + 1);
        }
    }
    let batches = rows.into_iter().filter_map(|rows| {
        let mut builder = SpanBatchBuilder::new();
        builder.append_row_ranges(&view, rows).unwrap();
        builder.finish()
    });
    batches.collect()
}

fn check(seed: u64, traces_in: u64, parts: usize, row_group_bytes: u64, mixed: bool) {
    let mut random = Random(seed);
    let batch = random.batch(traces_in);
    let format = |random: &mut Random| match mixed && random.one_in(2) {
        true => Format::VParquet4,
        false => Format::VParquet5,
    };
    let parts = split(&batch, parts, &mut random);
    let mut blocks: Vec<Block> = parts
        .into_iter()
        .map(|part| written_block(&[part], format(&mut random), row_group_bytes))
        .collect();
    while blocks.len() > 1 || blocks[0].0.compaction_level == 0 {
        let count = 2 + random.below(3) as usize;
        let inputs: Vec<Block> = (0..count.min(blocks.len()))
            .map(|_| blocks.swap_remove(random.below(blocks.len() as u64) as usize))
            .collect();
        let level = inputs
            .iter()
            .map(|(meta, _)| meta.compaction_level)
            .max()
            .unwrap();
        let (output, _) = merged(&inputs, &HashSet::new()).unwrap();
        assert_eq!(output.0.compaction_level, level + 1);
        blocks.push(output);
    }
    let at_once = written_block(&[batch], Format::VParquet5, 100_000_000);
    assert_eq!(traces(&blocks[0]), traces(&at_once));
    if !mixed {
        assert_eq!(leaves(&blocks[0]), leaves(&at_once));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn merged_in_any_order(
        seed: u64,
        traces in 1..60_u64,
        parts in 1..8_usize,
        row_group_bytes in prop_oneof![Just(100_000_000_u64), 200..20_000_u64],
        mixed: bool,
    ) {
        check(seed, traces, parts, row_group_bytes, mixed);
    }
}
