//! Queues, against gRPC servers in the simulated world.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use vivace_distributor::RequestObserver;
use vivace_distributor::forwarders::limits::{DRAIN_TIMEOUT, QUEUE_REQUESTS, QUEUED_BYTES};
use vivace_distributor::forwarders::{ForwarderSettings, Forwarders};
use vivace_protocol::access::table::OTLP_GRPC;
use vivace_shards::grpc::{self, Call};
use vivace_shards::http::{Router, ServerOptions, serve};
use vivace_shards::net::{ListenOptions, TcpListener};
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{Class, Task, memory, metrics, shutdown, spawn};

use crate::observers::support::{batch, limits, request, simulate, span};

const SECOND: Duration = Duration::from_secs(1);

struct Endpoint {
    address: String,
    /// Tenants and requests.
    received: Rc<RefCell<Vec<(String, Bytes)>>>,
    _server: Task<()>,
}

impl Endpoint {
    /// Answers after so long.
    fn start(delay: Duration) -> Self {
        let received: Rc<RefCell<Vec<_>>> = Rc::default();
        let own = Rc::clone(&received);
        let export = async move |call: Call| {
            let tenant = call.metadata["x-scope-orgid"].to_str().unwrap().to_owned();
            own.borrow_mut().push((tenant, call.message));
            sleep(delay).await;
            Ok(Bytes::new())
        };
        let router = Router::open().mount_grpc(grpc::Server::new().unary(OTLP_GRPC, export));
        let listener =
            TcpListener::bind(([127, 0, 0, 1], 0).into(), ListenOptions::default()).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let serving = serve(
            listener,
            Rc::new(router),
            ServerOptions::default(),
            shutdown::signal(),
        );
        let _server = spawn(Class::Ingest, async { serving.await.unwrap() });
        Self {
            address,
            received,
            _server,
        }
    }
}

fn forwarder(name: &str, endpoints: &[&Endpoint], more: &str) -> String {
    let endpoints = Vec::from_iter(endpoints.iter().map(|one| &one.address));
    format!(
        "{{name: {name}, backend: otlpgrpc, otlpgrpc: {{endpoints: {endpoints:?}, tls: {{insecure: true}}}}, {more}}}"
    )
}

fn start(forwarders: &[String], chosen: &str) -> Forwarders {
    let limits = limits(
        &format!("forwarders: [{}]", forwarders.join(",")),
        &format!("forwarders: [{chosen}]"),
    );
    Forwarders::new(&ForwarderSettings::all(limits.config()), limits)
}

fn of(names: &[&str]) -> Bytes {
    request(&[batch(
        json!({}),
        names.iter().map(|name| span(name, json!({}))).collect(),
    )])
}

/// Tests use tenants of their own, since metrics belong to the process.
fn metric(series: &str) -> usize {
    let series = format!("tempo_distributor_{series}");
    vivace_testkit::metric_value(&metrics::render(), &series).unwrap() as usize
}

#[test]
fn each_endpoint_of_the_chosen_forwarders_gets_the_request() {
    simulate(async || {
        let [one, two, filtered, other] = [(); 4].map(|()| Endpoint::start(SECOND));
        let all = [
            forwarder("both", &[&one, &two], ""),
            forwarder(
                "filtered",
                &[&filtered],
                r#"filter: {traces: {span: ['name == "b"']}}"#,
            ),
            forwarder("other", &[&other], ""),
        ];
        assert!(!start(&all, "").wants("copied"));
        let forwarders = start(&all, "unknown, both, both, filtered");
        let requests = [of(&["a", "b"]), of(&["b"])].map(|request| ("copied".to_owned(), request));
        for (tenant, request) in &requests {
            forwarders.accepted(tenant, request);
            forwarders.drain().await;
        }
        assert_eq!(one.received.take(), requests);
        assert_eq!(two.received.take(), requests);
        assert_eq!(
            filtered.received.take(),
            [("copied".to_owned(), of(&["a"]))]
        );
        assert_eq!(other.received.take(), []);
        assert_eq!(metric(r#"forwarder_pushes_total{tenant="copied"}"#), 5);
        assert_eq!(
            metric(r#"forwarder_pushes_failures_total{tenant="copied"}"#),
            0
        );
    });
}

#[test]
fn a_hanging_endpoint_costs_only_its_own_forwarder() {
    simulate(async || {
        let (hanging, healthy) = (
            Endpoint::start(3600 * SECOND),
            Endpoint::start(Duration::ZERO),
        );
        let all = [
            forwarder("hanging", &[&hanging], ""),
            forwarder("healthy", &[&healthy], ""),
        ];
        let forwarders = start(&all, "hanging, healthy");
        for _ in 0..150 {
            forwarders.accepted("hung", &of(&["a"]));
            sleep(SECOND / 50).await;
        }
        assert_eq!(
            (hanging.received.take().len(), healthy.received.take().len()),
            (2, 150)
        );
        let of_queue = |name| metric(&format!(r#"queue_{name}{{name="hanging",tenant="hung"}}"#));
        assert_eq!(
            (of_queue("length"), of_queue("pushes_failures_total")),
            (QUEUE_REQUESTS, 48)
        );
        let began = Instant::now();
        forwarders.drain().await;
        assert!(began.elapsed() < DRAIN_TIMEOUT + SECOND);
        sleep(520 * SECOND).await;
        assert_eq!(of_queue("length"), 0);
        assert_eq!(
            metric(r#"forwarder_pushes_failures_total{tenant="hung"}"#),
            102
        );
    });
}

#[test]
fn queued_bytes_are_bounded_and_one_tenant_leaves_room() {
    simulate(async || {
        let gone = forwarder("gone", &[&Endpoint::start(SECOND)], "");
        let (forwarders, before) = (start(&[gone], "gone"), memory::used());
        let large = Bytes::from(vec![0; 1 << 20]);
        let room = QUEUED_BYTES.min(memory::limit() / 16);
        for (tenant, queued) in [("first", room / 2), ("second", room), ("third", room)] {
            (0..100).for_each(|_| forwarders.accepted(tenant, &large));
            assert_eq!(memory::used() - before, queued);
        }
        sleep(600 * SECOND).await;
        assert_eq!(memory::used(), before);
    });
}

#[test]
fn unusable_settings_name_the_forwarder_and_the_key() {
    for (keys, expected) in [
        (
            "otlpgrpc: {endpoints: ['http://127.0.0.1:1']}",
            "otlpgrpc.endpoints",
        ),
        (
            "otlpgrpc: {endpoints: [''], tls: {insecure: true}}",
            "otlpgrpc.endpoints",
        ),
        (
            "otlpgrpc: {endpoints: ['127.0.0.1:1'], tls: {cert_file: /no/such/file}}",
            "otlpgrpc.tls.cert_file",
        ),
        (
            "otlpgrpc: {endpoints: ['127.0.0.1:1']}, filter: {traces: {span: ['name ==']}}",
            "filter.traces.span[0]: column 8",
        ),
    ] {
        let limits = limits(&format!("forwarders: [{{name: f, {keys}}}]"), "");
        let error = ForwarderSettings::problems(limits.config())
            .next()
            .unwrap()
            .to_string();
        assert!(
            error.starts_with(&format!(
                "distributor.forwarders: forwarder \"f\": {expected}"
            )),
            "{error}"
        );
    }
}

#[test]
fn an_unusable_forwarder_sends_nothing_and_counts_its_requests_as_dropped() {
    simulate(async || {
        let [unfiltered, other] = [(); 2].map(|()| Endpoint::start(SECOND));
        let filter = r#"filter: {traces: {span: ['HasPrefix(name, "a")']}}"#;
        let all = [
            forwarder("bad", &[&unfiltered], filter),
            forwarder("good", &[&other], ""),
        ];
        let forwarders = start(&all, "bad, good");
        forwarders.accepted("disabled", &of(&["a"]));
        forwarders.drain().await;
        assert!(unfiltered.received.take().is_empty());
        assert_eq!(other.received.take().len(), 1);
        let dropped = r#"queue_pushes_failures_total{name="bad",tenant="disabled"}"#;
        assert_eq!(metric(dropped), 1);
    });
}

#[test]
fn an_endpoint_may_name_a_grpc_resolver() {
    simulate(async || {
        for resolver in ["dns:///", "dns:", "passthrough:///"] {
            let mut endpoint = Endpoint::start(SECOND);
            endpoint.address.insert_str(0, resolver);
            let forwarders = start(&[forwarder("f", &[&endpoint], "")], "f");
            forwarders.accepted("resolved", &of(&["a"]));
            forwarders.drain().await;
            assert_eq!(endpoint.received.take().len(), 1, "{resolver}");
        }
    });
}
