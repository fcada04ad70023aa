//! Lookups and jobs over recorded blocks.

mod compacted;
mod jobs;
mod limited;
mod live_traces;
mod lookup;
mod projection;
mod pruning;
mod rollups;
mod splits;
mod support;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
