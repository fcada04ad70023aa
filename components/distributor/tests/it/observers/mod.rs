//! The usage tracker and forwarders.

mod filter;
mod forwarders;
mod support;
mod usage;

#[global_allocator]
static ALLOCATOR: vivace_allocations::Counting = vivace_allocations::Counting;
