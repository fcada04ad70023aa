//! Copying rows: allocations for leaves, pages and windows, none for a span, also where several blocks share a trace.

use bytes::BytesMut;
use uuid::Uuid;
use vivace_allocations::{batch, measure};
use vivace_block::Format;
use vivace_block_reader::OpenBlock;
use vivace_block_writer::{BlockCopier, CopiedRow, Options, write_block};
use vivace_model::SpanBatchBuilder;
use vivace_pause::{block_on, never};

const SPANS_PER_TRACE: u64 = 10;

/// Allocations for merging two blocks that have every other span each.
fn allocations(traces: u64) -> u64 {
    let options = Options::new(Format::VParquet5, "tenant", Uuid::from_u128(7));
    let all = batch(traces, SPANS_PER_TRACE);
    let view = all.view();
    let halves = [0, 1].map(|from| {
        let mut builder = SpanBatchBuilder::new();
        let rows = (from..view.span_count()).step_by(2);
        let rows = rows.map(|row| row..row + 1);
        builder.append_row_ranges(&view, rows).unwrap();
        let mut file = BytesMut::new();
        let batches = [builder.finish().unwrap()];
        let built = block_on(write_block(&batches, &options, &mut file, never)).unwrap();
        let file = file.freeze();
        (block_on(OpenBlock::open(&built.meta, &file)).unwrap(), file)
    });
    let mut sources = halves.each_ref().map(|(block, file)| block.stretches(file));
    let mut rows = Vec::new();
    for (source, stretches) in sources.iter_mut().enumerate() {
        block_on(stretches.look_ahead(u32::MAX)).unwrap();
        let ids = stretches.ids().iter().zip(0..);
        rows.extend(ids.map(|(id, row)| CopiedRow {
            id: *id,
            source,
            row,
        }));
    }
    rows.sort_by_key(|row| row.id);
    let mut out = BytesMut::new();
    let (built, measured) = measure(|| {
        let mut copier = BlockCopier::new(&options, traces, &mut out).unwrap();
        let mut stretches = sources.each_mut().map(|source| source.stretch(u32::MAX));
        block_on(copier.copy(&mut stretches, &rows, never)).unwrap();
        block_on(copier.finish(never)).unwrap()
    });
    assert_eq!(built.spans, traces * SPANS_PER_TRACE);
    assert_eq!(built.meta.total_objects, traces);
    measured.allocations
}

#[test]
fn shared_spans_do_not_allocate() {
    const SMALL: u64 = 500;
    const LARGE: u64 = 5_000;
    let [small, large] = [SMALL, LARGE].map(allocations);
    let for_a_span = (large - small) as f64 / ((LARGE - SMALL) * SPANS_PER_TRACE) as f64;
    assert!(for_a_span < 0.05, "{for_a_span}");
}
