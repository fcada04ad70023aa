//! Blocks that Tempo wrote.

use std::collections::{BTreeMap, HashSet};

use vivace_block::BlockMeta;
use vivace_block_reader::OpenBlock;
use vivace_model::SpanBatch;
use vivace_pause::{block_on, never};
use vivace_test_data::conformance;

use crate::compactor::common::{Block, merged};
use crate::compactor::support::canonical::{answer, answer_of, spans};
use crate::compactor::support::{Memory, conformance as recorded};

/// The live blocks of the bucket on which Tempo's workers ran.
fn cut() -> Vec<Block> {
    let tenant = conformance().join("blocks/cut/single-tenant");
    let mut folders: Vec<_> = std::fs::read_dir(tenant)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    folders.sort();
    let block = |folder: &std::path::PathBuf| {
        let meta = std::fs::read(folder.join("meta.json")).ok()?;
        let data = std::fs::read(folder.join("data.parquet")).unwrap();
        Some((BlockMeta::from_json(&meta).unwrap(), data.into()))
    };
    folders.iter().filter_map(block).collect()
}

fn batches((meta, data): &Block) -> Vec<SpanBatch> {
    let file = Memory::new(data.clone());
    let block = block_on(OpenBlock::open(meta, &file)).unwrap();
    let mut all = block.traces(&file);
    std::iter::from_fn(|| block_on(all.next(never)).unwrap()).collect()
}

/// Every trace of the merged block is what the inputs have of it together.
fn check(blocks: &[Block]) {
    let mut expected: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for batch in blocks.iter().flat_map(batches) {
        let (id, rows) = batch.view().trace_run(0);
        expected.entry(id).or_default().push((batch.clone(), rows));
    }
    let (output, _) = merged(blocks, &HashSet::new()).unwrap();
    // Others are written anew: attributes may have moved into columns of their own, or out of them.
    let is_alike = |(meta, _): &Block| {
        (&meta.format, &meta.dedicated_columns) == (&output.0.format, &output.0.dedicated_columns)
    };
    let found = batches(&output);
    assert_eq!(found.len(), expected.len());
    let are_copied = blocks.iter().all(is_alike);
    for (found, (id, fragments)) in found.iter().zip(&expected) {
        assert_eq!(found.view().trace_run(0).0, *id);
        match &fragments[..] {
            [(batch, _)] if are_copied => assert_eq!(found.as_bytes(), batch.as_bytes(), "{id}"),
            _ => assert_eq!(spans(&answer_of(found)), spans(&answer(fragments)), "{id}"),
        }
    }
}

#[test]
fn those_of_a_bucket() {
    let blocks = cut();
    assert_eq!(blocks.len(), 8);
    check(&blocks);
    blocks
        .iter()
        .for_each(|block| check(std::slice::from_ref(block)));
}

#[test]
fn of_both_formats() {
    let [four, five] = ["vParquet4", "vParquet5"].map(recorded::block);
    check(std::slice::from_ref(&four));
    check(std::slice::from_ref(&five));
    // Every trace is in both.
    check(&[four, five]);
}
