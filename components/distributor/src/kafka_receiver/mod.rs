//! The Kafka receiver: consumes spans from Kafka topics, and commits offsets once the spans are durable; see README.md.

mod assignment;
mod group;
mod ingest;
mod job;
mod limits;
mod metrics;
mod monitor;
mod offsets;
mod progress;
mod receivers;
mod select;
mod settings;
mod topics;

pub use receivers::KafkaReceivers;
pub use settings::Error;
