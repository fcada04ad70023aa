//! Blocks in memory, merged, and what is compared of them.

use std::collections::HashSet;

use bytes::{Bytes, BytesMut};
use uuid::Uuid;
use vivace_block::{BlockMeta, Format};
use vivace_block_reader::{OpenBlock, Values};
use vivace_block_writer::compactor::{Error, Input, Merged, merge, output_options};
use vivace_block_writer::{Bounds, Options};
use vivace_model::{SpanBatch, TraceId};
use vivace_pause::{block_on, never};

use crate::compactor::support::canonical::{answer_of, spans};
use crate::compactor::support::{Memory, rewrite, written};

pub type Block = (BlockMeta, Bytes);

pub fn written_block(batches: &[SpanBatch], format: Format, row_group_bytes: u64) -> Block {
    let mut options = Options::new(format, "tenant", Uuid::nil());
    options.row_group_bytes = row_group_bytes;
    let (built, data) = written::write(batches, &options);
    (built.meta, data)
}

/// The merged block and how many spans were there several times. None: nothing is left.
pub fn merged(blocks: &[Block], without: &HashSet<TraceId>) -> Option<(Block, u64)> {
    try_merge(blocks, without).unwrap()
}

pub fn try_merge(
    blocks: &[Block],
    without: &HashSet<TraceId>,
) -> Result<Option<(Block, u64)>, Error> {
    merge_within(blocks, without, Bounds::default())
}

pub fn merge_within(
    blocks: &[Block],
    without: &HashSet<TraceId>,
    bounds: Bounds,
) -> Result<Option<(Block, u64)>, Error> {
    merge_with(blocks, without, &|options| options.bounds = bounds)
}

pub fn merge_with(
    blocks: &[Block],
    without: &HashSet<TraceId>,
    change: &dyn Fn(&mut Options),
) -> Result<Option<(Block, u64)>, Error> {
    let files: Vec<_> = blocks
        .iter()
        .map(|(_, data)| Memory::new(data.clone()))
        .collect();
    let open = blocks.iter().zip(&files);
    let open = open.map(|((meta, _), file)| block_on(OpenBlock::open(meta, file)));
    let open = open.collect::<Result<Vec<_>, _>>()?;
    let inputs = blocks.iter().zip(&open).zip(&files);
    let inputs: Vec<_> = inputs
        .map(|(((meta, _), block), ranges)| Input {
            meta,
            block,
            ranges,
        })
        .collect();
    let metas: Vec<&BlockMeta> = blocks.iter().map(|(meta, _)| meta).collect();
    let (format, dedicated) = output_options(&metas, &vivace_block::dedicated::default_columns());
    let mut options = Options::new(format, "tenant", Uuid::nil());
    options.dedicated = dedicated;
    change(&mut options);
    let mut sink = BytesMut::new();
    let mut without = Vec::from_iter(without.iter().copied());
    without.sort_unstable();
    let merged = block_on(merge(&inputs, &options, &without, &mut sink, never))?;
    let Merged { built, duplicates } = merged;
    Ok(built.map(|built| {
        assert_eq!(built.meta.size, sink.len() as u64);
        ((built.meta, sink.freeze()), duplicates)
    }))
}

pub fn traces((meta, data): &Block) -> Vec<(TraceId, Vec<String>)> {
    let file = Memory::new(data.clone());
    let block = block_on(OpenBlock::open(meta, &file)).unwrap();
    let mut all = block.traces(&file);
    let mut found = Vec::new();
    while let Some(batch) = block_on(all.next(never)).unwrap() {
        found.push((batch.view().trace_run(0).0, spans(&answer_of(&batch))));
    }
    assert_eq!(found.len() as u64, meta.total_objects);
    assert!(
        found.is_sorted_by(|a, b| a.0 < b.0),
        "each trace once, in order"
    );
    found
}

/// Every leaf with its levels and values: numbers of the tree, counts, names of roots and statistics among them.
pub fn leaves((meta, data): &Block) -> Vec<(String, [Vec<u8>; 2], Values)> {
    let file = Memory::new(data.clone());
    let block = block_on(OpenBlock::open(meta, &file)).unwrap();
    let columns = block.leaves().iter().zip(rewrite::columns(&block, &file));
    let columns = columns.map(|(leaf, column)| {
        let levels = [column.levels.rep_levels, column.levels.def_levels];
        // By their bits, so that NaN equals itself.
        let values = match column.values {
            Values::F64(all) => Values::I64(all.iter().map(|one| one.to_bits() as i64).collect()),
            other => other,
        };
        (leaf.path.clone(), levels, values)
    });
    columns.collect()
}
