//! Caches that processes share: memcached and Redis servers; see README.md.

mod backend;
mod breaker;
mod cache;
mod caches;
mod entry;
mod error;
mod guard;
pub mod limits;
mod memcached;
mod metrics;
mod redis;
mod settings;
mod tls;
mod writer;

pub use caches::Caches;
pub use error::Error;
/// What a value is: the roles that the configuration gives to caches.
pub use vivace_config::blocks::cache::CacheRole as Role;
