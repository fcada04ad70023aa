//! The ranking over synthetic traffic.

mod changes;
mod faults;
mod quiet;
mod summaries;
mod trees;
mod world;
