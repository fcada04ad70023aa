//! Queries across processes: queriers, live stores, and the way to them.

mod errors;
mod joining;
mod live_stores;
mod names;
mod queriers;

pub use self::errors::{is_of_other_release, refusal, remote_error, understood};
pub use self::joining::join;
pub use self::live_stores::LiveStores;
pub use self::names::{addresses_of, host_of};
pub use self::queriers::{Connections, JOIN, Joined, Joining};
