//! Where the components are. Names are resolved in the background, once for all shards.

use std::net::SocketAddr;
use std::sync::{Arc, PoisonError, RwLock};

use futures_util::future::join_all;
use vivace_boxed::boxed;
use vivace_config::Config;
use vivace_protocol::access::Part;
use vivace_shards::client_keys;
use vivace_shards::dns::{Address, Resolver};
use vivace_shards::time::sleep;
use vivace_shards::tls;

use crate::limits::{FIRST_RESOLVE_INTERVAL, RESOLVE_INTERVAL};

/// A key of `gateway.upstreams` that can't be used.
#[derive(Debug, thiserror::Error)]
#[error("gateway.upstreams.{why}")]
pub struct UpstreamConfigError {
    why: String,
    /// On the machine where the configuration is used it may be there.
    pub is_missing_file: bool,
}

/// The components that a gateway forwards to.
pub struct Upstreams {
    pub(crate) all: Vec<Arc<Addresses>>,
    pub(crate) tls: Option<tls::Client>,
}

/// An instance, and the host name that its certificate must have.
pub(crate) type Instance = (SocketAddr, Arc<str>);

/// The HTTP or the gRPC ports of one component.
pub(crate) struct Addresses {
    /// Its key in the configuration, and its label in metrics.
    pub component: &'static str,
    pub part: Part,
    pub is_grpc: bool,
    names: Vec<Address>,
    /// The last good answer for each name.
    found: RwLock<Arc<Vec<Vec<Instance>>>>,
}

impl Upstreams {
    /// Reads the certificates. Nothing is looked up yet.
    pub fn new(config: &Config) -> Result<Self, UpstreamConfigError> {
        let to = &config.gateway.upstreams;
        let samplers = &to.sampler_gateway;
        // By configuration, not by health: an outage of the sampler gateways must not store everything.
        let receiver = match samplers.http_address.is_empty() && samplers.grpc_address.is_empty() {
            true => ("distributor", &to.distributor, Part::Receiver),
            false => ("sampler_gateway", samplers, Part::Receiver),
        };
        let components = [
            receiver,
            ("query_frontend", &to.query_frontend, Part::QueryFrontend),
            (
                "backend_scheduler",
                &to.backend_scheduler,
                Part::BackendScheduler,
            ),
        ];
        let mut all = Vec::new();
        for (component, upstream, part) in components {
            for (text, is_grpc) in [
                (&upstream.http_address, false),
                (&upstream.grpc_address, true),
            ] {
                all.push(Arc::new(Addresses::new(component, part, is_grpc, text)?));
            }
        }
        let keys = &to.tls.client;
        let tls = to
            .tls
            .tls_enabled
            .then(|| tls::Client::new(&client_keys!(keys)));
        let tls = tls.transpose().map_err(|error| UpstreamConfigError {
            why: error.to_string(),
            is_missing_file: error.source.is_missing_file(),
        })?;
        Ok(Self { all, tls })
    }

    /// Keeps the addresses up to date until it is dropped. One shard runs it.
    #[boxed]
    pub async fn resolve(&self) {
        let names = self.all.iter().flat_map(|addresses| {
            let names = addresses.names.iter().enumerate();
            let names = names.filter(|(_, name)| name.literal().is_none());
            names.map(|(index, name)| addresses.follow(index, name))
        });
        join_all(names).await;
    }

    /// Whether each name has had an address.
    pub fn are_resolved(&self) -> bool {
        let has_all = |one: &Arc<Addresses>| one.current().iter().all(|found| !found.is_empty());
        self.all.iter().all(has_all)
    }
}

impl Addresses {
    fn new(
        component: &'static str,
        part: Part,
        is_grpc: bool,
        text: &str,
    ) -> Result<Self, UpstreamConfigError> {
        let mut addresses = Self {
            component,
            part,
            is_grpc,
            names: Vec::new(),
            found: RwLock::default(),
        };
        let mut found = Vec::new();
        for text in text.split(',').filter(|text| !text.trim().is_empty()) {
            let name = Address::parse(text, None).map_err(|error| UpstreamConfigError {
                why: format!("{}: {error}", addresses.key()),
                is_missing_file: false,
            })?;
            found.push(instances(&name, name.literal()));
            addresses.names.push(name);
        }
        addresses.found = RwLock::new(Arc::new(found));
        Ok(addresses)
    }

    pub fn is_set(&self) -> bool {
        !self.names.is_empty()
    }

    /// Below `gateway.upstreams`.
    pub fn key(&self) -> String {
        let protocol = if self.is_grpc { "grpc" } else { "http" };
        format!("{}.{protocol}_address", self.component)
    }

    /// The same `Arc` for as long as nothing changes. It has an entry for each configured name.
    pub fn current(&self) -> Arc<Vec<Vec<Instance>>> {
        Arc::clone(&self.found.read().unwrap_or_else(PoisonError::into_inner))
    }

    async fn follow(&self, index: usize, name: &Address) {
        let mut was_failing = false;
        loop {
            let resolved = Resolver::default().resolve(name).await;
            if let (Err(error), false) = (&resolved, was_failing) {
                tracing::warn!(%error, upstream = self.key(), "failed to resolve an upstream; keeping its last addresses");
            }
            was_failing = resolved.is_err();
            if let Ok(now) = resolved.map(|found| instances(name, found))
                && now != self.current()[index]
            {
                tracing::info!(upstream = self.key(), %name, addresses = now.len(), "upstream addresses changed");
                let mut found = self.found.write().unwrap_or_else(PoisonError::into_inner);
                let mut all = Vec::clone(&found);
                all[index] = now;
                *found = Arc::new(all);
            }
            sleep(match self.current()[index].is_empty() {
                true => FIRST_RESOLVE_INTERVAL,
                false => RESOLVE_INTERVAL,
            })
            .await;
        }
    }
}

fn instances(name: &Address, found: impl IntoIterator<Item = SocketAddr>) -> Vec<Instance> {
    let host: Arc<str> = name.host.as_str().into();
    let found = found.into_iter();
    found.map(|address| (address, Arc::clone(&host))).collect()
}
