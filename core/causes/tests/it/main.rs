//! The ranking over synthetic traffic.

mod faults;
mod quiet;
mod summaries;
mod world;
