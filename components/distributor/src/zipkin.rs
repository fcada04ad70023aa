//! Zipkin's HTTP API: v1 in JSON and Thrift, v2 in JSON and protobuf.

use crate::intake::Intake;
use crate::metrics;
use crate::receiver::HttpReceiver;
use crate::refusal::Refusal;
use crate::source::ReceiverLabels;
use crate::translated_http::{Dialect, Handler};
use http::StatusCode;
use std::rc::Rc;
use vivace_formats::Format;
use vivace_protocol::access::table;
use vivace_shards::http::{Gate, RequestContext, Response, Router, TemplateError, response};

static ZIPKIN: Dialect = Dialect {
    endpoint: table::ZIPKIN,
    label: "zipkin_spans",
    format: |context| Ok(format(context)),
    unreadable: bad_request,
    undecodable: bad_request,
    refused: |refusal| refusal.message.clone(),
};

/// The listener of a Zipkin receiver. As in the collector, every path and method takes spans.
pub fn router(
    receiver: &HttpReceiver,
    max_body_bytes: usize,
    parse_string_tags: bool,
    intake: Rc<dyn Intake>,
    gate: Rc<dyn Gate>,
) -> Result<Router, TemplateError> {
    metrics::announce_sources(&[
        ReceiverLabels::ZipkinV1Json,
        ReceiverLabels::ZipkinV1Thrift,
        ReceiverLabels::ZipkinV2Json,
        ReceiverLabels::ZipkinV2Proto,
    ]);
    let handler = Rc::new(Handler {
        dialect: &ZIPKIN,
        receiver: receiver.clone(),
        max_body_bytes,
        parse_string_tags,
        intake,
    });
    let router = Router::new(gate).add_route(handler.route("/")?);
    Ok(router.add_route(handler.route("/{*path}")?))
}

fn format(context: &RequestContext) -> (Format, ReceiverLabels) {
    let is_v1 = context.path().contains("api/v1/spans");
    match (is_v1, context.header("content-type")) {
        (true, Some("application/x-thrift")) => {
            (Format::ZipkinV1Thrift, ReceiverLabels::ZipkinV1Thrift)
        }
        (true, _) => (Format::ZipkinV1Json, ReceiverLabels::ZipkinV1Json),
        (false, Some("application/x-protobuf")) => {
            (Format::ZipkinV2Proto, ReceiverLabels::ZipkinV2Proto)
        }
        (false, _) => (Format::ZipkinV2Json, ReceiverLabels::ZipkinV2Json),
    }
}

fn bad_request(refusal: &Refusal) -> Response {
    response::error(StatusCode::BAD_REQUEST, &refusal.message)
}
