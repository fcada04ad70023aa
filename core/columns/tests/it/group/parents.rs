//! Columns of the tree are the same in every kind of chunk, however they are loaded.

use vivace_block::Format;
use vivace_columns::{BatchChunk, Bitmap, Chunk, Column, Joining, Level, Looked, NO_PARENT};
use vivace_pause::{block_on, never};
use vivace_traceql::Intrinsic;

use super::naive::at;
use super::shared::{Kept, open as open_with};
use super::support::{recorded, written};
use super::walk::open;

fn columns() -> Vec<Column> {
    let intrinsics = Intrinsic::ALL.into_iter().filter(|one| one.is_of_tree());
    let attributes = [
        (Level::Resource, "service.name"),
        (Level::Span, "url.path"),
        (Level::Span, "rows"),
        (Level::Span, "nowhere"),
    ];
    let attributes = attributes.map(|(level, key)| Column::ParentAttribute(level, key.into()));
    intrinsics
        .map(Column::Intrinsic)
        .chain(attributes)
        .collect()
}

/// The values of the spans of some traces, in an order that does not depend on the chunk.
fn values(chunk: &dyn Chunk, traces: &[u32]) -> Vec<Vec<String>> {
    let columns = columns();
    let of_span = |span: u32| {
        let all = columns.iter().map(|column| chunk.cells(column).unwrap());
        let values: Vec<_> = all.map(|cells| at(cells, span)).collect();
        format!("{values:?}")
    };
    let of_trace = |trace: &u32| {
        let mut spans: Vec<String> = chunk.shape().spans_of(*trace).map(of_span).collect();
        spans.sort();
        spans
    };
    traces.iter().map(of_trace).collect()
}

#[test]
fn a_large_chunk_has_the_values_of_live_data() {
    let batch = vivace_allocations::batch(7_000, 10);
    let block = written(Format::VParquet5, std::slice::from_ref(&batch), u64::MAX);
    let (columns, traces) = (columns(), [0, 1, 3_500, 6_999]);
    let mut live = BatchChunk::new(&batch, never);
    block_on(live.load(&columns, None)).unwrap();
    let expected = values(&live, &traces);
    assert!(expected[2].concat().contains("url.path"), "{expected:?}");

    let kept = Kept::default();
    let some = |traces: &[u32]| Bitmap::from_fn(7_000, |trace| traces.contains(&trace));
    // The second time from the cache.
    for _ in 0..2 {
        let mut chunk = open_with(&block, 0..7_000, &kept);
        block_on(chunk.load_picked(&columns, &some(&traces[..1]))).unwrap();
        block_on(chunk.load_picked(&columns, &some(&traces))).unwrap();
        assert_eq!(values(&chunk, &traces), expected);
        block_on(chunk.load(&columns, None)).unwrap();
        assert_eq!(values(&chunk, &traces), expected);

        let mut chunk = open_with(&block, 0..7_000, &kept);
        let spans = chunk.shape().spans_of_all(&some(&traces));
        let with_names = [&columns[..], &[Column::Intrinsic(Intrinsic::Name)]].concat();
        let fewer = chunk.shape().spans_of_all(&some(&traces[..1]));
        block_on(chunk.load_selected(&with_names, None, &fewer)).unwrap();
        block_on(chunk.load_selected(&with_names, None, &spans)).unwrap();
        assert_eq!(values(&chunk, &traces), expected);
        block_on(chunk.load(&columns, None)).unwrap();
        assert_eq!(values(&chunk, &[2, 4_000]), values(&live, &[2, 4_000]));
    }

    // One part of a metrics query may read names of a few traces, and the next those of the parents in all.
    let mut chunk = open(&block, 0, 0..7_000);
    let names = [Column::Intrinsic(Intrinsic::Name)];
    block_on(chunk.load(&names, Some(&some(&[1])))).unwrap();
    block_on(chunk.load(&columns, None)).unwrap();
    assert_eq!(values(&chunk, &traces), expected);
}

#[test]
fn blocks_of_tempo_have_the_parents_of_their_nested_sets() {
    for block in recorded() {
        let mut chunk = open(&block, 0, 0..block.open.row_groups()[0].rows);
        let numbers = [
            Column::ParentRow,
            Column::Intrinsic(Intrinsic::NestedSetLeft),
            Column::Intrinsic(Intrinsic::NestedSetParent),
        ];
        block_on(chunk.load(&[&numbers[..], &columns()].concat(), None)).unwrap();
        block_on(chunk.load_trace_ids()).unwrap();
        let [rows, lefts, parents] = numbers.each_ref().map(|one| chunk.cells(one).unwrap());
        let mut children = 0;
        for span in 0..chunk.shape().spans() {
            match parents.bits_of(span).cast_signed() {
                -1 => assert_eq!(rows.bits_of(span), u64::from(NO_PARENT)),
                0 => {}
                left => {
                    assert_eq!(lefts.bits_of(rows.bits_of(span) as u32), left as u64);
                    children += 1;
                }
            }
        }
        assert!(children > 100, "{children}");

        let ids = chunk.trace_ids().unwrap().to_vec();
        let looked = Looked {
            columns: columns(),
            tables: Vec::new(),
        };
        let joining = Joining::new(&ids, &looked);
        let mut stored = open(&block, 0, 0..ids.len() as u32);
        block_on(joining.add(0, &mut stored, None, false, never)).unwrap();
        let mut joined = block_on(joining.finish(never));
        block_on(joined.load(&looked.columns, None)).unwrap();
        let all: Vec<u32> = (0..ids.len() as u32).collect();
        assert_eq!(values(&joined, &all), values(&chunk, &all));
    }
}
