//! The ranking over synthetic traffic.

mod changes;
mod faults;
mod hours;
mod noisy;
mod quiet;
mod summaries;
mod trees;
mod world;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
