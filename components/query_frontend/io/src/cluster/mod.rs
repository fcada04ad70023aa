//! Queries across processes: queriers, live stores, and the way to them.

mod live_stores;
mod peer_gauges;
mod peer_request;
mod queriers;
mod replica_health;

pub use self::live_stores::LiveStores;
pub use self::peer_gauges::report_peers;
pub(crate) use self::peer_request::PeerRequest;
pub use self::queriers::{Connections, Joined};
pub use self::replica_health::ReplicaHealth;
