//! Queries across processes: queriers, live stores, and the way to them.

mod errors;
mod live_stores;
mod queriers;

pub use self::errors::{is_of_other_release, remote_error, understood};
pub use self::live_stores::LiveStores;
pub use self::queriers::{Connections, Joined};
