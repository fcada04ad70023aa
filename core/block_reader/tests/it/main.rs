//! Recorded, rewritten and damaged blocks.

mod conformance;
mod mutation;
mod requests;
mod rewritten;
mod round_trip;
mod support;
mod version3;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
