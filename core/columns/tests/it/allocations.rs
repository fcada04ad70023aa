//! Columns of live batches: some allocations for a column, none for a span.
//!
//! How many spans have an attribute is not known before, so buffers of attributes grow by doubling: for a hundred times the spans they
//! are allocated seven times more often, three buffers a column.

use std::sync::Arc;

use vivace_allocations::{batch, measure};
use vivace_columns::{BatchChunk, Chunk as _, Column, Level};
use vivace_pause::{block_on, never};
use vivace_traceql::Intrinsic;

fn columns() -> Vec<Column> {
    let attribute = |level, key: &str| Column::Attribute(level, Arc::from(key));
    vec![
        Column::SpanStart,
        Column::Intrinsic(Intrinsic::Name),
        Column::Intrinsic(Intrinsic::Duration),
        attribute(Level::Resource, "service.name"),
        attribute(Level::Span, "url.path"),
        attribute(Level::Span, "http.response.status_code"),
        attribute(Level::Span, "ratio"),
    ]
}

#[test]
fn columns_of_a_batch_are_made_without_an_allocation_per_span() {
    let columns = columns();
    let allocations = |traces| {
        let batch = batch(traces, 10);
        let (chunk, measured) = measure(|| {
            let mut chunk = BatchChunk::new(&batch, never);
            block_on(chunk.load(&columns, None)).unwrap();
            block_on(chunk.load_trace_ids()).unwrap();
            block_on(chunk.load_events()).unwrap();
            chunk
        });
        assert_eq!(u64::from(chunk.shape().traces()), traces);
        measured.allocations
    };
    let (small, large) = (allocations(20), allocations(2_000));
    assert!(large <= small + 4 * 3 * 7, "{small} {large}");
}

#[test]
fn trees_and_traces_are_made_without_an_allocation_per_span() {
    let columns = [
        Column::TraceStart,
        Column::Intrinsic(Intrinsic::TraceRootName),
        Column::Intrinsic(Intrinsic::NestedSetLeft),
        Column::Intrinsic(Intrinsic::NestedSetParent),
        Column::Intrinsic(Intrinsic::SelfTime),
        Column::Intrinsic(Intrinsic::CriticalTime),
        Column::Intrinsic(Intrinsic::ParentName),
        Column::ParentAttribute(Level::Resource, "service.name".into()),
    ];
    let allocations = |traces| {
        let batch = batch(traces, 10);
        let (_chunk, measured) = measure(|| {
            let mut chunk = BatchChunk::new(&batch, never);
            block_on(chunk.load(&columns, None)).unwrap();
            chunk
        });
        measured.allocations
    };
    let (small, large) = (allocations(20), allocations(2_000));
    assert_eq!(small, large);
}
