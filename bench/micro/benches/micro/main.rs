//! The microbenchmarks; see README.md.
//!
//! Each builds its input in a `LazyCell`, so that a benchmark that is filtered out costs nothing. Figures that are not times, such
//! as sizes, are printed from there.

mod cache;
#[path = "../../../../core/block_reader/tests/it/support/load.rs"]
#[allow(dead_code, reason = "shared with tests")]
mod load;
mod merge;
#[path = "../../../../core/block_reader/tests/it/support/random.rs"]
#[allow(dead_code, reason = "shared with tests")]
mod random;
mod remote_write;
mod span_metrics;
mod write_block;
#[path = "../../../../core/block_reader/tests/it/support/written.rs"]
mod written;

use criterion::{Criterion, criterion_group, criterion_main};

#[global_allocator]
static ALLOCATOR: vivace_allocations::Counting = vivace_allocations::Counting;

criterion_group! {
    name = benchmarks;
    // Many iterations take a second.
    config = Criterion::default().sample_size(10);
    targets = cache::get, merge::merge_blocks, remote_write::write, span_metrics::push, span_metrics::take, write_block::write
}
criterion_main!(benchmarks);
