//! Spans that the gateway has received as Jaeger, Zipkin or Kafka records go to the components as OTLP.

use std::time::Duration;

use bytes::{BufMut, Bytes};
use futures_util::future::LocalBoxFuture;
use http::header::{CONTENT_TYPE, RETRY_AFTER, TE};
use http::{HeaderMap, Request, StatusCode, Uri};
use prost::Message;
use vivace_distributor::{Accepted, Intake, ReceiverLabels, Refusal, RequestOrigin};
use vivace_protocol::access::{ENDPOINTS, Endpoint, Grant, Need, table};
use vivace_protocol::otlp::{RefusalKind, reports_trace_limit};
use vivace_protocol::tempopb::ExportTraceServiceResponse;
use vivace_shards::grpc::{Code, RpcStatus, Status};
use vivace_shards::http::{Body, charged_bytes};
use vivace_shards::memory::{Kind, admits_ingest, try_charge};

use crate::forward::{ReverseProxy, unavailable};
use crate::limits::WHOLE_ANSWER_BYTES;
use crate::routes::FRAME_HEAD_BYTES;

impl Intake for ReverseProxy {
    fn has_room(&self, _: &str) -> Result<(), Refusal> {
        match admits_ingest() {
            true => Ok(()),
            false => Err(Refusal::out_of_memory()),
        }
    }

    fn ingest<'a>(
        &'a self,
        grant: &'a Grant,
        otlp: Bytes,
        origin: RequestOrigin,
    ) -> LocalBoxFuture<'a, Result<Accepted, Refusal>> {
        Box::pin(self.export_otlp(grant, otlp, origin))
    }
}

impl ReverseProxy {
    async fn export_otlp(
        &self,
        grant: &Grant,
        otlp: Bytes,
        origin: RequestOrigin,
    ) -> Result<Accepted, Refusal> {
        if otlp.is_empty() {
            return Ok(Accepted::default());
        }
        let inner = &*self.0;
        let own = |refusal| Refusal::from(&refusal);
        // HTTP where there is a choice: OTLP may be larger than what the client sent, and the default limit of HTTP is higher.
        let is_http = inner
            .upstream(endpoint(table::OTLP_HTTP))
            .map_err(own)?
            .addresses
            .is_set();
        let mut request = Request::builder()
            .method("POST")
            .header(ReceiverLabels::HEADER, origin.source.to_header());
        if origin.skip_metrics_generation {
            request = request.header("no-generate-metrics", "true");
        }
        let (endpoint, request) = if is_http {
            let request = request.uri(inner.builder.traces_path.clone());
            (
                endpoint(table::OTLP_HTTP),
                request
                    .header(CONTENT_TYPE, "application/x-protobuf")
                    .body(otlp),
            )
        } else {
            let request = request
                .uri(Uri::from_static(table::OTLP_GRPC))
                .header(TE, "trailers");
            (
                endpoint(table::OTLP_GRPC),
                request
                    .header(CONTENT_TYPE, "application/grpc")
                    .body(framed(otlp)?),
            )
        };
        let mut request =
            request.map_err(|error| Refusal::new(Code::Internal, error.to_string()))?;
        let need = Need::TracesWrite;
        let must_verify = inner
            .vouch(&mut request, (endpoint, need), grant)
            .map_err(own)?;
        let upstream = inner.upstream(endpoint).map_err(own)?;
        let (answer, _kept) = inner
            .send(upstream, &request, need, must_verify)
            .await
            .map_err(own)?;
        let (head, mut body) = answer.into_parts();
        let bytes = body.collect(WHOLE_ANSWER_BYTES).await;
        let bytes = bytes.map_err(|_| own(unavailable("the upstream response was interrupted")))?;
        let message = match is_http {
            true => http_message(head.status, &head.headers, bytes)?,
            false => grpc_message(&head.headers, &body, &bytes)?,
        };
        let response = ExportTraceServiceResponse::decode(message);
        let response =
            response.map_err(|_| own(unavailable("the upstream's response is not OTLP")))?;
        Ok(response
            .partial_success
            .map_or_else(Accepted::default, |partial| Accepted {
                rejected_spans: partial.rejected_spans.try_into().unwrap_or_default(),
                rejected_traces: partial.rejected_traces(),
                is_at_trace_limit: reports_trace_limit(&partial.error_message),
                message: partial.error_message,
            }))
    }
}

fn endpoint(path: &str) -> &'static Endpoint {
    let endpoint = ENDPOINTS.iter().find(|one| one.path == path);
    endpoint.expect("the table has OTLP")
}

fn framed(message: Bytes) -> Result<Bytes, Refusal> {
    let length = u32::try_from(message.len())
        .map_err(|_| Refusal::too_large("the request is too large for gRPC"))?;
    let bytes = FRAME_HEAD_BYTES + message.len();
    let charge = try_charge(bytes as u64, Kind::Ingest).map_err(|_| Refusal::out_of_memory())?;
    let mut frame = Vec::with_capacity(bytes);
    frame.put_u8(0);
    frame.put_u32(length);
    frame.put(message);
    Ok(charged_bytes(frame, charge))
}

fn http_message(status: StatusCode, headers: &HeaderMap, body: Bytes) -> Result<Bytes, Refusal> {
    if status == StatusCode::OK {
        return Ok(body);
    }
    let after = headers
        .get(RETRY_AFTER)
        .and_then(|value| value.to_str().ok()?.parse().ok());
    let refusal = match RpcStatus::decode(body) {
        Ok(RpcStatus { code, message, .. }) if code != 0 => {
            Refusal::of_response(Code::from_number(code.into()), message)
        }
        // No OTLP receiver has answered. The spans are not to blame, so they must not be dropped.
        _ => Refusal::new(Code::Unavailable, format!("the upstream answered {status}")),
    };
    Err(refusal.with_retry(after.map(Duration::from_secs)))
}

fn grpc_message(headers: &HeaderMap, body: &Body, bytes: &Bytes) -> Result<Bytes, Refusal> {
    match Status::read_from(headers).or_else(|| Status::read_from(body.trailers()?)) {
        Some(Ok(())) => Ok(bytes.slice(FRAME_HEAD_BYTES.min(bytes.len())..)),
        Some(Err(status)) => {
            let after = status.retry_delay();
            let refusal = Refusal::of_response(status.code, status.message);
            Err(match (refusal.kind, after) {
                // Without a hint, gRPC means a message over the size limit. No retry helps that.
                (RefusalKind::TooLarge, None) => Refusal::too_large(refusal.message),
                _ => refusal.with_retry(after),
            })
        }
        None => Err(Refusal::new(
            Code::Unavailable,
            "the upstream's response has no gRPC status",
        )),
    }
}
