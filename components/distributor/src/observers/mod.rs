//! What sees accepted requests beside ingest: the usage tracker and forwarders. See README.md.

mod forwarders;
pub mod limits;
mod usage;
mod wire;

pub use forwarders::{Filter, ForwarderError, ForwarderSettings, Forwarders};
pub use usage::{Tracker, Usage};
