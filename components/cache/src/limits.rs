//! Every maximum of this crate that is not a setting.

use std::time::Duration;

/// Larger values are not cached, whatever `max_item_size` says.
pub const VALUE_BYTES: usize = 8 << 20;

/// Values that wait to be written, with those being written. `background.writeback_buffer` is their most in number.
pub const WAITING_BYTES: usize = 64 << 20;

/// Values that are being read from the servers of one cache.
pub const READING_BYTES: usize = 128 << 20;

/// `background.writeback_goroutines` can be no more.
pub const WRITERS: u32 = 1000;

/// `background.writeback_buffer` can be no more.
pub const WAITING: u32 = 1_000_000;

/// Requests under way to one server of memcached, and so connections to it. Others wait, within their time. More of them at once
/// would all be late, where some can be in time.
pub const CONNECTIONS: usize = 64;

/// Servers of one cache. Others that a name has are left out.
pub const SERVERS: usize = 1000;

/// Longest key that memcached takes.
pub const KEY_BYTES: usize = 250;

/// Longest line of an answer of memcached: a key, and numbers.
pub const LINE_BYTES: usize = 512;

/// Time for looking up the names of a cache, all at once.
pub const LOOKUP: Duration = Duration::from_secs(15);

/// Until names are looked up again when they could not be, if `update_interval` is not shorter.
pub const LOOKUP_AGAIN: Duration = Duration::from_secs(5);

/// Connections to Redis if `pool_size` is 0. Requests share them.
pub const REDIS_CONNECTIONS: u32 = 4;

/// Time for a connection to Redis. A request waits for it no longer than its own time.
pub const REDIS_CONNECT: Duration = Duration::from_secs(5);

/// `pool_size` can be no more.
pub const REDIS_POOL: u32 = 1000;

/// Redirections of a request in a cluster if `max_redirects` is 0.
pub const REDIRECTS: u32 = 3;

/// A server of memcached is left alone for this long if `circuit_breaker_timeout` is 0.
pub const REST: Duration = Duration::from_secs(10);

/// Errors in a row after which Redis is left alone.
pub const REDIS_FAILURES: u32 = 10;

/// For how long.
pub const REDIS_REST: Duration = Duration::from_secs(3);
