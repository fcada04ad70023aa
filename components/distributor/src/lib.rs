//! Receives spans, checks them, and hands them to the partitions; see README.md.

mod answer;
mod body;
mod config;
pub mod forwarders;
mod grpc;
mod http;
mod intake;
pub mod jaeger;
pub mod kafka_receiver;
mod limits;
mod metrics;
mod other_signals;
mod patience;
mod proxy;
mod receiver;
mod refusal;
mod service;
mod sink;
mod source;
mod spans;
mod split;
mod tenants;
mod translate;
mod translated_http;
pub mod usage;
pub mod zipkin;

pub use answer::Accepted;
pub use config::{Config, DistributorLimits, SpanLog, SpanMetric};
pub use grpc::{add_methods, grpc_server};
pub use http::{refusal_response, router};
pub use intake::{Intake, RequestObserver, RequestOrigin};
pub use other_signals::{REFUSED_SIGNALS, refuse_other_signals};
pub use proxy::PushRoute;
pub use receiver::{Cors, HttpReceiver};
pub use refusal::Refusal;
pub use service::DistributorService;
pub use sink::{
    KafkaPartitions, Part, PartitionSink, Push, PushError, Pushed, ShardPartitions, Spread, reroute,
};
pub use source::ReceiverLabels;
pub use split::split;
pub use tenants::SharedDistributorState;
pub use translate::translate;

#[cfg(test)]
mod tests;
