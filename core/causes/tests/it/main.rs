//! The ranking over synthetic traffic.

mod faults;
mod quiet;
mod summaries;
mod trees;
mod world;
