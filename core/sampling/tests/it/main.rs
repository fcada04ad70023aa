mod allocations;
mod cases;
mod collector;
mod conditions;
mod documents;
mod files;
mod fuzz;
mod joins;
mod learned;
mod limits;
mod model;
mod operations;
mod stamps;
mod support;
mod votes;
mod weights;

#[global_allocator]
static ALLOCATOR: vivace_allocations::Counting = vivace_allocations::Counting;
