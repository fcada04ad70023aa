//! Query coordination: views, jobs, the result cache, the pool of queriers and failover between zones; see README.md.

mod answers;
mod blocks;
mod cluster;
mod errors;
mod frontend;
mod late;
mod queries;
mod samplers;
mod tenants;
#[cfg(test)]
mod tests;
mod timeout;
mod traces;

pub use answers::Answers;
pub use blocks::{ListedBlocks, NoBlocks};
pub use cluster::{Connections, JOIN, Joined, Joining, LiveStores, addresses_of, host_of, join};
pub use errors::block_error;
pub use frontend::{Deps, connect, frontend};
pub use late::Late;
pub use queries::{Others, Queries, Workers};
pub use samplers::{FromSamplers, RecentRange, Samplers};
