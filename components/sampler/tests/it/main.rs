mod cases;
mod explain;
mod late_spans;
mod memory;
mod metrics;
mod record;
mod selection;
mod support;
mod weights;
mod whole;

#[global_allocator]
static ALLOCATOR: vivace_allocations::Counting = vivace_allocations::Counting;
