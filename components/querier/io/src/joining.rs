//! A querier tells the query front ends of itself, again and again.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use futures_util::future::join_all;
use vivace_boxed::boxed;
use vivace_config::Config;
use vivace_limits::Throttle;
use vivace_shards::Class;
use vivace_shards::grpc::client::{CallOptions, Client};
use vivace_shards::http::client::{Client as Http, ClientOptions, Version};
use vivace_shards::shutdown::Signal;
use vivace_shards::time::{Instant, sleep, timeout};
use vivace_shards::tls;

use crate::cluster::{JOIN, Joining, addresses_of, host_of};

/// Between two calls.
const PERIOD: Duration = Duration::from_secs(3);
/// For a call, and for finding out whom to call.
const CALL_MOST: Duration = Duration::from_secs(2);

/// Runs until `stop`; then the front ends are told that this querier leaves. `listening`: the address of its gRPC listener.
#[boxed]
pub async fn join(
    config: &Config,
    listening: Option<IpAddr>,
    tls: Option<tls::Client>,
    stop: Signal,
) {
    let names = config.querier.frontend_worker.frontend_address.split(',');
    let names: Vec<&str> = names.filter(|name| !name.trim().is_empty()).collect();
    if names.is_empty() {
        tracing::error!(
            msg = "this querier has no query frontend and will receive no queries",
            why = "querier.frontend_worker.frontend_address is not set"
        );
        return stop.wait().await;
    }
    let mut joining = Joining {
        address: listening.filter(|address| !address.is_unspecified()),
        port: config.server.grpc_listen_port,
        leaves: false,
    };
    let mut frontends = Frontends {
        tls,
        named: BTreeMap::new(),
        clients: BTreeMap::new(),
        lines: Throttle::new(1),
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
            let found = timeout(CALL_MOST, addresses_of(name)).await;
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
    async fn tell(&mut self, joining: &Joining) {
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
        if let Some(kept_back) = self.lines.pass(Instant::now().as_nanos()) {
            tracing::warn!(
                frontend,
                why,
                kept_back,
                "failed to register with a query frontend; retrying"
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
    joining: &Joining,
) -> Result<Client, String> {
    let client = match open.filter(Client::is_open) {
        Some(client) => client,
        None => {
            let name = tls.map(|tls| tls.name_of(host)).transpose();
            let name = name.map_err(|error| error.to_string())?;
            let options = ClientOptions {
                class: Class::Background,
                connect_timeout: CALL_MOST,
                tls: tls.map(|tls| tls.config.clone()).zip(name),
                ..ClientOptions::new(Version::Http2)
            };
            let http = Http::connect_with(frontend, options).await;
            Client::new(http.map_err(|error| error.to_string())?)
        }
    };
    let options = CallOptions {
        timeout: Some(CALL_MOST),
        ..CallOptions::default()
    };
    let joining = Joining {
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

#[cfg(test)]
mod tests {
    use std::rc::Rc;
    use std::sync::Arc;

    use vivace_shards::grpc::{Call, Server};
    use vivace_shards::http::{Router, ServerOptions, serve};
    use vivace_shards::net::{ListenOptions, TcpListener};
    use vivace_shards::sim::Sim;
    use vivace_shards::spawn;

    use super::*;
    use crate::cluster::Joined;

    /// A front end at an address of this machine; a deaf one never answers.
    fn frontend(
        address: SocketAddr,
        joined: &Arc<Joined>,
        is_deaf: bool,
    ) -> Result<(), vivace_shards::BoxError> {
        let joined = Arc::clone(joined);
        let server = Server::new().unary(JOIN, async move |call: Call| {
            if is_deaf {
                std::future::pending::<()>().await;
            }
            joined.heard(call.peer.ip(), &Joining::decode(&call.message)?)?;
            Ok(bytes::Bytes::new())
        });
        let listener = TcpListener::bind(address, ListenOptions::default())?;
        let serving = serve(
            listener,
            Rc::new(Router::open().mount_grpc(server)),
            ServerOptions::default(),
            Signal::new(),
        );
        spawn(Class::Query, serving).detach();
        Ok(())
    }

    #[test]
    fn a_front_end_does_not_wait_for_those_that_are_silent() {
        let run = Sim::new(1).run(|| async {
            let joined = Arc::<Joined>::default();
            let addresses: Vec<SocketAddr> =
                (1..=6).map(|port| ([127, 0, 0, 1], port).into()).collect();
            for address in &addresses {
                frontend(*address, &joined, *address != addresses[0])?;
            }
            let mut frontends = Frontends {
                tls: None,
                named: BTreeMap::from([("frontends:1", addresses)]),
                clients: BTreeMap::new(),
                lines: Throttle::new(1),
            };
            let mut joining = Joining {
                address: None,
                port: 9095,
                leaves: false,
            };
            for _ in 0..5 {
                frontends.tell(&joining).await;
                assert_eq!(joined.now().len(), 1);
                sleep(PERIOD).await;
                // It has not been silent for too long.
                assert_eq!(joined.now().len(), 1);
            }
            joining.leaves = true;
            frontends.tell(&joining).await;
            assert_eq!(joined.now().len(), 0);
            Ok(())
        });
        run.unwrap();
    }

    #[test]
    fn a_querier_announces_the_address_that_it_listens_on() {
        for (listening, announced) in [
            ([10, 1, 2, 3], Some([10, 1, 2, 3])),
            ([127, 0, 0, 9], Some([127, 0, 0, 9])),
            ([0, 0, 0, 0], None),
        ] {
            let run = Sim::new(1).run(move || async move {
                let joined = Arc::<Joined>::default();
                frontend(([127, 0, 0, 1], 1).into(), &joined, false)?;
                let _joining = spawn(Class::Background, async move {
                    let mut config = Config::default();
                    config.querier.frontend_worker.frontend_address = "127.0.0.1:1".into();
                    join(&config, Some(listening.into()), None, Signal::new()).await;
                });
                sleep(PERIOD).await;
                let source = [127, 0, 0, 1];
                let expected = SocketAddr::from((announced.unwrap_or(source), 9095));
                assert_eq!(joined.now(), [expected]);
                Ok(())
            });
            run.unwrap();
        }
    }
}
