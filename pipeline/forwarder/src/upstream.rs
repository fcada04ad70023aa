//! One shard's connections to the instances of a component, and the choice between them.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use tokio::sync::Mutex;
use vivace_protocol::access::Part;
use vivace_shards::http::client::{Client, ClientOptions, Version};
use vivace_shards::time::Instant;
use vivace_shards::{Class, tls};

use crate::addresses::{Addresses, Instance};
use crate::limits::{CONNECT_TIMEOUT, CONNECTION_WINDOW, REST, SILENCE, STREAM_WINDOW};

pub(crate) struct Upstream {
    pub addresses: Arc<Addresses>,
    tls: Option<tls::Client>,
    /// The addresses that `backends` were made for.
    known: RefCell<Arc<Vec<Vec<Instance>>>>,
    backends: RefCell<Vec<Rc<Backend>>>,
    /// Equally busy instances take turns.
    turn: Cell<usize>,
}

/// One instance.
pub(crate) struct Backend {
    instance: Instance,
    /// Locked while connecting.
    client: Mutex<Option<Client>>,
    in_flight: Cell<usize>,
    failed_at: Cell<Option<Instant>>,
}

/// A request under way at an instance.
pub(crate) struct Lease(Rc<Backend>);

impl Upstream {
    pub fn new(addresses: Arc<Addresses>, tls: Option<tls::Client>) -> Self {
        Self {
            addresses,
            tls,
            known: RefCell::default(),
            backends: RefCell::default(),
            turn: Cell::new(0),
        }
    }

    /// The least busy instance but `tried`. One that has failed lately is taken only if all have.
    pub fn choose(&self, tried: Option<SocketAddr>) -> Option<Lease> {
        self.follow_addresses();
        let (backends, now) = (self.backends.borrow(), Instant::now());
        let turn = self.turn.replace(self.turn.get().wrapping_add(1));
        let (behind, ahead) = backends.split_at(turn.checked_rem(backends.len())?);
        let others = ahead.iter().chain(behind);
        let others = others.filter(|one| Some(one.instance.0) != tried);
        let chosen = others.min_by_key(|one| {
            let is_resting = one.failed_at.get().is_some_and(|at| now < at + REST);
            (is_resting, one.in_flight.get())
        })?;
        chosen.in_flight.update(|count| count + 1);
        Some(Lease(Rc::clone(chosen)))
    }

    /// Instances that are gone keep their connections until their requests have ended.
    fn follow_addresses(&self) {
        let current = self.addresses.current();
        if Arc::ptr_eq(&current, &self.known.borrow()) {
            return;
        }
        let old = self.backends.take();
        let backend = |instance: &Instance| match old.iter().find(|one| one.instance == *instance) {
            Some(known) => Rc::clone(known),
            None => Rc::new(Backend {
                instance: instance.clone(),
                client: Mutex::new(None),
                in_flight: Cell::new(0),
                failed_at: Cell::new(None),
            }),
        };
        (self.backends).replace(current.iter().flatten().map(backend).collect());
        self.known.replace(current);
    }

    /// The instance's connection, made now if it has none.
    pub async fn client(&self, lease: &Lease) -> Result<Client, String> {
        let backend = &*lease.0;
        let failed_before = backend.failed_at.get();
        let mut client = backend.client.lock().await;
        if let Some(open) = client.as_ref().filter(|client| client.is_open()) {
            return Ok(open.clone());
        }
        // Those who have waited for an attempt share its failure, instead of trying one after the other.
        if backend.failed_at.get() != failed_before {
            return Err("failed to connect".to_owned());
        }
        let (address, host) = &backend.instance;
        let name = self.tls.as_ref().map(|tls| tls.name_of(host)).transpose();
        let name = name.map_err(|error| error.to_string())?;
        let options = ClientOptions {
            tls: self.tls.as_ref().map(|tls| tls.config.clone()).zip(name),
            connect_timeout: CONNECT_TIMEOUT,
            max_silence: Some(SILENCE),
            stream_window: STREAM_WINDOW,
            connection_window: CONNECTION_WINDOW,
            class: match self.addresses.part {
                Part::Receiver => Class::Ingest,
                _ => Class::Query,
            },
            ..ClientOptions::new(Version::Http2)
        };
        let made = Client::connect_with(*address, options).await;
        let made = made.inspect_err(|_| lease.failed());
        Ok(client
            .insert(made.map_err(|error| error.to_string())?)
            .clone())
    }
}

impl Lease {
    pub fn address(&self) -> SocketAddr {
        self.0.instance.0
    }

    /// The instance rests for a while.
    pub fn failed(&self) {
        self.0.failed_at.set(Some(Instant::now()));
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.0.in_flight.update(|count| count - 1);
    }
}
