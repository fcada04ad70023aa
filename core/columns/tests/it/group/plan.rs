//! The sizes of chunks.

use vivace_block::Format;
use vivace_columns::{Chunk, ChunkMemory, GroupChunk, Level, plan_rows};
use vivace_model::{Owner, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value};
use vivace_pause::{block_on, never};

use super::support::{Block, written};

const SPANS: u32 = 2000;

/// Traces of one span, whose resource has so many attributes.
fn block(attributes: i64) -> Block {
    let (mut builder, empty) = (SpanBatchBuilder::new(), StringId(0));
    for number in 0..attributes {
        let key = builder.intern(&format!("key {number}"));
        builder.attribute(Owner::Resource, key, Value::int(number));
    }
    let resource = builder.resource(0, empty, &[]).unwrap();
    let scope = builder.scope(empty, empty, 0, empty).unwrap();
    for number in 1..=SPANS {
        let row = SpanRow {
            trace_id: TraceId(u128::from(number).to_be_bytes()),
            span_id: SpanId([1; 8]),
            parent_span_id: None,
            name: empty,
            kind: 0,
            start_unix_nano: 1_700_000_000_000_000_000,
            end_unix_nano: 1_700_000_000_000_000_001,
            status_code: 0,
            status_message: empty,
            trace_state: empty,
            flags: 0,
            dropped_attributes_count: 0,
            dropped_events_count: 0,
            dropped_links_count: 0,
            resource,
            scope,
        };
        builder.end_span(row).unwrap();
    }
    written(Format::VParquet5, &[builder.finish().unwrap()], u64::MAX)
}

#[test]
fn chunks_with_ten_times_the_attributes_fit_into_the_same_memory() {
    assert_eq!(plan_rows(&block(21).open, 0, SPANS).len(), 1);
    let wide = block(210);
    let fits = |rows| {
        // A sidecar's builder has as much for each span.
        let memory = ChunkMemory::alone(4096 * SPANS as usize);
        let chunk = GroupChunk::open(wide.open.clone(), 0, rows, &wide.file, memory, never);
        block_on(block_on(chunk).unwrap().load_table(Level::Resource, None)).is_ok()
    };
    assert!(!fits(0..SPANS));
    assert!(plan_rows(&wide.open, 0, SPANS).into_iter().all(fits));
}
