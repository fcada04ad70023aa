//! Receives OTLP, checks it, and hands it to the partitions; see README.md.

mod answer;
mod config;
mod grpc;
mod http;
mod limits;
mod metrics;
mod receiver;
mod refusal;
mod service;
mod sink;
mod spans;
mod split;
mod tenants;
mod walk;

pub use answer::Accepted;
pub use config::{Config, SpanLog, SpanMetric, TenantLimits};
pub use grpc::{EXPORT, add_methods, grpc_server};
pub use http::{refusal_response, router};
pub use receiver::{Cors, HttpReceiver};
pub use refusal::Refusal;
pub use service::Service;
pub use sink::{PartitionSink, Proxy, Push, PushError, Pushed, Route};
pub use split::split;
pub use tenants::Shared;

#[cfg(test)]
mod tests;
