//! What a span does, by its name alone.

use crate::bookkeeping::BOOKKEEPING_NAMES;
use crate::request::is_routeless_name;
use crate::waits::{
    is_connect_name, is_long_poll_name, is_poll_name, is_pool_wait_name, is_settle_name,
};

/// What the name of a span says that it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanPurpose {
    Work,
    Poll,
    PoolWait,
    Connect,
    /// A plain `connect`, which is a pool's only in the instrumentation of databases.
    PoolWaitOrConnect,
    Settle,
    /// A poll also as a server span.
    LongPoll,
    Bookkeeping,
    /// Work whose name is no endpoint.
    Routeless,
}

impl SpanPurpose {
    pub fn of_name(name: &str) -> Self {
        match name {
            "connect" => Self::PoolWaitOrConnect,
            _ if BOOKKEEPING_NAMES.contains(&name) => Self::Bookkeeping,
            _ if is_long_poll_name(name) => Self::LongPoll,
            _ if is_poll_name(name) => Self::Poll,
            _ if is_pool_wait_name(name) => Self::PoolWait,
            _ if is_connect_name(name) => Self::Connect,
            _ if is_settle_name(name) => Self::Settle,
            _ if is_routeless_name(name) => Self::Routeless,
            _ => Self::Work,
        }
    }
}
