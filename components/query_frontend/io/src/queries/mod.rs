//! The query frontend's way to all spans of a tenant: live data of every shard and blocks, as jobs over the shards.

mod apart;
mod jobs;
mod redact;
mod results;
mod search;
mod source;
mod unsampled;
mod view;
mod workers;

pub use source::ShardQueries;
pub use workers::{Others, Workers};
