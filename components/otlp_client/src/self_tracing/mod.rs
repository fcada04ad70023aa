//! Vivace's own traces: which requests get one, and their export over OTLP. See README.md.

mod encode;
mod export;
mod limits;
mod propagation;
mod queue;
mod requests;
mod sampler;
mod settings;

pub use export::start;
pub use requests::ShownHeader;
pub use settings::{ResourceDefaults, SelfTracingSettings};
