//! Queries across processes: queriers, live stores, and the way to them.

mod live_stores;
mod peer_request;
mod queriers;

pub use self::live_stores::LiveStores;
pub(crate) use self::peer_request::PeerRequest;
pub use self::queriers::{Connections, Joined};
