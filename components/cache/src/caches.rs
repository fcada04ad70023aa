//! All caches of the process.

use std::sync::Arc;

use bytes::Bytes;
use vivace_boxed::boxed;
use vivace_config::blocks::cache as config;
use vivace_shards::SharedThrottle;
use vivace_shards::dns::Resolver;
use vivace_shards::side;

use crate::Role;
use crate::backend::Backend;
use crate::cache::Cache;
use crate::entry::Key;
use crate::error::Error;
use crate::memcached::Memcached;
use crate::metrics::{Metrics, Outcome, Write};
use crate::redis::Redis;
use crate::settings::value_bytes;
use crate::writer::Writer;

/// The caches that processes share. One for the process; clones share it. All work is done on the side runtime, so there are
/// none in the simulator.
///
/// No call fails: a cache that does not answer costs its `timeout`, and soon nothing.
#[derive(Clone)]
pub struct Caches(Arc<Inner>);

struct Inner {
    /// By the number of the role.
    by_role: [Option<Arc<Cache>>; Role::ALL.len()],
    writer: Writer,
    metrics: Arc<Metrics>,
}

impl Caches {
    /// What [`Caches::start`] would refuse. No server is asked.
    pub fn check(settings: &config::Caches) -> Result<(), Error> {
        for (index, one) in settings.caches.iter().enumerate() {
            let section = format!("cache.caches[{index}]");
            if let Some(memcached) = &one.memcached {
                let section = format!("{section}.memcached");
                Memcached::check(&section, memcached)?;
                value_bytes(&section, memcached.max_item_size)?;
            }
            if let Some(redis) = &one.redis {
                let section = format!("{section}.redis");
                value_bytes(&section, redis.max_item_size)?;
                Redis::new(&section, redis)?;
            }
        }
        Ok(())
    }

    /// None: no cache is configured. Servers need not be there yet.
    ///
    /// # Errors
    /// [`Error::Setting`] names what cannot be followed.
    pub fn start(settings: &config::Caches) -> Result<Option<Self>, Error> {
        Self::start_with(settings, Resolver::default())
    }

    /// The same, where somebody else knows the names.
    pub fn start_with(
        settings: &config::Caches,
        resolver: Resolver,
    ) -> Result<Option<Self>, Error> {
        if settings.caches.is_empty() {
            return Ok(None);
        }
        let runtime = side::handle()?;
        let roles = settings.caches.iter().flat_map(|cache| &cache.roles);
        let metrics = Arc::new(Metrics::register(&roles.copied().collect::<Vec<_>>()));
        let mut by_role = [const { None }; Role::ALL.len()];
        for (index, one) in settings.caches.iter().enumerate() {
            let section = format!("cache.caches[{index}]");
            let (backend, max_item_size) = match (&one.memcached, &one.redis) {
                (Some(memcached), None) => {
                    let section = format!("{section}.memcached");
                    let servers = Memcached::start(&section, memcached, resolver, &runtime)?;
                    let longest = value_bytes(&section, memcached.max_item_size)?;
                    (Backend::Memcached(servers), longest)
                }
                (None, Some(redis)) => {
                    let section = format!("{section}.redis");
                    let longest = value_bytes(&section, redis.max_item_size)?;
                    (
                        Backend::Redis(Box::new(Redis::new(&section, redis)?)),
                        longest,
                    )
                }
                _ => {
                    let why = "exactly one of memcached and redis must be set";
                    return Err(Error::setting(section, why));
                }
            };
            let cache = Arc::new(Cache {
                backend,
                value_bytes: max_item_size,
                metrics: Arc::clone(&metrics),
                damaged: SharedThrottle::per_minute(1),
            });
            for role in &one.roles {
                by_role[*role as usize] = Some(Arc::clone(&cache));
            }
        }
        let writer = Writer::start(&settings.background, &runtime)?;
        Ok(Some(Self(Arc::new(Inner {
            by_role,
            writer,
            metrics,
        }))))
    }

    fn of(&self, role: Role) -> Option<&Arc<Cache>> {
        self.0.by_role[role as usize].as_ref()
    }

    /// Whether there is a cache for such values.
    pub fn has(&self, role: Role) -> bool {
        self.of(role).is_some()
    }

    /// The value that was put under this key, whole, if a cache has it and says so in time.
    #[boxed]
    pub async fn get(&self, role: Role, key: &str) -> Option<Bytes> {
        let cache = Arc::clone(self.of(role)?);
        let key = Key::new(key);
        if cache.backend.rests(&key) {
            self.0.metrics.asked(role, Outcome::Skipped, 0);
            return None;
        }
        let found = side::spawn(async move { cache.get(role, &key).await }).await;
        found.ok().flatten()
    }

    /// Gives a value to the cache, in a while and if there is room. Never waits. The memory behind the value is held until it is
    /// written, so a small part of a large buffer is better copied first.
    pub fn put(&self, role: Role, key: &str, value: Bytes) {
        let Some(cache) = self.of(role) else { return };
        let bytes = value.len();
        let problem = if bytes > cache.value_bytes {
            Write::TooLarge
        } else if !self
            .0
            .writer
            .put(Arc::clone(cache), role, Key::new(key), value)
        {
            Write::Dropped
        } else {
            return;
        };
        self.0.metrics.written(role, problem, bytes);
    }

    /// Takes a value out of the cache. One that still waits to be written comes into it later.
    pub async fn remove(&self, role: Role, key: &str) {
        let Some(cache) = self.of(role) else { return };
        let (cache, key) = (Arc::clone(cache), Key::new(key));
        // Cancelled only when the process ends.
        let _ = side::spawn(async move { cache.remove(role, &key).await }).await;
    }
}
