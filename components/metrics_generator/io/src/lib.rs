//! The I/O of the metrics generator: the logs that it reads, and Prometheus remote write with a durable queue for each tenant; see README.md.

mod endpoint;
mod error;
pub mod limits;
mod metrics;
mod native;
mod queue;
mod samples;
mod send;
mod service;
mod tenant;
pub mod wire;
mod writer;

pub use endpoint::Endpoints;
pub use error::Error;
pub use native::RemoteHistogram;
pub use samples::{Exemplar, RemoteMetricKind, RemoteValue, Samples};
pub use service::{
    EmbeddedLog, GeneratorContext, GroupAssignment, InputTopic, RunningGenerator,
    configured_endpoints,
};
pub use tenant::TenantSettings;
pub use writer::RemoteWriter;
