//! A query that failed, for both kinds of clients (http-api.md §13.1, §15).

use http::{HeaderMap, HeaderValue, StatusCode};
use thiserror::Error;
use vivace_protocol::error_kind::{BUSY, ERROR_KIND_HEADER, TOO_LARGE};
use vivace_shards::grpc::{Code, Gone, Status};
use vivace_shards::http::{Response, response};

use crate::params::{BadMetrics, BadParameter};
use crate::source::TraceSourceError;

/// Why a query has no answer. The text goes to the client as it is.
#[derive(Debug, Error)]
pub enum QueryError {
    /// The request is wrong.
    #[error(transparent)]
    Bad(#[from] BadParameter),
    /// A metrics query that can't be read; 400 as well, but streams have another code for it.
    #[error("{0}")]
    Text(String),
    /// The tenant has too many queries waiting.
    #[error("job queue full")]
    QueueFull,
    /// The tenant may have none.
    #[error(
        "job queue full: query_frontend.max_outstanding_per_tenant is 0, so that every query is refused"
    )]
    NoQueue,
    /// Searches run one query.
    #[error("math expressions not supported")]
    Math,
    /// Of Jaeger's API, in which an absent trace is an error.
    #[error("{0}")]
    NotFound(&'static str),
    /// A part of Jaeger's API that is not served.
    #[error("{0}")]
    Unsupported(&'static str),
    /// `query_frontend.api_timeout` or `query_frontend.search.timeout` has passed.
    #[error("unable to process request in the configured timeout")]
    Timeout,
    /// A job failed.
    #[error(transparent)]
    Source(#[from] TraceSourceError),
    #[error("the query was canceled by an operator")]
    Canceled,
    /// The client has gone.
    #[error("context canceled")]
    Gone,
}

impl From<BadMetrics> for QueryError {
    fn from(error: BadMetrics) -> Self {
        match error {
            BadMetrics::Text(text) => Self::Text(text),
            BadMetrics::Parameter(bad) => Self::Bad(bad),
        }
    }
}

impl From<Gone> for QueryError {
    fn from(_: Gone) -> Self {
        Self::Gone
    }
}

/// Gives a refusal that was made without a [`QueryError`] the kind of its status.
pub(crate) fn add_missing_kind(response: &mut Response) {
    let kind = match response.status() {
        StatusCode::NOT_FOUND => "not_found",
        StatusCode::UNPROCESSABLE_ENTITY => TOO_LARGE,
        StatusCode::TOO_MANY_REQUESTS => BUSY,
        status if status.is_client_error() => "invalid",
        _ => return,
    };
    let entry = response.headers_mut().entry(ERROR_KIND_HEADER);
    entry.or_insert(HeaderValue::from_static(kind));
}

impl QueryError {
    /// Whether the same request may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Bad(_)
            | Self::Text(_)
            | Self::NoQueue
            | Self::Math
            | Self::Gone
            | Self::Canceled => false,
            Self::NotFound(_) | Self::Unsupported(_) => false,
            Self::QueueFull | Self::Timeout => true,
            Self::Source(error) => error.is_retryable(),
        }
    }

    /// For HTTP.
    pub fn status(&self) -> StatusCode {
        match self {
            Self::Bad(_) | Self::Text(_) => StatusCode::BAD_REQUEST,
            Self::QueueFull | Self::NoQueue => StatusCode::TOO_MANY_REQUESTS,
            Self::Math => StatusCode::INTERNAL_SERVER_ERROR,
            Self::NotFound(_) => StatusCode::NOT_FOUND,
            Self::Unsupported(_) => StatusCode::NOT_IMPLEMENTED,
            Self::Timeout => StatusCode::SERVICE_UNAVAILABLE,
            Self::Source(error) => error.status(),
            Self::Gone | Self::Canceled => {
                StatusCode::from_u16(499).unwrap_or(StatusCode::BAD_REQUEST)
            }
        }
    }

    /// Names its kind, so that no client has to read the text.
    pub fn add_kind(&self, headers: &mut HeaderMap) {
        let kind = match self {
            Self::Bad(_) | Self::Text(_) | Self::Math => "invalid",
            Self::QueueFull => BUSY,
            Self::NoQueue | Self::Unsupported(_) => "unsupported",
            Self::NotFound(_) => "not_found",
            Self::Timeout => "timeout",
            Self::Source(error) => error.kind(),
            Self::Gone | Self::Canceled => "canceled",
        };
        headers.insert(ERROR_KIND_HEADER, HeaderValue::from_static(kind));
    }

    pub fn response(&self) -> Response {
        let mut response = response::text(self.status(), self.to_string());
        self.add_kind(response.headers_mut());
        response
    }

    /// For streams.
    pub fn grpc(&self) -> Status {
        let code = match self {
            Self::Bad(_) => Code::InvalidArgument,
            Self::Text(_) => Code::Unknown,
            Self::QueueFull | Self::NoQueue | Self::Source(TraceSourceError::Busy(_)) => {
                Code::ResourceExhausted
            }
            Self::Source(
                TraceSourceError::Unavailable(_)
                | TraceSourceError::Outdated(_)
                | TraceSourceError::Unsupported(_),
            ) => Code::Unavailable,
            Self::Source(
                TraceSourceError::Damaged { .. }
                | TraceSourceError::Incomplete(_)
                | TraceSourceError::Failed(_),
            )
            | Self::Math => Code::Internal,
            // Clients retry `ResourceExhausted`.
            Self::Source(TraceSourceError::TooLarge(_)) => Code::FailedPrecondition,
            Self::NotFound(_) => Code::NotFound,
            Self::Unsupported(_) => Code::Unimplemented,
            Self::Source(TraceSourceError::TimedOut(_)) => Code::DeadlineExceeded,
            Self::Timeout => {
                return Status::new(Code::DeadlineExceeded, "context deadline exceeded");
            }
            Self::Gone | Self::Canceled => Code::Cancelled,
        };
        let mut status = Status::new(code, self.to_string());
        self.add_kind(status.metadata_mut());
        status
    }
}
