//! A querier registers with the query frontends, and renews that periodically.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use futures_util::future::join_all;
use vivace_boxed::boxed;
use vivace_config::Config;
use vivace_limits::Throttle;
use vivace_shards::Class;
use vivace_shards::dns::host_of;
use vivace_shards::grpc::client::{CallOptions, Client};
use vivace_shards::http::client::{Client as Http, ClientOptions, Version};
use vivace_shards::shutdown::Signal;
use vivace_shards::time::{Instant, sleep, timeout};
use vivace_shards::tls;

use crate::{JOIN, JoinMessage, addresses_of};

/// Between two calls.
const PERIOD: Duration = Duration::from_secs(3);
/// For a call, and for finding out whom to call.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until `stop`; then the front ends are told that this querier leaves. `listening`: the address of its gRPC listener.
#[boxed]
pub async fn register(
    config: &Config,
    listening: Option<IpAddr>,
    tls: Option<tls::Client>,
    stop: Signal,
) {
    let names = config.querier.frontend_worker.frontend_address.split(',');
    let names: Vec<&str> = names.filter(|name| !name.trim().is_empty()).collect();
    if names.is_empty() {
        tracing::error!(
            msg = "this querier has no query frontend and will receive no queries; set querier.frontend_worker.frontend_address"
        );
        return stop.wait().await;
    }
    let mut joining = JoinMessage {
        address: listening.filter(|address| !address.is_unspecified()),
        port: config.server.grpc_listen_port,
        leaves: false,
    };
    let mut frontends = Frontends {
        tls,
        named: BTreeMap::new(),
        clients: BTreeMap::new(),
        lines: Throttle::per_second(1),
    };
    loop {
        joining.leaves = stop.is_set();
        if !joining.leaves {
            frontends.find(&names).await;
        }
        frontends.tell(&joining).await;
        if joining.leaves {
            return;
        }
        let _ = timeout(PERIOD, stop.wait()).await;
        // Many queriers that begin together should not stay together.
        sleep(Duration::from_millis(vivace_shards::rand::below(50))).await;
    }
}

/// Those that the configuration names.
struct Frontends<'n> {
    tls: Option<tls::Client>,
    /// The addresses of each name when it last had some.
    named: BTreeMap<&'n str, Vec<SocketAddr>>,
    /// Connections that are open.
    clients: BTreeMap<SocketAddr, Client>,
    lines: Throttle,
}

impl<'n> Frontends<'n> {
    /// Looks the names up. One that can't be found at the moment keeps its addresses.
    async fn find(&mut self, names: &[&'n str]) {
        let found = names.iter().map(async |name| {
            let found = timeout(CALL_TIMEOUT, addresses_of(name)).await;
            let found = found.unwrap_or_else(|_| Err("DNS lookup timed out".to_owned()));
            (*name, found)
        });
        for (name, found) in join_all(found).await {
            match found {
                Ok(addresses) => {
                    self.named.insert(name, addresses);
                }
                Err(why) => self.warn(name, &why),
            }
        }
    }

    /// Calls all of them at once, so that none waits for another one's silence.
    async fn tell(&mut self, joining: &JoinMessage) {
        let mut all = BTreeMap::new();
        for (name, addresses) in &self.named {
            all.extend(addresses.iter().map(|address| (*address, host_of(name))));
        }
        let mut clients = std::mem::take(&mut self.clients);
        let told = all.into_iter().map(|(address, host)| {
            let (open, tls) = (clients.remove(&address), self.tls.as_ref());
            async move { (address, tell(open, address, host, tls, joining).await) }
        });
        for (address, told) in join_all(told).await {
            match told {
                Ok(client) => {
                    self.clients.insert(address, client);
                }
                Err(why) => self.warn(&address.to_string(), &why),
            }
        }
    }

    fn warn(&mut self, frontend: &str, why: &str) {
        if let Some(suppressed) = self.lines.pass(Instant::now().as_nanos()) {
            tracing::warn!(
                frontend,
                error = why,
                suppressed,
                "failed to register with a query frontend; retrying; check querier.frontend_worker.frontend_address"
            );
        }
    }
}

/// Gives back the connection, if it can be used again.
async fn tell(
    open: Option<Client>,
    frontend: SocketAddr,
    host: &str,
    tls: Option<&tls::Client>,
    joining: &JoinMessage,
) -> Result<Client, String> {
    let client = match open.filter(Client::is_open) {
        Some(client) => client,
        None => {
            let name = tls.map(|tls| tls.name_of(host)).transpose();
            let name = name.map_err(|error| error.to_string())?;
            let options = ClientOptions {
                class: Class::Background,
                connect_timeout: CALL_TIMEOUT,
                tls: tls.map(|tls| tls.config.clone()).zip(name),
                ..ClientOptions::new(Version::Http2)
            };
            let http = Http::connect_with(frontend, options).await;
            Client::new(http.map_err(|error| error.to_string())?)
        }
    };
    let options = CallOptions {
        timeout: Some(CALL_TIMEOUT),
        ..CallOptions::default()
    };
    let joining = JoinMessage {
        address: (joining.address).filter(|own| is_reachable(*own, frontend.ip())),
        ..*joining
    };
    let told = client.unary(JOIN, joining.encode(), &options).await;
    told.map_err(|status| status.to_string())?;
    Ok(client)
}

/// A frontend on another host would call itself at a loopback address. It gets none, and calls the source address, where a sidecar may listen.
fn is_reachable(own: IpAddr, frontend: IpAddr) -> bool {
    // Only addresses of this host can be bound.
    !own.is_loopback() || frontend.is_loopback() || UdpSocket::bind((frontend, 0)).is_ok()
}
