//! Schedulers and workers in the simulated world.

mod common;
mod compactors;
mod crashes;
mod duties;
mod tempo;
mod trace_index;
