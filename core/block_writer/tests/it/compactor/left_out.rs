//! Traces that are left out leave nothing behind.

use std::collections::HashSet;

use vivace_block::Format;
use vivace_block_reader::{Budget, Fetched, OpenBlock};
use vivace_model::{
    EventRow, Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value,
};
use vivace_pause::block_on;
use vivace_testkit::span_row;

use crate::compactor::common::{Block, merged, traces, written_block};
use crate::compactor::support::Memory;
use crate::compactor::support::random::Random;

#[test]
fn traces_can_be_left_out() {
    let batch = Random(7).batch(40);
    let all = written_block(std::slice::from_ref(&batch), Format::VParquet5, 1000);
    let ids: Vec<TraceId> = batch.view().trace_runs().map(|(id, _)| id).collect();
    let gone: HashSet<TraceId> = ids.iter().copied().step_by(3).collect();
    let (left, _) = merged(std::slice::from_ref(&all), &gone).unwrap();
    let mut expected = traces(&all);
    expected.retain(|(id, _)| !gone.contains(id));
    assert_eq!(traces(&left), expected);
    assert!(merged(&[all], &ids.into_iter().collect()).is_none());
}

/// Traces of one span whose texts all begin with a word.
fn worded(word: &str, ids: &[TraceId], span: u64) -> SpanBatch {
    let mut builder = SpanBatchBuilder::new();
    for id in ids {
        let text = |what: &str| format!("{word} {what} {:x}", id.0[15]);
        for owner in [Owner::Resource, Owner::Scope, Owner::Span, Owner::Event] {
            let (key, value) = (builder.intern(&text("key")), builder.intern(&text("value")));
            builder.attribute(owner, key, Value::string(value));
            let key = builder.intern(&text("unsupported"));
            let value = builder.bytes(&id.0);
            builder.attribute(owner, key, value);
            if owner == Owner::Resource {
                let key = builder.intern("service.name");
                let value = builder.intern(&text("service"));
                builder.attribute(owner, key, Value::string(value));
            }
        }
        let event = EventRow {
            time_unix_nano: 9,
            name: builder.intern(&text("event")),
            dropped_attributes_count: 0,
        };
        builder.event(event);
        let resource = builder.resource(0, StringId(0), &[]).unwrap();
        let scope = builder.intern(&text("scope"));
        let scope = builder.scope(scope, scope, 0, StringId(0)).unwrap();
        let row = SpanRow {
            name: builder.intern(&text("name")),
            kind: 1,
            start_unix_nano: 5,
            end_unix_nano: 7,
            status_code: 2,
            status_message: builder.intern(&text("message")),
            trace_state: builder.intern(&text("state")),
            ..span_row(
                *id,
                SpanId((u64::from(id.0[0]) << 32 | span).to_be_bytes()),
                resource,
                scope,
            )
        };
        builder.end_span(row).unwrap();
    }
    builder.finish().unwrap()
}

/// Whether some bytes are anywhere in a file, in what is compressed as well.
fn has((meta, data): &Block, wanted: &[u8]) -> bool {
    let is_in = |bytes: &[u8]| bytes.windows(wanted.len()).any(|window| window == wanted);
    let file = Memory::new(data.clone());
    let block = block_on(OpenBlock::open(meta, &file)).unwrap();
    let leaves: Vec<usize> = (0..block.leaves().len()).collect();
    let mut found = is_in(data);
    for group in block.row_groups() {
        let mut fetched = Fetched::default();
        block_on(block.fetch(group, &leaves, 0..group.rows, &file, &mut fetched)).unwrap();
        for leaf in &leaves {
            let column = block.column(group, *leaf, &fetched).unwrap();
            let page = column
                .read(0..group.rows, &mut Budget::new(1 << 30))
                .unwrap();
            let dictionary = column.dictionary().unwrap();
            // As text, bytes of texts are as they are.
            found |= match dictionary.as_deref() {
                Some(vivace_block_reader::Dictionary::Bytes(texts)) => texts.iter().any(is_in),
                _ => match &page.values {
                    vivace_block_reader::Values::Bytes(texts) => texts.iter().any(is_in),
                    _ => false,
                },
            };
        }
    }
    found
}

#[test]
fn nothing_of_them_is_in_any_byte() {
    let ids = |first: u8| -> Vec<TraceId> {
        let id = |number: u8| TraceId([first.wrapping_mul(31) ^ number.wrapping_mul(7); 16]);
        (1..9).map(|number| id(number + first * 10)).collect()
    };
    // Of both kinds some are in one input, others in two.
    let [alone, both, gone, gone_of_both] = [1, 2, 3, 4].map(ids);
    for format in [Format::VParquet4, Format::VParquet5] {
        let first = [
            worded("kept", &alone, 1),
            worded("kept", &both, 1),
            worded("gone", &gone, 1),
            worded("gone", &gone_of_both, 1),
        ];
        let second = [worded("kept", &both, 2), worded("gone", &gone_of_both, 2)];
        let blocks = [
            written_block(&first, format, 100_000_000),
            written_block(&second, format, 100_000_000),
        ];
        let without: HashSet<TraceId> = gone.iter().chain(&gone_of_both).copied().collect();
        assert!(has(&blocks[0], b"gone") && has(&blocks[1], b"gone"));
        let (left, _) = merged(&blocks, &without).unwrap();
        assert_eq!(traces(&left).len(), alone.len() + both.len());
        assert!(has(&left, b"kept"));
        assert!(!has(&left, b"gone"), "{format}");
        for id in without {
            assert!(!has(&left, &id.0), "{format} {id}");
        }
    }
}
