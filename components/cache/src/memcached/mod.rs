//! Several servers of memcached, each with a part of the keys.

mod connection;
mod idle;
mod pick;
mod server;
mod settings;
mod source;

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};
use vivace_config::blocks::cache;
use vivace_shards::SharedThrottle;
use vivace_shards::dns::{Address, Resolver};

use self::server::Server;
use self::settings::Settings;
use self::source::{servers_of, sources, static_server};
use crate::backend::Request;
use crate::entry::Key;
use crate::error::{Error, Failure};
use crate::limits::{LOOKUP, LOOKUP_AGAIN, SERVERS};
use crate::settings::positive;

pub struct Memcached {
    servers: Arc<Servers>,
    /// Looks the servers up again and again.
    updates: AbortHandle,
}

impl Drop for Memcached {
    fn drop(&mut self) {
        self.updates.abort();
    }
}

impl Memcached {
    /// What [`Memcached::start`] would refuse.
    pub fn check(key: &str, of: &cache::Memcached) -> Result<(), Error> {
        positive(key, "update_interval", of.update_interval)?;
        sources(key, of)?;
        Settings::new(key, of)?;
        Ok(())
    }

    /// `key` is that of the configuration.
    pub fn start(
        key: &str,
        of: &cache::Memcached,
        resolver: Resolver,
        runtime: &Handle,
    ) -> Result<Self, Error> {
        let interval = positive(key, "update_interval", of.update_interval)?;
        let sources = sources(key, of)?;
        let servers = Arc::new(Servers {
            settings: Arc::new(Settings::new(key, of)?),
            current: RwLock::default(),
        });
        let known = sources.iter().map(static_server);
        if let Some(known) = known.collect::<Option<Vec<_>>>() {
            servers.set(known);
        }
        let updates = runtime.spawn(update(Arc::clone(&servers), sources, resolver, interval));
        Ok(Self {
            servers,
            updates: updates.abort_handle(),
        })
    }

    /// Whether the server of this key is left alone, or there is none.
    pub fn rests(&self, key: &Key) -> bool {
        self.servers.of(key).is_none_or(|server| server.rests())
    }

    pub async fn ask(&self, key: &Key, request: Request<'_>) -> Result<Option<Bytes>, Failure> {
        let server = self.servers.of(key).ok_or(Failure::NoServer)?;
        server.ask(key, request).await
    }
}

struct Servers {
    settings: Arc<Settings>,
    /// In their natural order.
    current: RwLock<Arc<[Arc<Server>]>>,
}

impl Servers {
    fn current(&self) -> Arc<[Arc<Server>]> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Who has this key.
    fn of(&self, key: &Key) -> Option<Arc<Server>> {
        let servers = self.current();
        if servers.is_empty() {
            return None;
        }
        let place = match self.settings.consistent_hash {
            true => pick::jump(key.hash(), servers.len()),
            false => (key.hash() % servers.len() as u64) as usize,
        };
        servers.get(place).cloned()
    }

    /// Those that stay keep their connections, and what is known of them.
    fn set(&self, mut addresses: Vec<String>) {
        addresses.sort_by(|a, b| pick::natural(a, b));
        addresses.dedup();
        addresses.truncate(SERVERS);
        let old = self.current();
        if old.iter().map(|server| server.address()).eq(&addresses) {
            return;
        }
        tracing::info!(servers = ?addresses, "memcached server list updated");
        let servers = addresses.into_iter().map(|address| {
            let known = old.iter().find(|server| server.address() == address);
            let new = || Arc::new(Server::new(address.clone(), &self.settings));
            known.map_or_else(new, Arc::clone)
        });
        let servers = servers.collect();
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = servers;
    }
}

/// Runs for ever.
async fn update(
    servers: Arc<Servers>,
    sources: Vec<Address>,
    resolver: Resolver,
    interval: Duration,
) {
    let is_fixed = sources.iter().all(|source| static_server(source).is_some());
    let mut found = vec![Vec::new(); sources.len()];
    let throttle = SharedThrottle::per_minute(1);
    loop {
        let mut pause = interval;
        if !is_fixed {
            let looked_up = timeout(LOOKUP, look_up(&sources, resolver, &mut found)).await;
            let looked_up =
                looked_up.unwrap_or_else(|_| Err(format!("timed out after {LOOKUP:?}")));
            if let Err(error) = looked_up {
                throttle.log(|suppressed| {
                    tracing::warn!(
                        error,
                        suppressed,
                        "failed to resolve memcached servers; retrying; check the cache's host or addresses"
                    );
                });
                pause = interval.min(LOOKUP_AGAIN);
            }
            servers.set(found.concat());
        }
        sleep(pause).await;
        servers
            .current()
            .iter()
            .for_each(|server| server.clear_unused());
    }
}

/// What cannot be found stays as it was.
async fn look_up(
    sources: &[Address],
    resolver: Resolver,
    found: &mut [Vec<String>],
) -> Result<(), String> {
    let looked_up = join_all(sources.iter().map(|source| servers_of(source, resolver))).await;
    let mut problems = Vec::new();
    for (servers, found) in looked_up.into_iter().zip(found) {
        match servers {
            Ok(servers) => *found = servers,
            Err(error) => problems.push(error),
        }
    }
    if problems.is_empty() {
        return Ok(());
    }
    Err(problems.join("; "))
}
