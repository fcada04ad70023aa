//! One OTLP export over HTTP or gRPC, and what its outcome means for a sender.

use std::time::Duration;

use bytes::Bytes;
use clap::ValueEnum;
use http::header::{CONTENT_TYPE, RETRY_AFTER, TE};
use http::{HeaderMap, StatusCode};
use http_body_util::{BodyExt, Limited};
use prost::Message;
use reqwest::{ClientBuilder, Url};
use vivace_api_client::Credentials;
use vivace_protocol::access::table::OTLP_GRPC;
use vivace_protocol::otlp::RefusalKind;
use vivace_protocol::tempopb::{ExportTracePartialSuccess, ExportTraceServiceResponse};

use crate::limits::{EXPORT_RESPONSE_BYTES, REQUEST_TIMEOUT};
use crate::server::{Sender, Server, is_html, message_of};

pub const GRPC_PORT: u16 = 4317;
const GRPC_HEAD_BYTES: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub enum Protocol {
    Http,
    Grpc,
}

pub struct Receiver {
    server: Server,
    url: Url,
    protocol: Protocol,
}

pub struct PushFailure {
    pub kind: Kind,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// No response.
    Unreachable,
    /// Backpressure or an outage, with the server's hint.
    Retry(Option<Duration>),
    /// A smaller request may succeed.
    TooLarge,
    /// These spans will never be accepted.
    Invalid,
    /// No request will be accepted.
    Fatal,
}

/// `google.rpc.Status`.
#[derive(Message)]
struct Status {
    #[prost(string, tag = "2")]
    message: String,
}

impl Receiver {
    /// Without a protocol, the port tells.
    pub fn new(url: &Url, protocol: Option<Protocol>, sender: &Sender<'_>) -> Result<Self, String> {
        let protocol = protocol.unwrap_or(match url.port() {
            Some(GRPC_PORT) => Protocol::Grpc,
            _ => Protocol::Http,
        });
        let server = match protocol {
            Protocol::Http => Server::new(url, sender, REQUEST_TIMEOUT)?,
            Protocol::Grpc => Server::with(
                url,
                sender,
                REQUEST_TIMEOUT,
                ClientBuilder::http2_prior_knowledge,
            )?,
        };
        let mut url = url.clone();
        match protocol {
            Protocol::Grpc => url.set_path(OTLP_GRPC),
            Protocol::Http if url.path().ends_with("/v1/traces") => {}
            Protocol::Http => url = server.url(&["v1", "traces"]),
        }
        Ok(Self {
            server,
            url,
            protocol,
        })
    }

    /// The OTLP/HTTP receiver of this process. It takes no proxy and no token from the environment.
    pub fn local(url: &Url) -> Result<Self, String> {
        let sender = Sender {
            credentials: &Credentials {
                token_file: None,
                ca_file: None,
                cert_file: None,
                key_file: None,
            },
            token: None,
            tenant: None,
        };
        let server = Server::with(url, &sender, REQUEST_TIMEOUT, ClientBuilder::no_proxy)?;
        Ok(Self {
            url: server.url(&["v1", "traces"]),
            server,
            protocol: Protocol::Http,
        })
    }

    /// Resolves when the server has stored the spans, except for those that the result counts.
    pub async fn export(&self, request: Bytes) -> Result<ExportTracePartialSuccess, PushFailure> {
        let post = self.server.client.post(self.url.clone());
        let post = match self.protocol {
            Protocol::Http => post
                .header(CONTENT_TYPE, "application/x-protobuf")
                .body(request),
            Protocol::Grpc => {
                let framed = [&[0][..], &(request.len() as u32).to_be_bytes(), &request].concat();
                post.header(CONTENT_TYPE, "application/grpc")
                    .header(TE, "trailers")
                    .body(framed)
            }
        };
        let unreachable = |message| PushFailure {
            kind: Kind::Unreachable,
            message,
        };
        let response = post
            .send()
            .await
            .map_err(|error| unreachable(self.server.unreachable(error)))?;
        let (mut head, body) = http::Response::from(response).into_parts();
        let body = Limited::new(body, EXPORT_RESPONSE_BYTES).collect().await;
        let body =
            body.map_err(|error| unreachable(format!("{}: {error}", self.server.origin())))?;
        head.headers
            .extend(body.trailers().cloned().unwrap_or_default());
        let (headers, body) = (&head.headers, body.to_bytes());
        let (status, message) = match (self.protocol, head.status) {
            _ if is_html(headers) => (head.status, "a web page".to_owned()),
            (Protocol::Grpc, StatusCode::OK) => grpc_status(headers),
            (_, StatusCode::OK) => (StatusCode::OK, String::new()),
            (_, status) => {
                let decoded = Status::decode(&body[..])
                    .ok()
                    .filter(|status| !status.message.is_empty());
                (
                    status,
                    decoded.map_or_else(|| message_of(&body), |status| status.message),
                )
            }
        };
        if status != StatusCode::OK || !message.is_empty() {
            let seconds = headers
                .get(RETRY_AFTER)
                .and_then(|value| value.to_str().ok()?.parse().ok());
            return Err(PushFailure {
                kind: kind_of(status, &message, seconds.map(Duration::from_secs)),
                message: self.server.refused(status, &message),
            });
        }
        let skipped = if self.protocol == Protocol::Grpc {
            GRPC_HEAD_BYTES
        } else {
            0
        };
        match body.get(skipped..).map(ExportTraceServiceResponse::decode) {
            Some(Ok(response)) => Ok(response.partial_success.unwrap_or_default()),
            _ => Err(PushFailure {
                kind: Kind::Fatal,
                message: self.server.refused(status, "the body is no OTLP response"),
            }),
        }
    }
}

/// As the HTTP status that means the same.
fn grpc_status(headers: &HeaderMap) -> (StatusCode, String) {
    let value = |name| {
        headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    };
    let status = match value("grpc-status") {
        "0" => return (StatusCode::OK, String::new()),
        "" => return (StatusCode::OK, "the response has no gRPC status".to_owned()),
        "3" => StatusCode::BAD_REQUEST,
        "7" => StatusCode::FORBIDDEN,
        "8" => StatusCode::TOO_MANY_REQUESTS,
        "12" => StatusCode::NOT_FOUND,
        "16" => StatusCode::UNAUTHORIZED,
        "1" | "4" | "10" | "11" | "14" | "15" => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    let message = percent_encoding::percent_decode_str(value("grpc-message"));
    (status, message.decode_utf8_lossy().into_owned())
}

/// Some refusals have the status of backpressure although no retry can help.
fn kind_of(status: StatusCode, message: &str, retry_after: Option<Duration>) -> Kind {
    let status = status.as_u16();
    match (RefusalKind::of_http_status(status).refine(message), status) {
        (RefusalKind::Misconfigured | RefusalKind::ZeroLimit, _) => Kind::Fatal,
        (RefusalKind::TooLarge | RefusalKind::LargerThanBurst, _) => Kind::TooLarge,
        (_, 400) => Kind::Invalid,
        (_, 408 | 429 | 502..=504) => Kind::Retry(retry_after),
        _ => Kind::Fatal,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_given_up_only_if_the_refusal_is_certain() {
        for (status, text, expected) in [
            (400, "trace ids must be 128 bit", Kind::Invalid),
            (400, "decompressed body larger than 9", Kind::TooLarge),
            (429, "received message larger than max", Kind::TooLarge),
            (429, "RATE_LIMITED: batch size (9 bytes)", Kind::TooLarge),
            (429, "message exceeds maximum size", Kind::Retry(None)),
            (502, "request entity too large", Kind::Retry(None)),
            (503, "error unmarshalling request", Kind::Retry(None)),
            (429, "the rate is 0 for this tenant", Kind::Fatal),
            (503, "no org id", Kind::Fatal),
            (400, "multiple org IDs present", Kind::Fatal),
            (400, "request entity too large", Kind::TooLarge),
        ] {
            let status = StatusCode::from_u16(status).unwrap();
            assert_eq!(kind_of(status, text, None), expected, "{text}");
        }
    }
}
