//! The addresses of the endpoint, and a shard's connections to them.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use vivace_shards::dns::{Address, LookupError, Resolver};
use vivace_shards::event::Lock;
use vivace_shards::http::client::{Client, ClientOptions, Version};
use vivace_shards::time::{Instant, timeout};
use vivace_shards::{Class, Task, rand, spawn};

use crate::limits::{
    CONNECTION_AGE, CONNECTION_IDLE, IN_FLIGHT_REQUESTS, MAX_ADDRESS_BACKOFF, MIN_ADDRESS_BACKOFF,
    RESOLVE_AFTER_FAILURE, RESOLVE_INTERVAL,
};
use crate::settings::{ExporterSettings, Target};

#[derive(Clone)]
pub(crate) struct Connection {
    pub client: Client,
    opened: Instant,
    used: Instant,
}

impl Connection {
    fn is_usable(&self, now: Instant) -> bool {
        now - self.used < CONNECTION_IDLE
            && now - self.opened < CONNECTION_AGE
            && self.client.is_open()
    }
}

/// One address of the endpoint.
pub(crate) struct Backend {
    address: SocketAddr,
    /// HTTP/1.1: the idle connections, the last used at the end. HTTP/2: the one that all requests share.
    connections: RefCell<Vec<Connection>>,
    connecting: Lock,
    backoff: RefCell<Option<Backoff>>,
}

/// The last failure of an address.
struct Backoff {
    since: Instant,
    length: Duration,
    why: String,
}

impl Backend {
    fn new(address: SocketAddr) -> Self {
        Self {
            address,
            connections: RefCell::default(),
            connecting: Lock::default(),
            backoff: RefCell::default(),
        }
    }

    fn is_backing_off(&self, now: Instant) -> bool {
        let backoff = self.backoff.borrow();
        (backoff.as_ref()).is_some_and(|backoff| now - backoff.since < backoff.length)
    }

    /// Closes the connections that are not in use. Requests in flight keep theirs.
    pub fn disconnect(&self) {
        self.connections.take();
    }

    /// Other addresses are preferred for a while.
    pub fn failed(&self, why: &str) {
        let now = Instant::now();
        let length = match &*self.backoff.borrow() {
            None => MIN_ADDRESS_BACKOFF,
            Some(last) if now - last.since < last.length => last.length,
            Some(last) => (last.length * 2).min(MAX_ADDRESS_BACKOFF),
        };
        self.backoff.replace(Some(Backoff {
            since: now,
            length,
            why: why.to_owned(),
        }));
        self.disconnect();
    }
}

/// The result of the last successful lookup, shared with the task that renews it.
struct Backends {
    name: Address,
    resolver: Resolver,
    known: RefCell<Vec<Rc<Backend>>>,
}

impl Backends {
    async fn resolve(&self) -> Result<(), LookupError> {
        let addresses = self.resolver.resolve(&self.name).await?;
        let old = self.known.take();
        let backend = |address| match old.iter().find(|backend| backend.address == address) {
            Some(backend) => Rc::clone(backend),
            None => Rc::new(Backend::new(address)),
        };
        self.known
            .replace(addresses.into_iter().map(backend).collect());
        Ok(())
    }
}

pub(crate) struct Pool {
    backends: Rc<Backends>,
    options: ClientOptions,
    turn: Cell<usize>,
    resolved: Cell<Instant>,
    resolving: RefCell<Option<Task<()>>>,
}

impl Pool {
    pub fn new(settings: &ExporterSettings) -> Self {
        let version = match settings.target {
            Target::Grpc(_) => Version::Http2,
            Target::Http(_) => Version::Http1,
        };
        Self {
            backends: Rc::new(Backends {
                name: settings.address.clone(),
                resolver: settings.resolver,
                known: RefCell::default(),
            }),
            options: ClientOptions {
                tls: settings.tls.clone(),
                connect_timeout: settings.timeout,
                ..ClientOptions::new(version)
            },
            turn: Cell::new(rand::below(1 << 16) as usize),
            resolved: Cell::new(Instant::now()),
            resolving: RefCell::default(),
        }
    }

    /// All addresses in the order in which one request tries them: round-robin, those that failed lately at the end.
    pub async fn candidates(&self) -> Result<Vec<Rc<Backend>>, LookupError> {
        if self.backends.known.borrow().is_empty() {
            self.resolved.set(Instant::now());
            self.backends.resolve().await?;
        }
        let now = Instant::now();
        let mut all = self.backends.known.borrow().clone();
        all.sort_by_key(|backend| backend.is_backing_off(now));
        let healthy = all.partition_point(|backend| !backend.is_backing_off(now));
        self.renew(match healthy == all.len() {
            true => RESOLVE_INTERVAL,
            false => RESOLVE_AFTER_FAILURE,
        });
        let turn = self.turn.replace(self.turn.get().wrapping_add(1));
        let (healthy, failed) = all.split_at_mut(healthy);
        for group in [healthy, failed] {
            group.rotate_left(turn.checked_rem(group.len()).unwrap_or(0));
        }
        Ok(all)
    }

    /// Resolves the name again in the background. The known addresses stay in use meanwhile, and if DNS is down.
    fn renew(&self, interval: Duration) {
        if self.resolved.get().elapsed() < interval || self.backends.name.literal().is_some() {
            return;
        }
        let mut resolving = self.resolving.borrow_mut();
        if resolving.as_ref().is_some_and(|task| !task.is_finished()) {
            return;
        }
        self.resolved.set(Instant::now());
        let backends = Rc::clone(&self.backends);
        *resolving = Some(spawn(Class::Ingest, async move {
            if let Err(error) = backends.resolve().await {
                tracing::debug!(%error, "failed to resolve the forward endpoint; keeping its addresses");
            }
        }));
    }

    fn is_multiplexed(&self) -> bool {
        self.options.version == Version::Http2
    }

    fn reuse(&self, backend: &Backend) -> Option<Connection> {
        let now = Instant::now();
        let mut connections = backend.connections.borrow_mut();
        connections.retain(|connection| connection.is_usable(now));
        if !self.is_multiplexed() {
            return connections.pop();
        }
        let shared = connections.last_mut()?;
        shared.used = now;
        Some(shared.clone())
    }

    /// A connection for one request, or why there is none within `limit`.
    pub async fn connect(&self, backend: &Backend, limit: Duration) -> Result<Connection, String> {
        if let Some(connection) = self.reuse(backend) {
            return Ok(connection);
        }
        let opened = timeout(limit, self.open(backend)).await;
        let opened = opened.unwrap_or_else(|_| {
            Err(format!(
                "failed to connect to {}: timed out",
                backend.address
            ))
        });
        opened.inspect_err(|why| backend.failed(why))
    }

    async fn open(&self, backend: &Backend) -> Result<Connection, String> {
        if !self.is_multiplexed() {
            return self.dial(backend).await;
        }
        let began = Instant::now();
        let _connecting = backend.connecting.hold().await;
        // Requests that waited share the result of the attempt before them.
        if let Some(connection) = self.reuse(backend) {
            return Ok(connection);
        }
        if let Some(backoff) = &*backend.backoff.borrow()
            && backoff.since > began
        {
            return Err(backoff.why.clone());
        }
        let connection = self.dial(backend).await?;
        backend.connections.replace(vec![connection.clone()]);
        Ok(connection)
    }

    async fn dial(&self, backend: &Backend) -> Result<Connection, String> {
        let client = Client::connect_with(backend.address, self.options.clone()).await;
        let now = Instant::now();
        Ok(Connection {
            client: client.map_err(|error| error.to_string())?,
            opened: now,
            used: now,
        })
    }

    /// Takes a connection back after its response was read to the end.
    pub fn release(&self, backend: &Backend, mut connection: Connection) {
        backend.backoff.take();
        let most =
            (IN_FLIGHT_REQUESTS as usize).div_ceil(self.backends.known.borrow().len().max(1));
        let mut idle = backend.connections.borrow_mut();
        if !self.is_multiplexed() && idle.len() < most {
            connection.used = Instant::now();
            idle.push(connection);
        }
    }
}
