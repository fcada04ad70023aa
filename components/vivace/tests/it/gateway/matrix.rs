//! Every endpoint of the table is behind the gate on its real port. `components/gateway` has the matrix with all tenants and policies.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use vivace_protocol::access::{ENDPOINTS, Endpoint, Form, Need, Part, table};
use vivace_shards::BoxError;
use vivace_shards::grpc::client::CallOptions;
use vivace_shards::grpc::{self, Code};
use vivace_shards::http::client::{Client, Version};
use vivace_shards::testing::on_shard;

use super::{CART, Guarded, bearer, prepare};
use crate::common::Result;
use crate::receivers::Receivers;

const SCOPES: [&str; 9] = [
    "traces:read",
    "traces:write",
    "traces:delete",
    "adaptive-traces:read",
    "adaptive-traces:admin",
    "overrides:read",
    "overrides:write",
    "operator",
    "admin",
];

/// 401 or 403 from the gate, 404 if the process has no such endpoint, else 200.
async fn call(
    port: u16,
    endpoint: &Endpoint,
    method: &str,
    token: &str,
) -> std::result::Result<u16, BoxError> {
    let http = Client::connect(SocketAddr::from(([127, 0, 0, 1], port)), Version::Http2).await?;
    let mut options = CallOptions {
        timeout: Some(Duration::from_secs(30)),
        ..CallOptions::default()
    };
    if !token.is_empty() {
        options
            .metadata
            .insert("authorization", bearer(token).parse()?);
    }
    if endpoint.form == Form::Grpc {
        let client = grpc::client::Client::new(http);
        let first = async {
            client
                .server_streaming(endpoint.path, Bytes::new(), &options)
                .await?
                .message()
                .await
        };
        return Ok(match first.await.map_err(|status| status.code) {
            Err(Code::Unauthenticated) => 401,
            Err(Code::PermissionDenied) => 403,
            Err(Code::Unimplemented) => 404,
            _ => 200,
        });
    }
    let path = match endpoint.path {
        table::JAEGER_HTTP => "/api/traces",
        "/debug/pprof/profile" => "/debug/pprof/profile?seconds=0",
        path => path,
    };
    let parts = path
        .split('/')
        .map(|part| if part.starts_with('{') { "abc" } else { part });
    let mut request = http::Request::builder()
        .method(method)
        .uri(parts.collect::<Vec<_>>().join("/"))
        .body(Bytes::new())?;
    options
        .metadata
        .insert("content-type", "application/json".parse()?);
    *request.headers_mut() = options.metadata;
    let response = http.send(request).await?;
    Ok(match response.status().as_u16() {
        status @ (401 | 403) => status,
        404 if response.body().starts_with(b"404 page not found") && token.is_empty() => 404,
        _ => 200,
    })
}

#[test]
fn each_endpoint_needs_its_scope_and_no_other() -> Result {
    let server = prepare("")?;
    let usage = "  usage: {cost_attribution: {enabled: true}}\n";
    server.insert_config("distributor:\n", usage)?;
    let overrides = "overrides: {user_configurable_overrides: {enabled: true, client: {backend: local, local: {path: overrides}}}}\n";
    server.insert_config("multitenancy_enabled: true\n", overrides)?;
    let receivers = Receivers::add(&server, "access_policy: agents")?;
    let others = [receivers.grpc, receivers.thrift_http, receivers.zipkin];
    let own = Guarded::start(server)?;
    let mut holders = vec![(
        own.token("cart", &SCOPES.join(","), &["--selector", CART])?,
        vec!["traces:read", "traces:write"],
    )];
    for scope in SCOPES {
        holders.push((
            own.token(&format!("only-{}", scope.replace(':', "-")), scope, &[])?,
            vec![scope],
        ));
    }
    let server = &own.server;
    let ports = [server.http, server.grpc, server.otlp_http, server.otlp_grpc];
    on_shard(move || {
        let holders = holders.clone();
        async move {
            let mut absent = BTreeSet::new();
            for endpoint in ENDPOINTS {
                let port = match endpoint.path {
                    table::JAEGER_GRPC => others[0],
                    table::JAEGER_HTTP => others[1],
                    table::ZIPKIN => others[2],
                    _ => {
                        ports[usize::from(endpoint.form == Form::Grpc)
                            + 2 * usize::from(endpoint.part == Part::Receiver)]
                    }
                };
                for method in if endpoint.methods.is_empty() {
                    &["GET", "POST"]
                } else {
                    endpoint.methods
                } {
                    let (need, place) =
                        (endpoint.need(method), format!("{method} {}", endpoint.path));
                    match call(port, endpoint, method, "").await? {
                        status if need == Need::Open => {
                            assert!(matches!(status, 200 | 404), "{place}")
                        }
                        404 => drop(absent.insert(endpoint.path)),
                        status => {
                            assert_eq!(status, 401, "{place}");
                            for (token, scopes) in &holders {
                                let expected =
                                    if need == Need::Identity || scopes.contains(&need.name()) {
                                        200
                                    } else {
                                        403
                                    };
                                assert_eq!(
                                    call(port, endpoint, method, token).await?,
                                    expected,
                                    "{place} {scopes:?}"
                                );
                            }
                        }
                    }
                }
            }
            let is_of_clusters = |path: &&str| {
                path.contains("ring")
                    || path.contains("downscale")
                    || path.starts_with("/vivace.")
                    || *path == "/memberlist"
            };
            assert!(absent.iter().all(is_of_clusters), "{absent:?}");
            Ok(())
        }
    });
    assert_eq!(
        own.get("/api/%2e%2e/status/config", &own.admin)?.status,
        404
    );
    Ok(())
}
