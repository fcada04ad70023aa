//! Who does what: which partition takes a trace, and who owns it; see README.md.

mod address;
mod desc;
mod error;
mod gossip;
mod instances;
mod keyed;
mod lifecycle;
pub mod limits;
mod metrics;
mod partition_ring;
mod placement;
mod rings;
mod routing;
mod settings;
mod shared;
mod shuffle;
mod store;
mod tokens;
mod watched;
mod world;

pub use desc::{Instance, InstanceState, Partition, PartitionState, UnknownState};
pub use error::Error;
pub use gossip::{Member, Survey};
pub use instances::Instances;
pub use lifecycle::PartitionChangeError;
pub use partition_ring::PartitionRing;
pub use placement::Placement;
#[cfg(feature = "sim")]
pub use rings::SimRings;
pub use rings::{Changes, Rings};
pub use routing::{Routes, RoutingSnapshot};
pub use settings::RingSettings;
pub use tokens::partition_of;
