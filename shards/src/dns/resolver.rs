//! From an [`Address`] to socket addresses.

use std::future::Future;
use std::net::{IpAddr, SocketAddr};

use futures_util::future::join_all;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{LookupIpStrategy, NameServerConfig, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{RData, RecordType};
use vivace_boxed::boxed;
use vivace_sort::ColdSort;

use super::address::{Address, Discovery};
use super::system;
use crate::limits::{DNS_ADDRESSES, DNS_TIMEOUT};
use crate::side;

/// A name that has no address at the moment. A retry may succeed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("failed to resolve {name}: {why}")]
pub struct LookupError {
    name: String,
    why: String,
}

/// Looks names up, from a shard or any other thread. It caches nothing. The default uses the system's configuration.
#[derive(Clone, Copy, Debug, Default)]
pub struct Resolver {
    name_server: Option<SocketAddr>,
}

impl Resolver {
    /// Asks this DNS server only.
    pub fn with_name_server(server: SocketAddr) -> Self {
        Self {
            name_server: Some(server),
        }
    }

    /// Every socket address behind an address: at least one, each once, sorted with IPv4 first. Targets of SRV records that do not
    /// resolve are left out, unless none does.
    #[boxed(Send)]
    pub async fn resolve(self, address: &Address) -> Result<Vec<SocketAddr>, LookupError> {
        let resolver = address.name_server.map_or(self, Self::with_name_server);
        let targets = resolver.targets(address).await?;
        let lookups = targets.iter().map(|target| resolver.ips(&target.host));
        let (mut found, mut failure) = (Vec::new(), None);
        for (target, ips) in targets.iter().zip(join_all(lookups).await) {
            match ips {
                Ok(ips) => found.extend(ips.into_iter().map(|ip| SocketAddr::new(ip, target.port))),
                Err(error) => failure = Some(error),
            }
        }
        found.cold_sort();
        found.dedup();
        found.truncate(DNS_ADDRESSES);
        match failure {
            Some(error) if found.is_empty() => Err(error),
            _ => Ok(found),
        }
    }

    /// The hosts and ports of the SRV records of an address, or the address itself if it names no SRV records.
    #[boxed(Send)]
    pub async fn targets(self, address: &Address) -> Result<Vec<Address>, LookupError> {
        if matches!(address.discovery, Discovery::Static | Discovery::Host) {
            return Ok(vec![address.clone()]);
        }
        let (name, port) = (address.host.clone(), address.port);
        let lookup = async move {
            let found = self.client()?.lookup(name, RecordType::SRV).await;
            let found = found.map_err(|error| error.to_string())?;
            let targets = found
                .answers()
                .iter()
                .filter_map(|record| match &record.data {
                    RData::SRV(srv) if !srv.target.is_root() => Some(Address {
                        discovery: Discovery::Static,
                        host: srv.target.to_ascii(),
                        port: if port == 0 { srv.port } else { port },
                        name_server: None,
                    }),
                    _ => None,
                });
            Ok(targets.take(DNS_ADDRESSES).collect())
        };
        run(&address.host, lookup).await
    }

    async fn ips(self, host: &str) -> Result<Vec<IpAddr>, LookupError> {
        if let Ok(ip) = host.parse() {
            return Ok(vec![ip]);
        }
        let name = host.to_owned();
        let lookup = async move {
            if self.name_server.is_none() {
                return system::lookup(&name).await;
            }
            let found = self.client()?.lookup_ip(name).await;
            Ok(found.map_err(|error| error.to_string())?.iter().collect())
        };
        run(host, lookup).await
    }

    /// Made for each lookup: the system's configuration may change, and cached answers would hide new servers.
    fn client(self) -> Result<TokioResolver, String> {
        let mut builder = match self.name_server {
            None => TokioResolver::builder_tokio().map_err(|error| error.to_string())?,
            Some(address) => {
                let mut server = NameServerConfig::udp_and_tcp(address.ip());
                for connection in &mut server.connections {
                    connection.port = address.port();
                }
                let config = ResolverConfig::from_name_servers(vec![server]);
                TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
            }
        };
        builder.options_mut().ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
        builder.build().map_err(|error| error.to_string())
    }
}

/// Runs a lookup on the side runtime, for a bounded time. Finding nothing is an error.
async fn run<T: Send + 'static>(
    name: &str,
    lookup: impl Future<Output = Result<Vec<T>, String>> + Send + 'static,
) -> Result<Vec<T>, LookupError> {
    let why = if crate::context::in_sim() {
        "the simulated network has no DNS".to_owned()
    } else {
        match side::spawn(async { tokio::time::timeout(DNS_TIMEOUT, lookup).await }).await {
            Ok(Ok(Ok(found))) if !found.is_empty() => return Ok(found),
            Ok(Ok(Ok(_))) => "no records".to_owned(),
            Ok(Ok(Err(why))) => why,
            Ok(Err(_)) => format!("timed out after {DNS_TIMEOUT:?}"),
            Err(error) => error.to_string(),
        }
    };
    let name = name.to_owned();
    Err(LookupError { name, why })
}
