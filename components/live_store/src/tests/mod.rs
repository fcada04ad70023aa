//! Tests of the whole store, in the simulator.

mod admission;
mod model;
mod once;
mod replay;
mod runs;
mod support;
