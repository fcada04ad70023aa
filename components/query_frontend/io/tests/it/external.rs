//! `querier.trace_by_id.external`: with a second installation behind it, and with an endpoint that misbehaves.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use http::{HeaderMap, StatusCode};
use prost::Message as _;
use vivace_protocol::internal::Caller;
use vivace_protocol::trace::{CombineOptions, Fragment, combine};
use vivace_shards::http::{Methods, RequestContext, Router, ServerOptions, response, serve};
use vivace_shards::net::{ListenOptions, TcpListener};
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{BoxError, Class, shutdown, spawn};

use crate::server::{Answer, Server, SpanLocation, Store, restricted, simulate};
use crate::spans::{Span, batch, recent};

/// It has the root of trace 1.
async fn start(endpoint: String) -> Result<Server, BoxError> {
    let mut store = Store::default();
    store
        .add(
            "all",
            SpanLocation::Live,
            &[recent(1, 1, 0, "cart", "local")],
            None,
        )
        .await;
    store.config.query_frontend.trace_by_id.external_enabled = true;
    store.config.querier.trace_by_id.external.endpoint = endpoint;
    store.config.overrides.defaults.global.max_bytes_per_trace = 2000;
    Server::start(store, 0, None).await
}

async fn ask(server: &Server, target: &str) -> Answer {
    server.ask(&[Caller::unrestricted("all")], target).await
}

fn cart() -> [Caller; 1] {
    [restricted("all", &["{ resource.service.name = `cart` }"])]
}

fn names(answer: &Answer) -> Vec<&'static str> {
    let all = ["local", "copy", "remote", "secret", "stranger"].into_iter();
    all.filter(|name| answer.2.contains(&format!("\"{name}\"")))
        .collect()
}

#[test]
fn spans_of_another_installation_are_merged_and_masked() {
    simulate(1, || async {
        let mut store = Store::default();
        let spans = [
            recent(1, 1, 0, "cart", "copy"),
            recent(1, 2, 1, "cart", "remote"),
            recent(1, 3, 1, "pay", "secret"),
            recent(2, 1, 0, "pay", "secret"),
        ];
        store.add("all", SpanLocation::Live, &spans, None).await;
        let other = Server::start(store, 0, None).await?;
        // From here on it takes every request for one of this tenant.
        ask(&other, "/api/echo").await;
        let server = start(format!("http://{}", other.address)).await?;
        for (target, expected) in [
            ("/api/traces/1", &["local", "remote", "secret"][..]),
            ("/api/v2/traces/1", &["local", "remote", "secret"]),
            ("/jaeger/api/traces/1", &["local", "remote", "secret"]),
            ("/api/v2/traces/1?q={ name = `remote` }", &["remote"]),
            (
                "/api/v2/traces/1?mode=external",
                &["copy", "remote", "secret"],
            ),
            ("/api/v2/traces/1?mode=ingesters", &["local"]),
            ("/api/v2/traces/1?external=false", &["local"]),
            ("/api/traces/2", &["secret"]),
        ] {
            let answer = ask(&server, target).await;
            assert_eq!(
                (answer.0, &names(&answer)[..], answer.partial()),
                (200, expected, ""),
                "{target}"
            );
        }
        assert_eq!(ask(&server, "/api/traces/9").await.0, 404);
        assert_eq!(
            names(&server.ask(&cart(), "/api/v2/traces/1").await),
            ["local", "remote"]
        );
        for path in ["/api/traces", "/api/v2/traces", "/jaeger/api/traces"] {
            let hidden = server.ask(&cart(), &format!("{path}/2")).await;
            assert_eq!(hidden, server.ask(&cart(), &format!("{path}/9")).await);
        }
        Ok(())
    });
}

/// Gives every request the same answer.
#[derive(Default)]
struct Endpoint {
    answer: RefCell<(u16, Vec<u8>)>,
    delay: Cell<Duration>,
    last: RefCell<(String, HeaderMap)>,
}

async fn start_with_endpoint() -> Result<(Server, Rc<Endpoint>), BoxError> {
    let endpoint = Rc::new(Endpoint::default());
    let own = Rc::clone(&endpoint);
    let handler = async move |request: RequestContext| {
        own.last
            .replace((request.target().into_owned(), request.headers.clone()));
        sleep(own.delay.get()).await;
        let (status, body) = own.answer.borrow().clone();
        response::with_type(
            StatusCode::from_u16(status).unwrap(),
            "application/protobuf",
            body,
        )
    };
    let router = Router::open().route(Methods::Any, "/{*path}", "any", handler);
    let listener = TcpListener::bind(([127, 0, 0, 1], 0).into(), ListenOptions::default())?;
    let url = format!("http://user:p%40ss@{}/old/", listener.local_addr()?);
    let serving = serve(
        listener,
        Rc::new(router),
        ServerOptions::default(),
        shutdown::signal(),
    );
    spawn(Class::Query, serving).detach();
    Ok((start(url).await?, endpoint))
}

fn protobuf(spans: &[Span]) -> Vec<u8> {
    let (batch, rows) = (batch(spans).unwrap(), 0..spans.len());
    let combined = combine(&[Fragment { batch, rows }], CombineOptions::default());
    combined.trace.encode_to_vec()
}

#[test]
fn the_request_names_tenant_and_range_and_other_traces_are_dropped() {
    simulate(1, || async {
        let (server, endpoint) = start_with_endpoint().await?;
        let spans = [
            recent(1, 2, 1, "cart", "remote"),
            recent(2, 3, 1, "cart", "stranger"),
        ];
        endpoint
            .answer
            .replace((200, [protobuf(&spans[..1]), protobuf(&spans[1..])].concat()));
        let answer = ask(&server, "/api/v2/traces/1?start=1700000000&end=1700000060").await;
        assert_eq!(names(&answer), ["local", "remote"]);
        let (target, headers) = endpoint.last.take();
        assert_eq!(
            target,
            format!(
                "/old/api/traces/{:032x}?external=false&start=1700000000&end=1700000060",
                1
            )
        );
        assert_eq!(headers["x-scope-orgid"], "all");
        assert_eq!(headers["accept"], "application/protobuf");
        assert_eq!(headers["authorization"], "Basic dXNlcjpwQHNz");
        Ok(())
    });
}

#[test]
fn a_failure_is_never_taken_for_absence_and_tells_a_restricted_reader_nothing() {
    simulate(1, || async {
        let (server, endpoint) = start_with_endpoint().await?;
        endpoint.answer.replace((404, b"not found".to_vec()));
        let absent = server.ask(&cart(), "/api/v2/traces/2").await;
        let large: Vec<_> = (1..100)
            .map(|id| recent(2, id, 0, "pay", "secret"))
            .collect();
        for (status, body, delay, why, is_of_trace) in [
            (500, b"secret".to_vec(), 0, "status 500", false),
            (302, Vec::new(), 0, "status 302", false),
            (200, Vec::new(), 60, "external.timeout, 10s", false),
            (200, protobuf(&large), 0, "limit of 2000 bytes", true),
            (200, b"<html>".to_vec(), 0, "invalid OTLP", true),
            (422, Vec::new(), 0, "too large", true),
        ] {
            endpoint.answer.replace((status, body));
            endpoint.delay.set(Duration::from_secs(delay));
            let started = Instant::now();
            let v2 = ask(&server, "/api/v2/traces/1").await;
            assert!(started.elapsed().as_secs() <= 10);
            assert_eq!(
                (v2.0, names(&v2), v2.partial()),
                (200, vec!["local"], "external endpoint")
            );
            assert!(
                v2.json()["status"] == "PARTIAL" && v2.2.contains(why),
                "{}",
                v2.2
            );
            assert_eq!(
                ask(&server, "/api/traces/1").await.partial(),
                "external endpoint"
            );
            let diff = ask(
                &server,
                r#"{"base":{"traceId":"1"},"compare":{"traceId":"1"}}"#,
            )
            .await;
            assert_eq!(diff.json()["status"], "PARTIAL");
            for target in [
                "/api/traces/2",
                "/jaeger/api/traces/2",
                "/api/v2/traces/1?mode=external",
            ] {
                assert_eq!(ask(&server, target).await.0, 500, "{target} {why}");
            }
            let masked = server.ask(&cart(), "/api/v2/traces/2").await;
            match is_of_trace {
                true => assert_eq!(masked, absent, "{why}"),
                false => assert_eq!(
                    masked.json()["message"],
                    "Could not read the external endpoint"
                ),
            }
        }
        Ok(())
    });
}

#[test]
fn a_request_for_many_traces_waits_for_a_hanging_endpoint_once() {
    simulate(1, || async {
        let (server, endpoint) = start_with_endpoint().await?;
        endpoint.answer.replace((404, Vec::new()));
        endpoint.delay.set(Duration::from_secs(60));
        let started = Instant::now();
        let target = format!("/jaeger/api/traces?{}", ["traceID=1"; 40].join("&"));
        let answer = ask(&server, &target).await;
        assert!(started.elapsed() < Duration::from_secs(20));
        assert_eq!(answer.partial(), "external endpoint");
        let warning = &answer.json()["data"][39]["warnings"][0];
        assert!(warning.to_string().contains("was not asked"), "{warning}");
        Ok(())
    });
}

#[test]
fn an_endpoint_that_is_no_url_stops_the_start() {
    simulate(1, || async {
        for endpoint in [
            "tempo:3200",
            "ftp://user:password@tempo",
            "http://user:password@a b",
        ] {
            let error = start(endpoint.into()).await.err().unwrap().to_string();
            assert!(
                error.contains("external.endpoint") && !error.contains("password"),
                "{error}"
            );
        }
        Ok(())
    });
}
