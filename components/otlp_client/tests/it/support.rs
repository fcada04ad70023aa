//! An OTLP backend that records requests and answers as it is told, and spans to send to it.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use prost::Message;
use vivace_config::blocks::adaptive_traces::{Forward, ForwardProtocol};
use vivace_model::{Partitions, SpanBatch};
use vivace_otlp_client::{Exporter, ExporterSettings};
use vivace_protocol::otlp::{ScanOptions, Scanner};
use vivace_protocol::tempopb::{
    ExportTracePartialSuccess, ExportTraceServiceRequest, ExportTraceServiceResponse,
    InstrumentationScope, ResourceSpans, ScopeSpans, Span,
};
use vivace_shards::grpc::{self, Call, Code, RpcStatus, Status};
use vivace_shards::http::compression::{Encoding, decompress};
use vivace_shards::http::{RequestContext, Response, Router, ServerOptions, response, serve};
use vivace_shards::net::{ListenOptions, TcpListener};
use vivace_shards::sim::Sim;
use vivace_shards::{Class, Task, shutdown, spawn, time};

pub const PROTOCOLS: [ForwardProtocol; 2] = [ForwardProtocol::Grpc, ForwardProtocol::Http];
const EXPORT: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

/// Metrics belong to the process, so tests that send take turns.
pub fn alone() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs a test in the simulated world, once for each protocol.
pub fn simulate<F: Future<Output = ()> + 'static>(
    test: impl Fn(ForwardProtocol) -> F + Copy + 'static,
) {
    let _alone = alone();
    for (seed, protocol) in (1..).zip(PROTOCOLS) {
        let main = move || async move {
            test(protocol).await;
            Ok(())
        };
        if let Err(failure) = Sim::new(seed).run(main) {
            panic!("{protocol:?}: {failure}");
        }
    }
}

/// The value of a series such as `name{label="value"}`.
pub fn metric(series: &str) -> u64 {
    let text = vivace_shards::metrics::render();
    let value = text.lines().find_map(|line| line.strip_prefix(series));
    value.map_or(0, |value| value.trim().parse().unwrap())
}

#[derive(Clone)]
pub struct Received {
    /// Empty for gRPC.
    pub target: String,
    pub headers: HeaderMap,
    pub body: Bytes,
    pub peer: SocketAddr,
}

#[derive(Clone)]
pub enum Answer {
    Accept,
    Partial(i64, &'static str),
    /// The status for HTTP, the code for gRPC, a text, and the seconds of a retry hint.
    Refuse(u16, Code, String, Option<u64>),
    /// Accepts after so long.
    Slow(Duration),
}

struct Behaviour {
    answer: Box<dyn Fn(&Received) -> Answer>,
    accepted: RefCell<Vec<Received>>,
}

impl Behaviour {
    async fn take(&self, request: Received) -> Result<Bytes, (u16, Status)> {
        let mut partial_success = None;
        match (self.answer)(&request) {
            Answer::Accept => {}
            Answer::Slow(wait) => time::sleep(wait).await,
            Answer::Partial(rejected_spans, why) => {
                partial_success = Some(ExportTracePartialSuccess {
                    rejected_spans,
                    error_message: why.to_owned(),
                    ..ExportTracePartialSuccess::default()
                });
            }
            Answer::Refuse(http, code, text, wait) => {
                let status = Status::new(code, text);
                return Err(match wait {
                    Some(seconds) => (http, status.with_retry(Duration::from_secs(seconds))),
                    None => (http, status),
                });
            }
        }
        self.accepted.borrow_mut().push(request);
        let response = ExportTraceServiceResponse { partial_success };
        Ok(response.encode_to_vec().into())
    }

    async fn http(&self, mut context: RequestContext) -> Response {
        let encoding = Encoding::parse(context.header("content-encoding").unwrap_or(""));
        let body = context.body.collect(64 << 20).await.unwrap();
        let request = Received {
            target: context.target().into_owned(),
            body: decompress(encoding.unwrap(), body, 64 << 20).await.unwrap(),
            headers: context.headers,
            peer: context.peer,
        };
        let protobuf = "application/x-protobuf";
        let (http, status) = match self.take(request).await {
            Ok(body) => return response::with_type(StatusCode::OK, protobuf, body),
            Err(refusal) => refusal,
        };
        let body = RpcStatus {
            code: status.code.number(),
            message: status.message.clone(),
            details: Vec::new(),
        };
        let body = Bytes::from(body.encode_to_vec());
        let mut response = response::with_type(StatusCode::from_u16(http).unwrap(), protobuf, body);
        if let Some(wait) = status.retry_delay() {
            let seconds = HeaderValue::from(wait.as_secs());
            response.headers_mut().insert(header::RETRY_AFTER, seconds);
        }
        response
    }
}

/// Speaks both protocols on one port, until it is dropped.
pub struct Backend {
    pub address: SocketAddr,
    behaviour: Rc<Behaviour>,
    _server: Task<()>,
}

impl Backend {
    pub fn start(answer: impl Fn(&Received) -> Answer + 'static) -> Self {
        Self::start_at(([127, 0, 0, 1], 0).into(), ServerOptions::default(), answer)
    }

    pub fn start_at(
        address: SocketAddr,
        options: ServerOptions,
        answer: impl Fn(&Received) -> Answer + 'static,
    ) -> Self {
        let behaviour = Rc::new(Behaviour {
            answer: Box::new(answer),
            accepted: RefCell::default(),
        });
        let (for_grpc, for_http) = (Rc::clone(&behaviour), Rc::clone(&behaviour));
        let export = async move |call: Call| {
            let request = Received {
                target: String::new(),
                headers: call.metadata,
                body: call.message,
                peer: call.peer,
            };
            for_grpc.take(request).await.map_err(|(_, status)| status)
        };
        let router = Router::open()
            .mount_grpc(grpc::Server::new().unary(EXPORT, export))
            .fallback(async move |context| for_http.http(context).await);
        let (address, _server) = listen(address, options, router);
        Self {
            address,
            behaviour,
            _server,
        }
    }

    /// The requests accepted since the last call.
    pub fn accepted(&self) -> Vec<Received> {
        self.behaviour.accepted.take()
    }

    pub fn forward(&self, protocol: ForwardProtocol) -> Forward {
        forward(&format!("http://{}", self.address), protocol)
    }
}

pub fn listen(
    address: SocketAddr,
    options: ServerOptions,
    router: Router,
) -> (SocketAddr, Task<()>) {
    let listener = TcpListener::bind(address, ListenOptions::default()).unwrap();
    let address = listener.local_addr().unwrap();
    let serving = serve(listener, Rc::new(router), options, shutdown::signal());
    (
        address,
        spawn(Class::Ingest, async { serving.await.unwrap() }),
    )
}

pub fn forward(endpoint: &str, protocol: ForwardProtocol) -> Forward {
    Forward {
        endpoint: endpoint.to_owned(),
        protocol,
        ..Forward::default()
    }
}

pub fn exporter(forward: &Forward) -> Exporter {
    Exporter::new(ExporterSettings::new(forward).unwrap().unwrap(), true)
}

/// One span for each length of a name, three to a trace, in two resources with two scopes each.
pub fn request(name_lengths: &[usize]) -> Bytes {
    let span = |index: usize| Span {
        trace_id: (index as u128 / 3 + 1).to_be_bytes().into(),
        span_id: (index as u64 + 1).to_be_bytes().into(),
        name: "n".repeat(name_lengths[index]),
        start_time_unix_nano: 1_700_000_000_000_000_000,
        end_time_unix_nano: 1_700_000_001_000_000_000,
        status: Some(Default::default()),
        ..Span::default()
    };
    let scope = |number: usize| ScopeSpans {
        scope: Some(InstrumentationScope {
            name: format!("scope {number}"),
            ..InstrumentationScope::default()
        }),
        spans: (number..name_lengths.len()).step_by(4).map(span).collect(),
        ..ScopeSpans::default()
    };
    let resource = |number: usize| ResourceSpans {
        resource: Some(Default::default()),
        schema_url: format!("resource {number}"),
        scope_spans: vec![scope(number * 2), scope(number * 2 + 1)],
    };
    let resource_spans = vec![resource(0), resource(1)];
    Bytes::from(ExportTraceServiceRequest { resource_spans }.encode_to_vec())
}

pub fn batch(name_lengths: &[usize]) -> SpanBatch {
    let options = ScanOptions {
        max_attribute_bytes: 0,
        partitions: Partitions::new(1),
    };
    let scanned = Scanner::new().scan("t", &request(name_lengths), &options);
    scanned.unwrap().batches.remove(0).1
}

/// The indexes of the spans in some requests, sorted, with their repetitions.
pub fn spans_of(requests: &[Received]) -> Vec<usize> {
    let decode = |request: &Received| ExportTraceServiceRequest::decode(&*request.body).unwrap();
    let resources = requests.iter().flat_map(|one| decode(one).resource_spans);
    let spans = resources
        .flat_map(|one| one.scope_spans)
        .flat_map(|one| one.spans);
    let index = |span: Span| u64::from_be_bytes(span.span_id.try_into().unwrap()) as usize - 1;
    let mut indexes: Vec<usize> = spans.map(index).collect();
    indexes.sort_unstable();
    indexes
}
