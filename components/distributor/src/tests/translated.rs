//! Jaeger's and Zipkin's HTTP and gRPC receivers over real sockets.

use super::support::{Sink, on_a_shard};
use super::vectors::*;
use crate::{
    Config, Cors, DistributorLimits, DistributorService, HttpReceiver, PushError, PushRoute,
    RequestObserver, SharedDistributorState, jaeger, zipkin,
};
use bytes::Bytes;
use http::{Request, Response};
use std::cell::RefCell;
use std::rc::Rc;
use vivace_protocol::access::table;
use vivace_shards::grpc::Code;
use vivace_shards::grpc::client::{CallOptions, Client as GrpcClient};
use vivace_shards::http::client::{Client, Version};
use vivace_shards::http::compression::{Encoding, compress};
use vivace_shards::http::{Router, ServerOptions, serve};
use vivace_shards::memory::{self, Kind};
use vivace_shards::metrics::render;
use vivace_shards::net::{ListenOptions, TcpListener};
use vivace_shards::{Class, shutdown, spawn};

const LIMIT: usize = 1 << 20;
const THRIFT: (&str, &str) = ("content-type", "application/x-thrift");
const PROTOBUF: (&str, &str) = ("content-type", "application/x-protobuf");
const TENANT: (&str, &str) = ("x-scope-orgid", "a");

/// Each client has one connection, so every test also shows that connections are kept alive.
struct Rig {
    service: DistributorService,
    sink: Rc<Sink>,
    jaeger: Client,
    zipkin: Client,
    grpc: GrpcClient,
}

async fn listen(router: Router, version: Version) -> Client {
    let listener = TcpListener::bind(([127, 0, 0, 1], 0).into(), ListenOptions::default()).unwrap();
    let address = listener.local_addr().unwrap();
    let serving = serve(
        listener,
        Rc::new(router),
        ServerOptions::default(),
        shutdown::signal(),
    );
    spawn(Class::Ingest, serving).detach();
    Client::connect(address, version).await.unwrap()
}

impl Rig {
    /// With multi-tenancy. The tenant `limited` is always over its limit.
    async fn start(receiver: HttpReceiver) -> Self {
        let gate = vivace_tenants::TenantHeader::new(true, false).gate("");
        let sink = Rc::new(Sink::default());
        let route = PushRoute::Partitions(sink.clone());
        let limits = |tenant: &str| DistributorLimits {
            burst_size_bytes: if tenant == "limited" { 1 } else { 1 << 30 },
            ..DistributorLimits::default()
        };
        let service = DistributorService::new(
            Config::default(),
            SharedDistributorState::new(3, "a"),
            limits,
            move |_| route.clone(),
        );
        let intake = Rc::new(service.clone());
        let jaeger = jaeger::router(&receiver, LIMIT, intake.clone(), gate.clone()).unwrap();
        let zipkin = zipkin::router(&receiver, LIMIT, false, intake.clone(), gate.clone()).unwrap();
        let grpc = Router::new(gate).mount_grpc(jaeger::grpc_server(LIMIT, intake));
        Self {
            service,
            sink,
            jaeger: listen(jaeger, Version::Http1).await,
            zipkin: listen(zipkin, Version::Http1).await,
            grpc: GrpcClient::new(listen(grpc, Version::Http2).await),
        }
    }

    async fn post_spans(
        &self,
        tenant: Option<&str>,
        message: Bytes,
    ) -> Result<(), vivace_shards::grpc::Status> {
        let mut options = CallOptions::default();
        if let Some(tenant) = tenant {
            options.metadata.insert(TENANT.0, tenant.parse().unwrap());
        }
        let (answer, _) = self
            .grpc
            .unary(table::JAEGER_GRPC, message, &options)
            .await?;
        assert!(answer.is_empty());
        Ok(())
    }
}

/// `line`: method and path.
async fn send(
    client: &Client,
    line: &str,
    headers: &[(&str, &str)],
    body: impl Into<Bytes>,
) -> Response<Bytes> {
    let (method, path) = line.split_once(' ').unwrap();
    let mut request = Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    client
        .send(request.body(body.into()).unwrap())
        .await
        .unwrap()
}

#[track_caller]
fn assert_answer(answer: &Response<Bytes>, status: u16, start: &str) {
    let text = String::from_utf8_lossy(answer.body());
    assert!(
        answer.status() == status && text.starts_with(start),
        "{} {text}",
        answer.status()
    );
}

#[test]
fn each_format_is_stored_and_counted() {
    if vivace_testkit::child::ran_in_own_process() {
        return;
    }
    on_a_shard(|| async {
        let rig = Rig::start(HttpReceiver::default()).await;
        let with_charset = (
            "content-type",
            "application/vnd.apache.thrift.binary; charset=x",
        );
        let json = ("content-type", "application/json");
        for (client, line, kind, body, trace) in [
            (
                &rig.jaeger,
                "POST /api/traces",
                THRIFT,
                hex(JAEGER_THRIFT),
                0xa1,
            ),
            (
                &rig.jaeger,
                "POST /api/traces?format=jaeger.thrift",
                with_charset,
                hex(JAEGER_THRIFT),
                0xa1,
            ),
            (
                &rig.zipkin,
                "POST /api/v2/spans",
                PROTOBUF,
                hex(ZIPKIN_V2_PROTO),
                0xa5,
            ),
            (
                &rig.zipkin,
                "POST /api/v2/spans",
                json,
                ZIPKIN_V2_JSON.into(),
                0xa6,
            ),
            (
                &rig.zipkin,
                "PUT /",
                ("accept", "*/*"),
                ZIPKIN_V2_JSON.into(),
                0xa6,
            ),
            (
                &rig.zipkin,
                "POST /zipkin/api/v1/spans",
                THRIFT,
                hex(ZIPKIN_V1_THRIFT),
                0xa7,
            ),
            (
                &rig.zipkin,
                "POST /api/v1/spans",
                json,
                ZIPKIN_V1_JSON.into(),
                0xa8,
            ),
        ] {
            let packed = compress(Encoding::Gzip, body.clone()).await.unwrap();
            for (encoding, body) in [("", body), ("gzip", packed)] {
                let answer = send(
                    client,
                    line,
                    &[kind, TENANT, ("content-encoding", encoding)],
                    body,
                )
                .await;
                assert_answer(&answer, 202, "");
                assert!(answer.body().is_empty());
                assert_eq!(rig.sink.take(), [("a".to_owned(), vec![trace])], "{line}");
            }
        }
        rig.post_spans(Some("b"), hex(JAEGER_GRPC)).await.unwrap();
        assert_eq!(rig.sink.take(), [("b".to_owned(), vec![0xa3])]);
        let metrics = render();
        for (receiver, transport) in [
            ("jaeger", "grpc"),
            ("jaeger", "collector_http"),
            ("zipkin", "http_v1_json"),
            ("zipkin", "http_v1_thrift"),
            ("zipkin", "http_v2_json"),
            ("zipkin", "http_v2_proto"),
        ] {
            let series = format!(
                "tempo_receiver_accepted_spans{{receiver=\"{receiver}/{receiver}_receiver\",transport=\"{transport}\"}} "
            );
            assert!(
                metrics.contains(&series) && !metrics.contains(&format!("{series}0\n")),
                "{series}"
            );
        }
    });
}

#[test]
fn jaeger_errors() {
    on_a_shard(|| async {
        const LINE: &str = "POST /api/traces";
        const BODY: &str = "Unable to process request body: ";
        const SUBMIT: &str = "Cannot submit Jaeger batch: rpc error: code = ";
        let rig = Rig::start(HttpReceiver::default()).await;
        let good = || hex(JAEGER_THRIFT);
        let zero_id =
            hex(&JAEGER_THRIFT.replace("0a000300000000000000a0", "0a00030000000000000000"));
        let bomb = compress(Encoding::Gzip, vec![0; LIMIT + 1].into())
            .await
            .unwrap();
        // A list that claims 2^31 - 1 spans.
        let long_list = hex("0c00010b00010000000173000f00020c7fffffff");
        let (usual, gzip) = (
            [THRIFT, TENANT],
            [THRIFT, TENANT, ("content-encoding", "gzip")],
        );
        for (line, headers, body, status, text) in [
            (LINE, &usual[..], Bytes::new(), 400, BODY),
            (LINE, &usual, good().slice(..50), 400, BODY),
            (LINE, &usual, hex("0f00020c0000000000"), 400, BODY),
            (LINE, &usual, long_list, 400, BODY),
            (
                LINE,
                &gzip,
                bomb,
                500,
                &format!("{BODY}http: request body too large"),
            ),
            (
                LINE,
                &usual,
                zero_id,
                500,
                &format!("{SUBMIT}InvalidArgument desc = "),
            ),
            (
                LINE,
                &[TENANT],
                Bytes::new(),
                400,
                "Cannot parse content type: ",
            ),
            (
                LINE,
                &[TENANT, PROTOBUF],
                Bytes::new(),
                400,
                "Unsupported content type: ",
            ),
            (
                LINE,
                &[THRIFT, TENANT, ("content-encoding", "br")],
                Bytes::new(),
                400,
                "unsupported Content-Encoding: br",
            ),
            (LINE, &[THRIFT], Bytes::new(), 500, SUBMIT),
            (
                LINE,
                &[THRIFT, (TENANT.0, "a|b")],
                Bytes::new(),
                500,
                SUBMIT,
            ),
            ("GET /api/traces", &usual, Bytes::new(), 405, ""),
            ("OPTIONS /api/traces", &[], Bytes::new(), 405, ""),
            ("POST /other", &usual, Bytes::new(), 404, ""),
        ] {
            assert_answer(&send(&rig.jaeger, line, headers, body).await, status, text);
        }
        let zero_id = hex(&JAEGER_GRPC.replace("120800000000000000a0", "12080000000000000000"));
        for (tenant, message, code) in [
            (Some("a"), hex("0aff"), Code::Internal),
            (Some("a"), zero_id, Code::InvalidArgument),
            (Some("a|b"), hex(JAEGER_GRPC), Code::InvalidArgument),
            (None, hex(JAEGER_GRPC), Code::Unknown),
            (
                Some("a"),
                vec![0; LIMIT + 1].into(),
                Code::ResourceExhausted,
            ),
        ] {
            assert_eq!(
                rig.post_spans(tenant, message).await.unwrap_err().code,
                code
            );
        }
        rig.post_spans(Some("a"), Bytes::new()).await.unwrap();
        assert!(rig.sink.take().is_empty());
    });
}

#[test]
fn zipkin_errors() {
    on_a_shard(|| async {
        const V1: &str = "POST /api/v1/spans";
        const V2: &str = "POST /api/v2/spans";
        let rig = Rig::start(HttpReceiver::default()).await;
        let bomb = compress(Encoding::Gzip, vec![b' '; LIMIT + 1].into())
            .await
            .unwrap();
        let with_charset = ("content-type", "application/x-protobuf; charset=x");
        for (line, headers, body, status) in [
            (V2, &[TENANT][..], Bytes::from("[]"), 202),
            (V2, &[TENANT], "null".into(), 202),
            (V2, &[TENANT, PROTOBUF], Bytes::new(), 202),
            (V2, &[TENANT], Bytes::new(), 400),
            (V1, &[TENANT, THRIFT], Bytes::new(), 400),
            (V1, &[TENANT], "[null]".into(), 400),
            (V1, &[TENANT, THRIFT], hex("0c7fffffff"), 400),
            (V2, &[TENANT, with_charset], hex(ZIPKIN_V2_PROTO), 400),
            (V2, &[TENANT, ("content-encoding", "gzip")], bomb, 400),
            (V2, &[TENANT], r#"[{"traceId":"1","id":"0"}]"#.into(), 400),
            (V2, &[TENANT], r#"[{"traceId":"0","id":"1"}]"#.into(), 500),
            (V2, &[], Bytes::new(), 500),
            ("OPTIONS /api/v2/spans", &[], Bytes::new(), 405),
        ] {
            assert_answer(&send(&rig.zipkin, line, headers, body).await, status, "");
        }
        assert!(rig.sink.take().is_empty());
    });
}

#[test]
fn what_is_not_durable_is_refused_so_that_clients_retry() {
    on_a_shard(|| async {
        let rig = Rig::start(HttpReceiver::default()).await;
        rig.sink
            .answer
            .replace(Some(Err(PushError::Unavailable("the disk is full".into()))));
        for (tenant, status, code) in [
            ("a", 503, Code::Unavailable),
            ("limited", 429, Code::ResourceExhausted),
        ] {
            let headers = [THRIFT, (TENANT.0, tenant)];
            for answer in [
                send(
                    &rig.jaeger,
                    "POST /api/traces",
                    &headers,
                    hex(JAEGER_THRIFT),
                )
                .await,
                send(
                    &rig.zipkin,
                    "POST /api/v1/spans",
                    &headers,
                    hex(ZIPKIN_V1_THRIFT),
                )
                .await,
            ] {
                assert_answer(&answer, status, "");
                assert_eq!(answer.headers()["retry-after"], "5");
            }
            let refused = rig
                .post_spans(Some(tenant), hex(JAEGER_GRPC))
                .await
                .unwrap_err();
            assert!(
                refused.code == code && refused.retry_delay().is_some(),
                "{refused:?}"
            );
        }
    });
}

#[test]
fn large_bodies_and_bodies_that_grow_are_translated_whole() {
    on_a_shard(|| async {
        let rig = Rig::start(HttpReceiver::default()).await;
        // As OTLP each is more than twice as large.
        let span = |id| format!(r#"{{"traceId":"7","id":"{id:x}"}}"#);
        let spans: Vec<_> = (1..=20_000).map(span).collect();
        let answer = send(
            &rig.zipkin,
            "POST /",
            &[TENANT],
            format!("[{}]", spans.join(",")),
        )
        .await;
        assert_answer(&answer, 202, "");
        assert_eq!(rig.sink.take(), [("a".to_owned(), vec![7; 20_000])]);
    });
}

#[test]
fn pages_of_allowed_origins_may_send() {
    on_a_shard(|| async {
        let cors = Some(Cors {
            origins: vec!["https://shop.example".into()],
            headers: vec![TENANT.0.into()],
            ..Cors::default()
        });
        let rig = Rig::start(HttpReceiver {
            cors,
            ..HttpReceiver::default()
        })
        .await;
        let origin = ("origin", "https://shop.example");
        let asking = [
            origin,
            ("access-control-request-method", "POST"),
            (
                "access-control-request-headers",
                "content-type,x-scope-orgid",
            ),
        ];
        for (answer, status) in [
            (
                send(&rig.zipkin, "OPTIONS /api/v2/spans", &asking, "").await,
                204,
            ),
            (
                send(&rig.jaeger, "OPTIONS /api/traces", &asking, "").await,
                204,
            ),
            (
                send(
                    &rig.zipkin,
                    "POST /api/v2/spans",
                    &[origin, TENANT],
                    ZIPKIN_V2_JSON,
                )
                .await,
                202,
            ),
            (
                send(&rig.zipkin, "POST /api/v2/spans", &[origin], "").await,
                500,
            ),
        ] {
            assert_answer(&answer, status, "");
            assert_eq!(answer.headers()["access-control-allow-origin"], origin.1);
        }
    });
}

#[derive(Default)]
struct Seen(RefCell<Vec<(String, u64)>>);

impl RequestObserver for Seen {
    fn wants(&self, tenant: &str) -> bool {
        tenant != "b"
    }

    fn accepted(&self, tenant: &str, otlp: &Bytes) {
        let spans = vivace_protocol::otlp::walk::count_spans(otlp);
        self.0.borrow_mut().push((tenant.to_owned(), spans));
    }
}

#[test]
fn observers_see_the_durable_requests_that_they_want() {
    on_a_shard(|| async {
        let (rig, seen) = (
            Rig::start(HttpReceiver::default()).await,
            Rc::new(Seen::default()),
        );
        rig.service.observe(seen.clone());
        for (tenant, is_taken) in [("a", true), ("b", true), ("limited", false)] {
            assert_eq!(
                rig.post_spans(Some(tenant), hex(JAEGER_GRPC)).await.is_ok(),
                is_taken
            );
        }
        rig.sink
            .answer
            .replace(Some(Err(PushError::Timeout("late".into()))));
        assert!(rig.post_spans(Some("a"), hex(JAEGER_GRPC)).await.is_err());
        assert_eq!(seen.0.take(), [("a".to_owned(), 1)]);
    });
}

#[test]
fn a_shard_short_of_memory_refuses_and_recovers() {
    on_a_shard(|| async {
        let rig = Rig::start(HttpReceiver::default()).await;
        let taken = memory::charge(memory::limit() / 10 * 9, Kind::Ingest);
        // The client shares the shard's budget, so it cannot read a body either.
        let request = Request::post("/").header(TENANT.0, TENANT.1);
        let request = request.body(Bytes::new()).unwrap();
        let answer = rig.zipkin.send_streaming(request).await.unwrap();
        assert_eq!(answer.status(), 429);
        assert!(answer.headers().contains_key("retry-after"));
        let refused = rig.post_spans(Some("a"), hex(JAEGER_GRPC)).await;
        assert_eq!(refused.unwrap_err().code, Code::ResourceExhausted);
        drop(taken);
        rig.post_spans(Some("a"), hex(JAEGER_GRPC)).await.unwrap();
        assert_eq!(rig.sink.take().len(), 1);
    });
}
