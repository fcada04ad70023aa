//! Where the distributor sends batches: to the shards of this process, or to Kafka.

mod kafka;
mod shards;

pub use kafka::{KafkaPartitions, Spread};
pub use shards::Owners;
