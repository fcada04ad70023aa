//! What a response of the endpoint means.

use std::time::Duration;

use chrono::DateTime;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, StatusCode};
use prost::Message;
use vivace_model::TraceId;
use vivace_protocol::otlp::RefusalKind;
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
    pub kind: RefusalKind,
    /// `InvalidArgument`, `ResourceExhausted` or `Unavailable`.
    pub code: Code,
    pub message: String,
    /// How long the endpoint asks to wait before a retry.
    pub retry_after: Option<Duration>,
}

#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub kind: RefusalKind,
    /// The request was sent, and timed out or lost its connection.
    pub is_unanswered: bool,
    pub message: String,
    pub retry_after: Option<Duration>,
}

pub(crate) type Outcome = Result<Exported, Failure>;

impl Failure {
    pub fn new(kind: RefusalKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            is_unanswered: false,
            message: message.into(),
            retry_after: None,
        }
    }

    pub fn unanswered(message: String) -> Self {
        Self {
            is_unanswered: true,
            ..Self::new(RefusalKind::Unavailable, message)
        }
    }

    /// Whether a smaller request may pass where this one never will.
    pub fn is_too_large(&self) -> bool {
        matches!(
            self.kind,
            RefusalKind::TooLarge | RefusalKind::ProbablyTooLarge | RefusalKind::LargerThanBurst
        )
    }
}

impl From<Failure> for ExportError {
    fn from(failure: Failure) -> Self {
        use RefusalKind::*;
        let code = match failure.kind {
            Invalid | TooLarge | ProbablyTooLarge => Code::InvalidArgument,
            LargerThanBurst | ZeroLimit | Throttled => Code::ResourceExhausted,
            Misconfigured | Unavailable => Code::Unavailable,
        };
        Self {
            kind: failure.kind,
            code,
            message: failure.message,
            retry_after: failure.retry_after.map(|wait| wait.min(MAX_RETRY_AFTER)),
        }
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
    let kind = RefusalKind::of_grpc_code(status.code.number()).refine(&status.message);
    Failure {
        retry_after: status.retry_delay(),
        ..Failure::new(kind, format!("gRPC {status}"))
    }
}

pub(crate) fn of_http(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Outcome {
    let content_type = headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
    let is = |media: &str| content_type.is_some_and(|value| value.starts_with(media.as_bytes()));
    let kind = match status.as_u16() {
        // A login page or a web application answers 200 to anything.
        200..300 if is("text/html") => {
            let message = format!("HTTP {status} with a web page instead of an OTLP response");
            return Err(Failure::new(RefusalKind::Misconfigured, message));
        }
        200..300 => return Ok(accepted(body)),
        other => RefusalKind::of_http_status(other),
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
    let default_wait = (kind == RefusalKind::Throttled).then_some(DEFAULT_RETRY_AFTER);
    Err(Failure {
        retry_after: retry_after(headers).or(default_wait),
        ..Failure::new(kind.refine(&text), format!("HTTP {status}{hint}: {text}"))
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
