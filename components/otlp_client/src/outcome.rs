//! What a response of the endpoint means.

use std::time::Duration;

use chrono::DateTime;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, StatusCode};
use prost::Message;
use vivace_model::TraceId;
use vivace_protocol::tempopb::ExportTraceServiceResponse;
use vivace_shards::grpc::{Code, RpcStatus, Status};
use vivace_shards::time::unix_nanos;

use crate::limits::{DEFAULT_RETRY_AFTER, MAX_RETRY_AFTER};

/// A request that the endpoint accepted, wholly or in part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exported {
    /// Spans that the endpoint rejected. They must not be sent again.
    pub rejected_spans: u64,
    /// Why, or a warning. Empty after a full success.
    pub message: String,
    /// The traces that met the endpoint's limit of live traces, if it is Vivace.
    pub rejected_traces: Vec<TraceId>,
}

/// A request that failed, in the terms in which an OTLP client is told.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ExportError {
    /// `InvalidArgument`, `ResourceExhausted` or `Unavailable`.
    pub code: Code,
    pub message: String,
    /// How long the endpoint asks to wait before a retry.
    pub retry_after: Option<Duration>,
}

/// Why a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The data is bad.
    Invalid,
    /// Above the endpoint's limit on size.
    TooLarge,
    /// Above the burst size of a rate limit: reported as throttling, but waiting does not help.
    AboveBurst,
    Throttled,
    /// Credentials, path or protocol are wrong. An operator has to act.
    Misconfigured,
    /// The request was not sent, or the endpoint reported an error of its own.
    Unavailable,
    /// The request was sent, and timed out or lost its connection.
    NoResponse,
}

#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub cause: Cause,
    pub message: String,
    pub retry_after: Option<Duration>,
}

pub(crate) type Outcome = Result<Exported, Failure>;

impl Failure {
    pub fn new(cause: Cause, message: impl Into<String>) -> Self {
        Self {
            cause,
            message: message.into(),
            retry_after: None,
        }
    }
}

impl From<Failure> for ExportError {
    fn from(failure: Failure) -> Self {
        let code = match failure.cause {
            Cause::Invalid | Cause::TooLarge => Code::InvalidArgument,
            Cause::AboveBurst | Cause::Throttled => Code::ResourceExhausted,
            Cause::Misconfigured | Cause::Unavailable | Cause::NoResponse => Code::Unavailable,
        };
        Self {
            code,
            message: failure.message,
            retry_after: failure.retry_after.map(|wait| wait.min(MAX_RETRY_AFTER)),
        }
    }
}

/// How servers in Go, Rust and Java report a request above their limit, whatever the status.
const TOO_LARGE: &[&str] = &[
    "body too large",
    "entity too large",
    "larger than max",
    "message length too large",
    "exceeds maximum size",
];

/// How gRPC for Go reports a malformed message, with the code `Internal`.
const MALFORMED: &[&str] = &[
    "error unmarshalling request",
    "failed to unmarshal the received message",
];

/// Texts of a 400 that blame the exporter's settings. Dropping such requests would drop everything.
const MISCONFIGURED: &[&str] = &[
    "http request to an https server",
    "plain http request was sent to https port",
    "ssl certificate",
    "unsupported content-encoding",
    "no org id",
    "multiple org ids",
];

/// The cause that a status suggests, corrected by the text that came with it.
fn refine(cause: Cause, text: &str) -> Cause {
    let text = text.to_ascii_lowercase();
    let says = |phrases: &[&str]| phrases.iter().any(|phrase| text.contains(phrase));
    match cause {
        // A burst size of 0 refuses any request, until the operator corrects it.
        Cause::Throttled if says(&["rate_limited: batch size"]) && !says(&["burst: 0 bytes"]) => {
            Cause::AboveBurst
        }
        Cause::Invalid | Cause::Throttled | Cause::Unavailable if says(TOO_LARGE) => {
            Cause::TooLarge
        }
        Cause::Invalid if says(MISCONFIGURED) => Cause::Misconfigured,
        Cause::Unavailable if says(MALFORMED) => Cause::Invalid,
        _ => cause,
    }
}

/// The body of a success. One that is no `ExportTraceServiceResponse` does not undo the status.
pub(crate) fn accepted(body: &[u8]) -> Exported {
    let response = ExportTraceServiceResponse::decode(body).unwrap_or_default();
    let partial = response.partial_success.unwrap_or_default();
    Exported {
        rejected_spans: u64::try_from(partial.rejected_spans).unwrap_or(0),
        rejected_traces: partial.rejected_traces(),
        message: partial.error_message,
    }
}

pub(crate) fn of_grpc(status: &Status) -> Failure {
    let cause = match status.code {
        Code::InvalidArgument => Cause::Invalid,
        Code::ResourceExhausted => Cause::Throttled,
        Code::Unauthenticated | Code::PermissionDenied | Code::Unimplemented | Code::NotFound => {
            Cause::Misconfigured
        }
        _ => Cause::Unavailable,
    };
    Failure {
        cause: refine(cause, &status.message),
        message: format!("gRPC {status}"),
        retry_after: status.retry_delay(),
    }
}

pub(crate) fn of_http(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Outcome {
    let content_type = headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
    let is = |media: &str| content_type.is_some_and(|value| value.starts_with(media.as_bytes()));
    let cause = match status.as_u16() {
        // A login page or a web application answers 200 to anything.
        200..300 if is("text/html") => {
            let message = format!("HTTP {status} with a web page instead of an OTLP response");
            return Err(Failure::new(Cause::Misconfigured, message));
        }
        200..300 => return Ok(accepted(body)),
        400 => Cause::Invalid,
        413 => Cause::TooLarge,
        429 => Cause::Throttled,
        300..400 | 401 | 403..=405 | 407 | 415 => Cause::Misconfigured,
        _ => Cause::Unavailable,
    };
    let text = match RpcStatus::decode(body) {
        Ok(decoded) if is("application/x-protobuf") => decoded.message,
        _ => String::from_utf8_lossy(body).into_owned(),
    };
    let hint = match status {
        StatusCode::NOT_FOUND => " (the path for traces usually ends with /v1/traces)",
        _ => "",
    };
    // A 429 is always retryable, but a gRPC client retries `ResourceExhausted` only with a hint.
    let default_wait = (cause == Cause::Throttled).then_some(DEFAULT_RETRY_AFTER);
    Err(Failure {
        cause: refine(cause, &text),
        message: format!("HTTP {status}{hint}: {text}"),
        retry_after: retry_after(headers).or(default_wait),
    })
}

/// `Retry-After`, in seconds or as a date.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    if let Ok(seconds) = text.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let until = DateTime::parse_from_rfc2822(text).ok()?.timestamp();
    Duration::from_secs(until.try_into().ok()?).checked_sub(Duration::from_nanos(unix_nanos()))
}
