//! Query coordination: views, jobs, the result cache, the pool of queriers and failover between zones; see README.md.

mod cluster;
mod deferred;
mod frontend;
mod live;
mod queries;
mod samplers;
mod skeleton;
#[cfg(test)]
mod tests;
mod timeout;
mod traces;

pub use cluster::{Connections, Joined, LiveStores, ReplicaHealth, report_peers};
pub use deferred::DeferredSources;
pub use frontend::{FrontendDeps, connect, frontend};
pub use queries::{ShardQueries, WholeTraceLimits, Workers};
pub use samplers::{FromSamplers, RecentRange, Samplers};
