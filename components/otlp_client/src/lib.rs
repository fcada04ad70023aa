//! The OTLP client of `adaptive_traces.forward`, forwarders and self-tracing, over gRPC or HTTP. See README.md.

mod client;
mod exporter;
mod limits;
mod metrics;
mod outcome;
mod parts;
mod pool;
pub mod self_tracing;
mod settings;
mod transport;

pub use client::OtlpClient;
pub use exporter::Exporter;
pub use outcome::{ExportError, Exported};
pub use settings::{ExporterSettings, ExporterSettingsError};
