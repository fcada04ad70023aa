//! Searches: some allocations for a chunk, none for a span.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use uuid::Uuid;
use vivace_allocations::{batch, measure};
use vivace_block::Format;
use vivace_block_reader::OpenBlock;
use vivace_block_writer::{Options, write_block};
use vivace_columns::{BatchChunk, Chunk, ChunkMemory, GroupChunk};
use vivace_engine::{Dedicated, Plan, Scope, find};
use vivace_model::SpanBatch;
use vivace_pause::{block_on, never};
use vivace_traceql::parse;

/// Conditions alone, and what each looks at.
const SIMPLE: [&str; 6] = [
    r#"{ span.http.request.method = "http.request.method 3" }"#,
    r#"{ span.db.system = "db.system 3" }"#,
    r#"{ span.url.path =~ "url.path 1.*" }"#,
    "{ span.http.response.status_code > 240 && duration > 1ms }",
    "{ span.ratio < 7.5 || span.rows = 211 }",
    r#"{ resource.service.name = "service 2" && status = error }"#,
];
/// Run trace by trace, on every trace. How many allocations a trace of 100 spans may take, and how many more one of ten times as many:
/// lists of `by` and some of structural operators grow by doubling, the others are as long as they have to be.
const BY_TRACE: [(&str, u64, u64); 3] = [
    ("{ kind = server } >> { duration > 1ms }", 17, 5),
    ("{ duration > 1ms } | count() > 2", 8, 0),
    (
        "{ duration > 1ms } | by(resource.service.name) | avg(duration) > 1ms",
        40,
        25,
    ),
];

fn block(batch: SpanBatch) -> (Arc<OpenBlock>, Bytes) {
    let mut file = BytesMut::new();
    let options = Options::new(Format::VParquet5, "tenant", Uuid::from_u128(7));
    let batches = [batch];
    let built = block_on(write_block(&batches, &options, &mut file, never)).unwrap();
    let file = file.freeze();
    let open = block_on(OpenBlock::open(&built.meta, &file)).unwrap();
    (Arc::new(open), file)
}

fn plan(query: &str) -> Plan {
    let query = parse(query).unwrap();
    Plan::new(query.search_pipeline().unwrap(), &[], &Dedicated::default()).unwrap()
}

/// Spans that pass, and allocations of the search.
fn search(plan: &Plan, chunk: &mut dyn Chunk) -> (u64, u64) {
    let (found, measured) = measure(|| block_on(find(plan, chunk, &Scope::default(), never)));
    let spans = found.unwrap().selection.spans.iter().count() as u64;
    assert!(spans > 0);
    (spans, measured.allocations)
}

/// Allocations of a search that loads what it needs, and of one that finds it loaded.
fn of_chunk(plan: &Plan, mut chunk: impl Chunk) -> [u64; 2] {
    let (found, first) = search(plan, &mut chunk);
    let (again, second) = search(plan, &mut chunk);
    assert_eq!(found, again);
    [first, second]
}

fn of_batch(plan: &Plan, batch: &SpanBatch) -> [u64; 2] {
    of_chunk(plan, BatchChunk::new(batch, never))
}

fn of_block(plan: &Plan, batch: SpanBatch) -> [u64; 2] {
    let (open, file) = block(batch);
    let rows = 0..open.row_groups()[0].rows;
    let chunk = GroupChunk::open(open, 0, rows, &file, ChunkMemory::alone(1 << 30), never);
    of_chunk(plan, block_on(chunk).unwrap())
}

/// For a hundred times the spans. Buffers of columns grow by doubling, and blocks have more pages.
const LOADING: u64 = 100;
/// How a condition is evaluated depends on how many spans share a value.
const OTHER_WAY: u64 = 2;

#[test]
fn conditions_allocate_nothing_per_span() {
    for query in SIMPLE {
        let plan = plan(query);
        let [of_small, of_large] = [20, 2_000].map(|traces| of_batch(&plan, &batch(traces, 10)));
        assert!(
            of_large[0] < of_small[0] + LOADING,
            "{query}: {of_small:?} {of_large:?}"
        );
        assert!(
            of_large[1] <= of_small[1] + OTHER_WAY,
            "{query}: {of_small:?} {of_large:?}"
        );
    }
}

#[test]
fn conditions_over_blocks_allocate_nothing_per_span() {
    for query in SIMPLE {
        let plan = plan(query);
        let [of_small, of_large] = [20, 2_000].map(|traces| of_block(&plan, batch(traces, 10)));
        assert!(
            of_large[0] < of_small[0] + LOADING,
            "{query}: {of_small:?} {of_large:?}"
        );
        assert!(
            of_large[1] <= of_small[1] + OTHER_WAY,
            "{query}: {of_small:?} {of_large:?}"
        );
    }
}

/// Each trace that a condition leaves has lists of its own.
#[test]
fn pipelines_allocate_per_trace_but_not_per_span() {
    const TRACES: u64 = 50;
    for (query, most, growth) in BY_TRACE {
        let plan = plan(query);
        let of = |spans| of_batch(&plan, &batch(TRACES, spans))[1] / TRACES;
        let (small, large) = (of(100), of(1_000));
        assert!(small <= most, "{query}: {small}");
        assert!(large <= small + growth, "{query}: {small} {large}");
    }
}
