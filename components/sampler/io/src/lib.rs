//! Adaptive sampling between the logs: the sampler gateway, the sampler's I/O, and the way to samplers; see README.md.

mod anomaly;
mod answer;
mod api;
mod client;
mod counts;
mod destination;
mod directory;
mod embedded;
mod forward;
mod gateway;
mod index;
mod joins;
mod limits;
mod message;
mod node;
mod pin;
mod preview;
mod recent;
mod session;
mod shared;
mod stats;
mod topic;
mod unsampled;

pub use anomaly::{AnomalyService, anomaly_routes};
pub use api::decision_routes;
pub use client::Client;
pub use destination::Destination;
pub use gateway::Gateway;
pub use message::VERSION as MESSAGE_VERSION;
pub use node::{Deps, Node};
pub use preview::preview_routes;
pub use shared::Shared;
pub use topic::{Member, Topics, ordinal};
