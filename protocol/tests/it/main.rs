//! The OTLP scanner, with prost as the oracle. VIVACE_FUZZ_ITERATIONS sets how many random inputs are tried.

mod agree;
mod draw;
mod former;
mod memory;
mod otlp;
mod rewrite;
mod rules;
mod write_attributes;

#[global_allocator]
static ALLOCATOR: vivace_allocations::Counting = vivace_allocations::Counting;
