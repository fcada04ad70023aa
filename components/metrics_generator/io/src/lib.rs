//! Prometheus remote write with a durable queue for each tenant; see README.md.

mod endpoint;
mod error;
pub mod limits;
mod metrics;
mod native;
mod queue;
mod samples;
mod send;
mod tenant;
pub mod wire;
mod writer;

pub use endpoint::Endpoints;
pub use error::Error;
pub use native::NativeHistogram;
pub use samples::{Exemplar, Kind, Samples, Value};
pub use tenant::TenantSettings;
pub use writer::Writer;
