mod bounds;
mod episodes;
mod formats;
mod incidents;
mod novelty;
mod samplers;
mod support;

#[global_allocator]
static ALLOCATOR: vivace_allocations::Counting = vivace_allocations::Counting;
