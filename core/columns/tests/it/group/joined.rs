//! Traces that are joined out of several chunks say what they say in one.

use proptest::prelude::*;
use vivace_block::Format;
use vivace_columns::{BatchChunk, Chunk, Column, Joining, Level, Looked, in_both, plan_rows};
use vivace_model::{SpanBatch, SpanBatchBuilder, TraceId};
use vivace_pause::{block_on, never};
use vivace_traceql::Intrinsic;

use super::naive::{self, Keys, Texts, at};
use super::support::random::Random;
use super::support::{Block, recorded, written};
use super::walk::{load_all, open};

/// What follows from other columns; the last six are as the writer took them: what is a root, the order of siblings.
const FOLLOWING: [Column; 9] = [
    Column::TraceStart,
    Column::TraceEnd,
    Column::Intrinsic(Intrinsic::TraceDuration),
    Column::Intrinsic(Intrinsic::ChildCount),
    Column::Intrinsic(Intrinsic::TraceRootName),
    Column::Intrinsic(Intrinsic::TraceRootService),
    Column::Intrinsic(Intrinsic::NestedSetLeft),
    Column::Intrinsic(Intrinsic::NestedSetRight),
    Column::Intrinsic(Intrinsic::NestedSetParent),
];
const OF_ANY_WRITER: usize = 3;

/// Joins every so many traces of `whole` out of the places, and compares what is said of them.
fn check(
    whole: &Block,
    (blocks, live): (&[Block], &[SpanBatch]),
    keys: &Keys,
    (spans, every): (u32, usize),
    following: &[Column],
) {
    let columns = [&naive::columns(keys), following].concat();
    let mut expected = open(whole, 0, 0..whole.open.row_groups()[0].rows);
    load_all(&mut expected, &columns, None);
    let traces: Vec<u32> = (0..expected.shape().traces()).step_by(every).collect();
    let mut ids: Vec<TraceId> = traces
        .iter()
        .map(|trace| expected.trace_ids().unwrap()[*trace as usize])
        .collect();
    // Nobody has this one.
    ids.push(TraceId([0x77; 16]));
    ids.sort();
    let looked = Looked {
        columns: columns.clone(),
        tables: vec![Level::Span],
    };
    let (joining, pause) = (Joining::new(&ids, &looked), never);
    for (place, block) in (1..).zip(blocks) {
        for group in 0..block.open.row_groups().len() {
            for rows in plan_rows(&block.open, group, spans) {
                block_on(joining.add(place, &mut open(block, group, rows), None, false, pause))
                    .unwrap();
            }
        }
    }
    for batch in live {
        block_on(joining.add(0, &mut BatchChunk::new(batch, pause), None, false, pause)).unwrap();
    }
    let mut joined = block_on(joining.finish(pause));
    load_all(&mut joined, &columns, None);
    let all: Vec<u32> = (0..joined.shape().traces()).collect();
    naive::assert_same(
        &whole.name,
        &naive::of_chunk(&expected, keys, &traces),
        &naive::of_chunk(&joined, keys, &all),
    );
    naive::assert_same(
        &whole.name,
        &said(&expected, &traces, following),
        &said(&joined, &all, following),
    );
    if following.len() > OF_ANY_WRITER {
        for (&trace, &same) in traces.iter().zip(&all) {
            assert_eq!(
                block_on(expected.service_stats(trace)).unwrap(),
                block_on(joined.service_stats(same)).unwrap()
            );
        }
        if every == 1 {
            assert_eq!(
                block_on(expected.keys(Level::Span)).unwrap(),
                block_on(joined.keys(Level::Span)).unwrap()
            );
        }
    }
}

/// Every third span, and every seventh, which so is in each part.
fn part(batch: &SpanBatch, number: usize) -> SpanBatch {
    let (view, mut builder) = (batch.view(), SpanBatchBuilder::new());
    let rows = (0..view.span_count()).filter(|row| row % 3 == number || row % 7 == 0);
    builder
        .append_row_ranges(&view, rows.map(|row| row..row + 1))
        .unwrap();
    builder.finish().unwrap()
}

/// By trace: what is said of it, and by span of its spans, sorted.
fn said(chunk: &dyn Chunk, traces: &[u32], columns: &[Column]) -> Texts {
    let mut texts = Texts::new();
    for &trace in traces {
        let mut of_trace = Vec::new();
        for span in chunk.shape().spans_of(trace) {
            let id = chunk.cells(&Column::Intrinsic(Intrinsic::SpanId)).unwrap();
            let mut text = format!("{:?}", at(id, span));
            for column in columns {
                let owner = if column.level() == Level::Trace {
                    trace
                } else {
                    span
                };
                text += &format!(" {:?}", at(chunk.cells(column).unwrap(), owner));
            }
            of_trace.push(text);
        }
        of_trace.sort();
        texts.insert(chunk.trace_ids().unwrap()[trace as usize], of_trace);
    }
    texts
}

fn keys_of(block: &Block) -> Keys {
    let mut keys = naive::keys(&block.traces());
    keys.insert((Level::Resource, "service.name".to_owned()));
    keys.insert((Level::Span, "no such key".to_owned()));
    keys
}

#[test]
fn recorded_blocks() {
    for block in recorded() {
        let keys = keys_of(&block);
        for cut in [(u32::MAX, 7), (1000, 1)] {
            check(
                &block,
                (std::slice::from_ref(&block), &[]),
                &keys,
                cut,
                &FOLLOWING[..OF_ANY_WRITER],
            );
        }
    }
}

#[test]
fn lists_have_in_common_what_a_search_finds() {
    let list = |(step, count): (u128, u128)| -> Vec<TraceId> {
        (0..count)
            .map(|n| TraceId((n * step).to_be_bytes()))
            .collect()
    };
    let lists = [(3, 50), (5, 40), (1, 7), (100, 9), (1, 700), (1, 0)].map(list);
    for (one, other) in lists
        .iter()
        .flat_map(|one| lists.iter().map(move |other| (one, other)))
    {
        let expected = (0..)
            .zip(one)
            .filter_map(|(at, id)| Some((at, other.binary_search(id).ok()? as u32)));
        assert!(in_both(one, other).eq(expected));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn any_traces_with_any_keys(
        seed in any::<u64>(),
        version4 in any::<bool>(),
        spans in prop::sample::select(vec![61, 500, u32::MAX]),
        every in 1..5_usize,
        dropped in 0..4_usize,
    ) {
        let format = if version4 { Format::VParquet4 } else { Format::VParquet5 };
        let batch = Random(seed).batch(60);
        let blocks = [0, 1].map(|number| written(format, &[part(&batch, number)], 10_000));
        // By way of a block, whose dedicated columns do not tell an array of one element from the element.
        let live = written(format, &[part(&batch, 2)], 10_000).traces();
        let block = written(format, &[batch], 100_000_000);
        let keys = keys_of(&block).into_iter().enumerate();
        let keys = keys.filter(|(number, _)| dropped == 0 || number % 4 != dropped);
        let keys: Keys = keys.map(|(_, key)| key).collect();
        check(&block, (&blocks, &live), &keys, (spans, every), &FOLLOWING);
    }
}
