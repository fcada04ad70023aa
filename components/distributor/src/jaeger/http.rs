//! `POST /api/traces` with a `Batch` in binary Thrift.

use crate::intake::Intake;
use crate::metrics;
use crate::receiver::HttpReceiver;
use crate::refusal::Refusal;
use crate::source::ReceiverLabels;
use crate::translated_http::{Dialect, Handler, Recognized};
use http::{Method, StatusCode};
use std::rc::Rc;
use vivace_formats::Format;
use vivace_protocol::access::table;
use vivace_shards::http::{Gate, RequestContext, Response, Router, TemplateError, response};

const CONTENT_TYPES: [&str; 2] = [
    "application/x-thrift",
    "application/vnd.apache.thrift.binary",
];

static JAEGER: Dialect = Dialect {
    endpoint: table::JAEGER_HTTP,
    label: "jaeger_thrift_http",
    format,
    unreadable: |refusal| unprocessed(StatusCode::INTERNAL_SERVER_ERROR, refusal),
    undecodable: |refusal| unprocessed(StatusCode::BAD_REQUEST, refusal),
    refused: |Refusal { code, message, .. }| {
        format!("Cannot submit Jaeger batch: rpc error: code = {code:?} desc = {message}")
    },
};

/// The listener of `thrift_http`.
pub fn router(
    receiver: &HttpReceiver,
    max_body_bytes: usize,
    intake: Rc<dyn Intake>,
    gate: Rc<dyn Gate>,
) -> Result<Router, TemplateError> {
    metrics::announce_sources(&[ReceiverLabels::JaegerHttp]);
    let handler = Rc::new(Handler {
        dialect: &JAEGER,
        receiver: receiver.clone(),
        max_body_bytes,
        parse_string_tags: false,
        intake,
    });
    Ok(receiver.only(gate, handler.route("/api/traces")?))
}

fn format(context: &RequestContext) -> Recognized {
    if context.method != Method::POST {
        return Err(Box::new(response::empty(StatusCode::METHOD_NOT_ALLOWED)));
    }
    let value = context.header("content-type").unwrap_or_default();
    let media = value.split(';').next().unwrap_or_default().trim();
    if CONTENT_TYPES
        .iter()
        .any(|known| known.eq_ignore_ascii_case(media))
    {
        return Ok((Format::JaegerThriftBatch, ReceiverLabels::JaegerHttp));
    }
    let text = match media {
        "" => "Cannot parse content type: no media type; send application/x-thrift".to_owned(),
        _ => format!("Unsupported content type: {media:.100}; send application/x-thrift"),
    };
    Err(Box::new(response::error(StatusCode::BAD_REQUEST, &text)))
}

fn unprocessed(status: StatusCode, refusal: &Refusal) -> Response {
    response::error(
        status,
        &format!("Unable to process request body: {refusal}"),
    )
}
