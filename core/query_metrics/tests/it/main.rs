//! Time series, against recorded answers and a naive evaluator.

mod allocations;
mod answers;
mod batches;
mod compare;
mod oracle;
mod quantiles;
mod rollups;
mod support;

#[global_allocator]
static ALLOCATOR: vivace_allocations::Counting = vivace_allocations::Counting;
