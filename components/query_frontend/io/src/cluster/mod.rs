//! Queries across processes: queriers, live stores, and the way to them.

mod live_stores;
mod queriers;

pub use self::live_stores::LiveStores;
pub use self::queriers::{Connections, Joined};
