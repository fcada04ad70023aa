//! The sampler gateway: routes each request to the adaptive log or past it; see README.md.

mod gateway;
mod head;
mod limits;
mod topic;

pub use gateway::SamplerGateway;
