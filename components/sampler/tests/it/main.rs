mod cases;
mod explain;
mod joins;
mod late_spans;
mod learned;
mod memory;
mod metrics;
mod pins;
mod preview;
mod recommend;
mod record;
mod selection;
mod support;
mod weights;
mod whole;

#[global_allocator]
static ALLOCATOR: vivace_allocations::Counting = vivace_allocations::Counting;
