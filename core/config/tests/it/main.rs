//! What the configuration promises, tested from outside. Fixtures and expected texts are in `../layouts` and `../errors`.

mod adaptive_traces;
mod common;
mod effects;
mod errors;
mod gateway;
mod kafka_receiver;
mod layouts;
mod migration;
mod overlays;
mod overrides;
mod properties;
mod reference;
mod retention;
mod scalable;
mod shared;
mod tempo2;
