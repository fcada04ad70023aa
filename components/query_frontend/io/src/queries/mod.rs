//! The query frontend's way to all spans of a tenant: live data of every shard and blocks, as jobs over the shards.

mod bypassed;
mod causes;
mod comparison;
mod exact;
mod hedging;
mod jobs;
mod limits;
mod needle;
mod nested_values;
mod parents;
mod queriers;
mod redact;
mod results;
mod rounds;
mod search;
mod source;
mod split_traces;
mod stages;
mod strategy;
mod subqueries;
mod unsampled;
mod view;
mod whole;
mod workers;

pub(crate) use jobs::failed;
pub use limits::WholeTraceLimits;
pub(crate) use queriers::AskedQueriers;
pub use source::ShardQueries;
pub use workers::Workers;
pub(crate) use workers::{BlockReaders, Shards, partial};
