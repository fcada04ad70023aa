//! A query that failed, for both kinds of clients (http-api.md §13.1, §15).

use http::StatusCode;
use thiserror::Error;
use vivace_shards::grpc::{Code, Gone, Status};

use crate::params::{BadMetrics, BadParameter};
use crate::run::QueueFull;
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
    /// The tenant has too many jobs waiting.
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
    Source(TraceSourceError),
    /// The client has gone.
    #[error("context canceled")]
    Gone,
}

impl From<TraceSourceError> for QueryError {
    fn from(error: TraceSourceError) -> Self {
        Self::Source(match error {
            // Processes of earlier releases cannot parse the jobs of newer queries, and say only that.
            TraceSourceError::Failed(text) if text.contains("malformed message") => {
                TraceSourceError::Unavailable(format!(
                    "{text}; this query needs queriers, live stores and samplers of this release; retry after the upgrade"
                ))
            }
            error => error,
        })
    }
}

impl From<BadMetrics> for QueryError {
    fn from(error: BadMetrics) -> Self {
        match error {
            BadMetrics::Text(text) => Self::Text(text),
            BadMetrics::Parameter(bad) => Self::Bad(bad),
        }
    }
}

impl From<QueueFull> for QueryError {
    fn from(full: QueueFull) -> Self {
        match full {
            QueueFull::Now => Self::QueueFull,
            QueueFull::Always => Self::NoQueue,
        }
    }
}

impl From<Gone> for QueryError {
    fn from(_: Gone) -> Self {
        Self::Gone
    }
}

impl QueryError {
    /// Whether the same request may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Bad(_) | Self::Text(_) | Self::NoQueue | Self::Math | Self::Gone => false,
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
            // Nobody reads it.
            Self::Gone => StatusCode::from_u16(499).unwrap_or(StatusCode::BAD_REQUEST),
        }
    }

    /// For streams.
    pub fn grpc(&self) -> Status {
        let code = match self {
            Self::Bad(_) => Code::InvalidArgument,
            Self::Text(_) => Code::Unknown,
            Self::QueueFull | Self::NoQueue | Self::Source(TraceSourceError::Busy(_)) => {
                Code::ResourceExhausted
            }
            Self::Source(TraceSourceError::Unavailable(_) | TraceSourceError::Outdated(_)) => {
                Code::Unavailable
            }
            Self::Source(
                TraceSourceError::Damaged { .. }
                | TraceSourceError::Incomplete(_)
                | TraceSourceError::Failed(_),
            )
            | Self::Math => Code::Internal,
            Self::NotFound(_) => Code::NotFound,
            Self::Unsupported(_) => Code::Unimplemented,
            Self::Source(TraceSourceError::TimedOut(_)) => Code::DeadlineExceeded,
            Self::Timeout => {
                return Status::new(Code::DeadlineExceeded, "context deadline exceeded");
            }
            Self::Gone => Code::Cancelled,
        };
        Status::new(code, self.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_that_an_earlier_release_cannot_parse_can_be_retried() {
        let failed = |text: String| QueryError::from(TraceSourceError::Failed(text));
        let unknown = vivace_protocol::internal::wire::decode_job(&vec![1, 9, 0].into());
        let error = failed(unknown.err().unwrap().to_string());
        assert_eq!(error.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert!(error.to_string().ends_with("retry after the upgrade"));
        assert!(!failed("division by zero".into()).is_retryable());
    }
}
