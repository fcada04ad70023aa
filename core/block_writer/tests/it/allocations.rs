//! Writing a block: allocations for leaves, pages and row groups, none for a span.

use std::io;

use async_trait::async_trait;
use bytes::Bytes;
use uuid::Uuid;
use vivace_allocations::{batch, measure};
use vivace_block::Format;
use vivace_block_writer::{Options, Sink, write_block};
use vivace_pause::{block_on, never};

const SPANS_PER_TRACE: u64 = 10;

/// Takes everything and keeps nothing.
struct Nowhere;

#[async_trait(?Send)]
impl Sink for Nowhere {
    async fn append(&mut self, _bytes: Bytes) -> io::Result<()> {
        Ok(())
    }
}

fn allocations(format: Format, traces: u64) -> u64 {
    let batches = [batch(traces, SPANS_PER_TRACE)];
    let options = Options::new(format, "tenant", Uuid::from_u128(7));
    let (built, measured) =
        measure(|| block_on(write_block(&batches, &options, &mut Nowhere, never)));
    let built = built.unwrap();
    assert_eq!(built.meta.total_objects, traces);
    assert_eq!(built.meta.total_records, 1);
    measured.allocations
}

/// The writer has a pool, tables and leaves first; then each page of a leaf takes some allocations, and a page has thousands of spans.
#[test]
fn pages_allocate_and_spans_do_not() {
    const SMALL: u64 = 500;
    const LARGE: u64 = 5_000;
    for format in [Format::VParquet4, Format::VParquet5] {
        let [small, large] = [SMALL, LARGE].map(|traces| allocations(format, traces));
        let for_a_span = (large - small) as f64 / ((LARGE - SMALL) * SPANS_PER_TRACE) as f64;
        assert!(for_a_span < 0.03, "{format}: {for_a_span}");
    }
}
