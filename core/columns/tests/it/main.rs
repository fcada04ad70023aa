//! Columns of live batches and of row groups, against naive models.

mod allocations;
mod batch;
mod group;
#[path = "../../../model/tests/it/support/mod.rs"]
mod support;
mod times;
#[path = "../../../block_writer/tests/it/tree.rs"]
mod tree;

#[global_allocator]
static ALLOCATOR: vivace_allocations::Counting = vivace_allocations::Counting;
