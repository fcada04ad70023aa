//! Copied rows are stored as rows of spans are.

use std::collections::HashSet;

use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader};
use uuid::Uuid;
use vivace_block::Format;
use vivace_block::dedicated::{ColumnOption, DedicatedColumn, Kind, Scope};
use vivace_block_reader::OpenBlock;
use vivace_block_writer::Options;
use vivace_model::{Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value};
use vivace_pause::block_on;
use vivace_testkit::span_row;

use crate::compactor::common::{Block, leaves, merged, written_block};
use crate::compactor::support::random::Random;
use crate::compactor::support::{Memory, load, written};

fn metadata((meta, data): &Block) -> ParquetMetaData {
    let end = data.len() - 8;
    let footer = end - meta.footer_size as usize..end;
    ParquetMetaDataReader::decode_metadata(&data[footer]).unwrap()
}

#[test]
fn with_the_same_encodings_in_as_many_bytes() {
    let batches = [load::batch(5, 60_000), Random(3).batch(300)];
    for format in [Format::VParquet4, Format::VParquet5] {
        let block = written_block(&batches, format, 100_000_000);
        let (copied, _) = merged(std::slice::from_ref(&block), &HashSet::new()).unwrap();
        let [from, to] = [&block, &copied].map(metadata);
        let [from, to] = [&from, &to].map(|all| all.row_group(0).columns());
        for (from, to) in from.iter().zip(to) {
            let encodings = |of: &parquet::file::metadata::ColumnChunkMetaData| {
                let mut all: Vec<_> = of.encodings().map(|one| one as i32).collect();
                all.sort_unstable();
                all
            };
            let path = from.column_path();
            assert_eq!(encodings(from), encodings(to), "{format} {path}");
            assert_eq!(from.num_values(), to.num_values(), "{format} {path}");
            assert_eq!(from.statistics(), to.statistics(), "{format} {path}");
        }
        let (before, after) = (block.1.len(), copied.1.len());
        assert!(
            after < before + before / 50,
            "{format}: {before} became {after}"
        );
    }
}

/// Values that have no dictionary end a page by their bytes.
#[test]
fn large_texts_end_pages() {
    const TEXT: usize = 100_000;
    let mut builder = SpanBatchBuilder::new();
    let resource = builder.resource(0, StringId(0), &[]).unwrap();
    let scope = builder.scope(StringId(0), StringId(0), 0, StringId(0));
    let scope = scope.unwrap();
    for number in 1..=60_u8 {
        let key = builder.intern("big");
        let value = builder.intern(&char::from(number + 40).to_string().repeat(TEXT));
        builder.attribute(Owner::Span, key, Value::string(value));
        let row = SpanRow {
            kind: 1,
            start_unix_nano: 1,
            end_unix_nano: 2,
            ..span_row(TraceId([number; 16]), SpanId([number; 8]), resource, scope)
        };
        builder.end_span(row).unwrap();
    }
    let mut options = Options::new(Format::VParquet5, "tenant", Uuid::nil());
    options.dedicated = vec![DedicatedColumn {
        scope: Scope::Span,
        name: "big".into(),
        kind: Kind::String,
        options: vec![ColumnOption::Blob],
    }];
    let (built, data) = written::write(&[builder.finish().unwrap()], &options);
    let ((meta, data), _) = merged(&[(built.meta, data)], &HashSet::new()).unwrap();
    let file = Memory::new(data);
    let block = block_on(OpenBlock::open(&meta, &file)).unwrap();
    let [group] = block.row_groups() else {
        panic!("one row group");
    };
    let (_, leaf) = block.named_attributes(Scope::Span).next().unwrap();
    let pages = group.pages(&group.chunks[leaf]);
    assert_eq!(pages.len(), 60_usize.div_ceil((1 << 20) / TEXT + 1));
}

/// Leaves of a large trace are ended one by one.
#[test]
fn large_traces_are_whole() {
    const SPANS: u64 = 140_000;
    let (small, large) = (load::batch(7, 600), load::traces(8, SPANS, SPANS));
    let some = |batch: &SpanBatch, rows: &mut dyn Iterator<Item = usize>| {
        let mut builder = SpanBatchBuilder::new();
        let rows = rows.map(|row| row..row + 1);
        builder.append_row_ranges(&batch.view(), rows).unwrap();
        builder.finish().unwrap()
    };
    let half = |from: usize| some(&large, &mut (from..SPANS as usize).step_by(2));
    // It is the last of its row group.
    let (last, _) = large.view().trace_run(0);
    let before = small.view();
    let before = before.trace_runs().filter(|(id, _)| *id < last);
    let before = some(&small, &mut before.flat_map(|(_, rows)| rows));
    let written = |batches: &[SpanBatch]| written_block(batches, Format::VParquet5, u64::MAX);
    let at_once = written(&[before.clone(), large.clone()]);
    let expected = leaves(&at_once);
    let shared = [written(&[before, half(0)]), written(&[half(1)])];
    for inputs in [&[at_once][..], &shared] {
        let (merged, duplicates) = merged(inputs, &HashSet::new()).unwrap();
        assert_eq!(duplicates, 0);
        assert!(leaves(&merged) == expected);
    }
}
