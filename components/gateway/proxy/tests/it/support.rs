//! A gateway and its components on one shard, on loopback.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;

use bytes::Bytes;
use http::{Request, StatusCode};
use vivace_config::Config;
use vivace_distributor::HttpReceiver;
use vivace_gateway_proxy::{AssertionVerifier, ClusterKeys, ReverseProxy, Upstreams};
use vivace_protocol::access::{Endpoint, Grant, Need, Part, Tenants, table};
use vivace_protocol::internal::{Gap, Policy};
use vivace_shards::grpc::{Call, Sender, Server};
use vivace_shards::http::client::{Client, Version};
use vivace_shards::http::{
    Asking, Check, Methods, Pass, Rejection, RequestContext, Router, ServerOptions, response, serve,
};
use vivace_shards::net::{ListenOptions, TcpListener};
use vivace_shards::shutdown::Signal;
use vivace_shards::{BoxError, Class, Task, spawn};
use vivace_tenants::{Authority, TableGate, TenantHeader};
use vivace_traceql::{AccessFilter, Selector};

pub type Result<T = ()> = std::result::Result<T, BoxError>;

pub const OLD: &str = "an old key with at least 32 characters";
pub const NEW: &str = "a new key with at least 32 characters";
pub const SEARCH: &str = "/tempopb.StreamingQuerier/Search";

/// The file is removed at once, which keeps the keys as they are.
pub fn keys(lines: &[&str]) -> ClusterKeys {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, lines.join("\n")).unwrap();
    ClusterKeys::open(file.path().to_str().unwrap()).unwrap()
}

pub fn cart() -> AccessFilter {
    let selector = Selector::parse(r#"{ resource.service.name = "cart" }"#).unwrap();
    AccessFilter::any_of([&selector]).unwrap()
}

/// Grants tenant `a`: all of it to the bearer `all`, and one service to `cart`.
struct Bearers;

impl Authority for Bearers {
    fn check<'a>(
        &'a self,
        endpoint: &'static Endpoint,
        _: Need,
        request: &'a Asking<'a>,
    ) -> Check<'a> {
        let mut grant = Grant::unauthenticated((endpoint.tenants != Tenants::None).then_some("a"));
        match request
            .headers
            .get("authorization")
            .map(|value| value.as_bytes())
        {
            Some(b"all") => {}
            Some(b"cart") => grant.callers[0].policy = Policy::only(cart()),
            _ => return Check::Now(Err(Rejection::unauthenticated("missing", "no token"))),
        }
        Check::Now(Ok(Pass::of(Rc::new(grant))))
    }
}

/// Serves until it is dropped, which cuts its connections.
pub struct Running {
    pub address: SocketAddr,
    /// Requests that have reached a handler.
    pub served: Rc<Cell<u32>>,
    pub status: Rc<Cell<StatusCode>>,
    /// What its responses lack.
    pub gap: Rc<Cell<Option<Gap>>>,
    _task: Task<()>,
}

fn run(
    address: &str,
    router: impl FnOnce(Rc<Cell<u32>>, Rc<Cell<StatusCode>>) -> Result<Router>,
) -> Result<Running> {
    let listener = TcpListener::bind(address.parse()?, ListenOptions::default())?;
    let (served, status) = (Rc::default(), Rc::new(Cell::new(StatusCode::OK)));
    let router = Rc::new(router(Rc::clone(&served), Rc::clone(&status))?);
    Ok(Running {
        address: listener.local_addr()?,
        served,
        status,
        gap: Rc::default(),
        _task: spawn(Class::Query, async {
            serve(listener, router, ServerOptions::default(), Signal::new())
                .await
                .unwrap();
        }),
    })
}

pub fn verifier(key: &str, enforce: bool) -> Rc<dyn Authority> {
    let mut config = Config::default();
    (config.multitenancy_enabled, config.gateway.enforce) = (true, enforce);
    Rc::new(AssertionVerifier::new(&config, keys(&[key])))
}

/// As a component without `gateway.enabled`.
pub fn believer(multitenancy: bool) -> Rc<dyn Authority> {
    Rc::new(TenantHeader::new(multitenancy, true))
}

fn describe(grant: &Grant) -> String {
    format!("{} restricted={}", grant.tenant(), grant.is_restricted())
}

pub fn component(authority: Rc<dyn Authority>) -> Result<Running> {
    component_at("127.0.0.1:0", authority)
}

/// Answers with what it has got, a line each: grant, method and target, header names, body.
pub fn component_at(address: &str, authority: Rc<dyn Authority>) -> Result<Running> {
    let gap = Rc::<Cell<Option<Gap>>>::default();
    let running = run(address, |served, status| {
        let mut router = Router::new(Rc::new(TableGate::new(authority, "")));
        let paths = [
            "/api/search",
            "/api/search/tag/{*tagName}/values",
            "/adaptive-traces/api/v1/policies",
            table::OTLP_HTTP,
        ];
        for path in paths {
            let (served, status, gap) = (Rc::clone(&served), Rc::clone(&status), Rc::clone(&gap));
            router = router.route(
                Methods::Any,
                path,
                "any",
                async move |mut request: RequestContext| {
                    served.update(|count| count + 1);
                    let body = request.body.collect(1 << 20).await.unwrap();
                    let mut names: Vec<_> =
                        request.headers.keys().map(|name| name.as_str()).collect();
                    names.sort_unstable();
                    let lines = [
                        describe(&request.grant::<Grant>().unwrap()),
                        format!("{} {}", request.method, request.target()),
                        names.join(" "),
                        String::from_utf8_lossy(&body).into_owned(),
                    ];
                    let mut response = response::text(status.get(), lines.join("\n"));
                    if let Some(gap) = gap.get() {
                        let name = gap.to_string().parse().unwrap();
                        response.headers_mut().insert(Gap::HEADER, name);
                    }
                    response
                },
            );
        }
        let echo = async |call: Call| Ok(call.message);
        let grpc = Server::new()
            .unary("/vivace.Peer/Ask", echo)
            .unary(table::OTLP_GRPC, async |call: Call| {
                let is_signed = call.grant::<Grant>()?.principal.mode == "assertion";
                Ok(format!("{} bytes, signed={is_signed}", call.message.len()).into())
            })
            .server_streaming(SEARCH, async |call: Call, sender: Sender| {
                sender
                    .send(describe(&*call.grant::<Grant>()?).into())
                    .await?;
                if call.message == "endless" {
                    std::future::pending::<()>().await;
                }
                Ok(())
            });
        Ok(router.mount_grpc(grpc))
    })?;
    Ok(Running { gap, ..running })
}

/// A gateway whose components are all at these addresses. It takes writes of 1,000 bytes.
pub fn gateway(addresses: &str) -> Result<Running> {
    let mut config = Config::default();
    let to = &mut config.gateway.upstreams;
    (to.distributor.http_address, to.distributor.grpc_address) =
        (addresses.into(), addresses.into());
    to.query_frontend = to.distributor.clone();
    let upstreams = Upstreams::new(&config)?;
    let forwarder = ReverseProxy::new(&config, &upstreams, keys(&[NEW, OLD]), table::OTLP_HTTP);
    spawn(Class::Background, async move { upstreams.resolve().await }).detach();
    run("127.0.0.1:0", |_, _| {
        let router = Router::new(Rc::new(TableGate::new(Rc::new(Bearers), "")));
        let otlp = forwarder.otlp_routes(&HttpReceiver::default(), 1000)?;
        let router = forwarder.add_api(otlp.into_iter().fold(router, Router::add_route), "")?;
        let parts = [Part::Receiver, Part::QueryFrontend, Part::BackendScheduler];
        let add = |server, part| forwarder.add_methods(server, part, 1000);
        Ok(router.mount_grpc(parts.into_iter().fold(Server::new(), add)))
    })
}

impl Running {
    /// Over HTTP/1.1, with the bearer `who`.
    pub async fn send(
        &self,
        who: &str,
        request: http::request::Builder,
        body: &str,
    ) -> Result<http::Response<String>> {
        let request = request.header("authorization", who);
        let request = request.body(Bytes::copy_from_slice(body.as_bytes()))?;
        let client = Client::connect(self.address, Version::Http1).await?;
        let answer = client.send(request).await?;
        Ok(answer.map(|body| String::from_utf8_lossy(&body).into_owned()))
    }

    pub async fn search(&self, who: &str) -> Result<u16> {
        let answer = self.send(who, Request::get("/api/search"), "").await?;
        Ok(answer.status().as_u16())
    }

    pub async fn grpc(&self) -> Result<vivace_shards::grpc::client::Client> {
        let http = Client::connect(self.address, Version::Http2).await?;
        Ok(vivace_shards::grpc::client::Client::new(http))
    }
}
