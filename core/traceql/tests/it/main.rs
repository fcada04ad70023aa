//! The language: recorded, specified and random queries.

mod corpus;
mod hints;
mod language;
mod limits;
mod lists;
mod never;
mod random;
mod regex;
mod selector;
mod support;
mod tag_filter;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
