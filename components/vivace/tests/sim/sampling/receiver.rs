//! An OTLP/HTTP backend for `adaptive_traces.forward.endpoint` that notes what it takes, and fails when it is told to.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use prost::Message as _;
use vivace_shards::http::response::{text, with_type};
use vivace_shards::http::{Methods, RequestContext, Response, Router, ServerOptions, serve};
use vivace_shards::net::{ListenOptions, TcpListener};
use vivace_shards::{rand, shutdown};

use super::books::{Books, REQUEST_SPANS, salted_hash, span_number};
use super::oracle::{Stored, StoredSpan};
use crate::common::Result;

pub const ADDRESS: &str = "127.0.0.1:5318";

#[derive(Clone, Copy, Debug, Default)]
pub enum Mode {
    #[default]
    Sound,
    /// Two of three requests get an error, some after their spans were taken.
    Failing,
    /// Two of three requests get 429.
    Throttling,
    /// Requests with more spans than a client's get 413.
    Small,
}

#[derive(Default)]
pub struct Receiver {
    pub mode: Cell<Mode>,
    pub(super) stored: RefCell<Stored>,
}

impl Receiver {
    pub async fn serve(self: Rc<Self>, books: Rc<RefCell<Books>>) -> Result {
        let listener = TcpListener::bind(ADDRESS.parse()?, ListenOptions::default())?;
        let handler = async move |mut request: RequestContext| {
            let Ok(body) = request.body.collect(16 << 20).await else {
                return text(StatusCode::SERVICE_UNAVAILABLE, "the request broke off");
            };
            let tenant = request.header("x-scope-orgid").unwrap_or_default();
            self.answer(&books.borrow(), tenant, &body)
        };
        let router = Router::open().route(Methods::Any, "/v1/traces", "traces", handler);
        let options = ServerOptions::default();
        Ok(serve(listener, Rc::new(router), options, shutdown::signal()).await?)
    }

    fn answer(&self, books: &Books, tenant: &str, body: &[u8]) -> Response {
        let request = ExportTraceServiceRequest::decode(body).expect("OTLP");
        let scopes = (request.resource_spans.iter()).flat_map(|one| &one.scope_spans);
        let spans: Vec<_> = scopes.flat_map(|scope| &scope.spans).collect();
        let mut response = with_type(StatusCode::OK, "application/x-protobuf", Bytes::new());
        match (self.mode.get(), rand::below(6)) {
            (Mode::Failing, 0) => return text(StatusCode::UNAUTHORIZED, "who are you?"),
            (Mode::Failing, 1) => return text(StatusCode::SERVICE_UNAVAILABLE, "not now"),
            (Mode::Failing, 2 | 3) => response = text(StatusCode::BAD_GATEWAY, "no answer"),
            (Mode::Throttling, 0..4) => {
                let mut response = text(StatusCode::TOO_MANY_REQUESTS, "slow down");
                let second = HeaderValue::from_static("1");
                response.headers_mut().insert("retry-after", second);
                return response;
            }
            (Mode::Small, _) if spans.len() > REQUEST_SPANS => {
                return text(StatusCode::PAYLOAD_TOO_LARGE, "too many spans");
            }
            _ => {}
        }
        for span in spans {
            let number = span_number(span.span_id[..].try_into().expect("a span id"));
            let trace = &books.traces[books.spans[number].trace];
            assert_eq!((tenant, &span.trace_id[..]), (trace.tenant, &trace.id[..]));
            let rv = format!("rv:{:014x}", !salted_hash(&trace.id) >> 8);
            let weight = match span.trace_state.replace(&rv, "RV").as_str() {
                "" | "ot=th:0;RV" => 1.0,
                "ot=th:8;RV" => 2.0,
                "ot=th:c;RV" => 4.0,
                "ot=RV,vivace=w:0" => 0.0,
                other => panic!("span {number} has the tracestate {other:?}"),
            };
            let first = StoredSpan {
                copies: 0,
                weight,
                is_bare: span.trace_state.is_empty(),
            };
            let mut stored = self.stored.borrow_mut();
            stored.entry(number).or_insert(first).copies += 1;
        }
        response
    }
}
