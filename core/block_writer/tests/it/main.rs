//! Blocks as they are written: against a naive model, against the blocks of Tempo, and against what its readers trip
//! over.

mod allocations;
mod common;
mod compactor;
mod conformance;
mod copied;
mod file;
mod grouped;
mod naive;
mod pages;
mod properties;
mod python;
mod ranges;
mod shred;
#[path = "../../../model/tests/it/support/mod.rs"]
mod support;
mod tree;

#[global_allocator]
static ALLOCATOR: vivace_allocations::Counting = vivace_allocations::Counting;
