//! The engine against a naive evaluator that is written from the specification alone: one row after another, over plain structs.

mod allocations;
mod answers;
mod chunks;
mod data;
mod examples;
mod expression;
mod fields;
mod generate;
mod listed;
mod numbers;
mod optional;
mod pipeline;
mod properties;
mod queries;
mod required;
mod size;
mod summary;
mod tags;
mod tree;
mod value;

#[global_allocator]
static ALLOCATOR: vivace_allocations::Counting = vivace_allocations::Counting;
