//! Long texts and large traces, in first blocks and in merges.

use std::collections::HashSet;

use bytes::BytesMut;
use vivace_block::limits::TOO_LARGE;
use vivace_block::{DecodedSizes, Format};
use vivace_block_reader::OpenBlock;
use vivace_block_writer::{Bounds, EncodeError, Options, WriteError, split, write_block};
use vivace_model::SpanBatch;
use vivace_pause::{block_on, never};

use crate::common::{batch, options, write};
use crate::compactor::common::{Block, merge_within, merged, traces, written_block};
use crate::compactor::support::canonical::{answer, spans};
use crate::compactor::support::load;
use crate::compactor::support::random::Random;
use crate::pages::plain_span;
use crate::support::{Any, Span};

const SMALL: Bounds = Bounds {
    dictionary_bytes: 64_000,
    row_bytes: 200_000,
    page_bytes: 300_000,
};

fn text(random: &mut Random, bytes: usize) -> String {
    let words = (0..bytes / 16).map(|_| format!("{:016x}", random.next()));
    words.collect()
}

/// As a text, which has a dictionary, or in a map, which has none.
fn prompt(trace: u64, number: u64, text: String, is_nested: bool) -> Span {
    let value = match is_nested {
        true => Any::KvList(vec![("content".into(), Any::String(text))]),
        false => Any::String(text),
    };
    Span {
        trace_id: plain_span(trace).trace_id,
        attributes: vec![("prompt".into(), value)],
        ..plain_span(number)
    }
}

/// Spans of 4,000 bytes each.
fn wide(seed: u64, traces: &[u64], is_nested: bool) -> Vec<Span> {
    let mut random = Random(seed);
    let numbered = traces.iter().zip(seed * 1000..);
    let spans =
        numbered.map(|(trace, number)| prompt(*trace, number, text(&mut random, 4000), is_nested));
    spans.collect()
}

fn block(spans: &[Span], bounds: Bounds, zstd_level: i32) -> Block {
    let options = Options {
        bounds,
        zstd_level,
        ..options(Format::VParquet5)
    };
    let (built, data) = write(&[batch(spans)], &options);
    (built.meta, data)
}

fn within(blocks: &[Block], bounds: Bounds) -> Block {
    let merged = merge_within(blocks, &HashSet::new(), bounds);
    merged.unwrap().unwrap().0
}

fn sorted(lists: impl IntoIterator<Item = Vec<String>>) -> Vec<String> {
    let mut all: Vec<String> = lists.into_iter().flatten().collect();
    all.sort_unstable();
    all
}

fn stored(blocks: &[Block]) -> Vec<String> {
    sorted(blocks.iter().flat_map(traces).map(|(_, spans)| spans))
}

fn sent(batch: &SpanBatch) -> Vec<String> {
    let view = batch.view();
    let traces = view.trace_runs();
    sorted(traces.map(|(_, rows)| spans(&answer(&[(batch.clone(), rows)]))))
}

#[test]
fn prompts_that_repeat_their_history_take_a_thirtieth() {
    for is_nested in [false, true] {
        let (mut random, mut history, mut bytes) = (Random(1), String::new(), 0);
        let turn = |number| {
            history += &text(&mut random, 2048);
            bytes += history.len() as u64;
            prompt(0, number, format!("[{history}]"), is_nested)
        };
        let turns: Vec<Span> = (0..80).map(turn).collect();
        let first = [1, 3, 9].map(|level| block(&turns, Bounds::default(), level));
        let parts = turns
            .chunks(20)
            .map(|part| block(part, Bounds::default(), 1));
        let whole = within(&parts.collect::<Vec<_>>(), Bounds::default());
        for (meta, _) in first.iter().chain([&whole]) {
            assert!(meta.size < bytes / 30, "{} of {bytes}", meta.size);
            for estimate in [meta.decoded.row_bytes, meta.decoded.row_group_bytes] {
                assert!(
                    (bytes..bytes + bytes / 50).contains(&estimate),
                    "{estimate}"
                );
            }
        }
        assert!(stored(&[whole]) == sent(&batch(&turns)));
    }
}

#[test]
fn row_groups_end_by_the_bytes_of_their_texts() {
    let largest_leaf = |(meta, data): &Block| {
        let block = block_on(OpenBlock::open(meta, data)).unwrap();
        let chunks = block.row_groups().iter().flat_map(|group| &group.chunks);
        u64::from(chunks.map(|chunk| chunk.uncompressed).max().unwrap())
    };
    for is_nested in [false, true] {
        let parts = [1, 2, 3].map(|seed| {
            let traces: Vec<u64> = (0..60).map(|trace| trace * 3 + seed).collect();
            wide(seed, &traces, is_nested)
        });
        let first = block(&parts.concat(), SMALL, 3);
        // As earlier releases wrote them.
        let unbounded = parts
            .each_ref()
            .map(|part| block(part, Bounds::default(), 3));
        for block in [first, within(&unbounded, SMALL)] {
            let bound = SMALL.dictionary_bytes;
            assert!((bound..2 * bound).contains(&largest_leaf(&block)));
            assert!(stored(&[block]) == sent(&batch(&parts.concat())));
        }
    }
}

#[test]
fn a_merge_states_its_largest_row_and_refuses_what_readers_would() {
    let parts = [1, 2, 3].map(|seed| block(&wide(seed, &[7; 20], false), SMALL, 3));
    let other = block(&wide(4, &[8; 20], false), SMALL, 3);
    let row_bytes = |blocks: &[Block]| within(blocks, SMALL).0.decoded.row_bytes / 10_000;
    assert_eq!(row_bytes(&[parts[0].clone(), other]), 8);
    assert_eq!(row_bytes(&parts[..2]), 16);
    let small_pages = Bounds {
        page_bytes: 200_000,
        ..Bounds::default()
    };
    for bounds in [SMALL, small_pages] {
        let error = merge_within(&parts, &HashSet::new(), bounds).unwrap_err();
        assert!(error.to_string().contains(TOO_LARGE) && !error.is_retryable());
        assert!(stored(&[within(&parts, bounds.for_any_row())]) == stored(&parts));
    }
}

#[test]
fn split_batches_fit_and_have_each_span_once() {
    let traces = [&[1, 2][..], &[3; 120], &[4], &[5; 70], &[6]].concat();
    let mut all = wide(1, &traces, true);
    all.push(prompt(9, 0, text(&mut Random(9), 250_000), true));
    let options = Options {
        bounds: SMALL,
        ..options(Format::VParquet5)
    };
    // The second batch repeats some spans.
    let (mut waiting, mut blocks) = (vec![vec![batch(&all), batch(&all[30..150])]], Vec::new());
    while let Some(batches) = waiting.pop() {
        let mut data = BytesMut::new();
        match block_on(write_block(&batches, &options, &mut data, never)) {
            Err(WriteError::Encode(EncodeError::TraceTooLarge { trace, .. })) => {
                waiting.extend(block_on(split(batches, trace, never)).unwrap());
            }
            built => blocks.push((built.unwrap().meta, data.freeze())),
        }
    }
    assert_eq!(blocks.len(), 5);
    assert!(stored(&blocks) == sent(&batch(&all)));
}

#[test]
fn metas_of_ordinary_spans_state_no_sizes() {
    let first = |seed| written_block(&[load::batch(seed, 20_000)], Format::VParquet5, u64::MAX);
    let blocks = [1, 2].map(first);
    let (whole, _) = merged(&blocks, &HashSet::new()).unwrap();
    for (meta, _) in blocks.iter().chain([&whole]) {
        assert_eq!(meta.decoded, DecodedSizes::default());
    }
}
