//! The ranking over synthetic traffic.

mod cases;
mod changes;
mod definitions;
mod faults;
mod hours;
mod noisy;
mod quiet;
mod summaries;
mod traffic;
mod trees;
mod world;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
