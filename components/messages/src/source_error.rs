//! Errors of shards, queriers and live stores as errors of a query.

use http::StatusCode;
use thiserror::Error;
use vivace_protocol::error_kind::{BUSY, TOO_LARGE};
use vivace_protocol::internal::Unmasked;
use vivace_protocol::internal::wire::WireError;
use vivace_shards::memory::OverBudget;
use vivace_shards::peer::AskError;

use crate::{LiveStoreError, QuerierError};

/// A lookup that failed.
#[derive(Clone, Debug, Error)]
pub enum TraceSourceError {
    /// The stores have no room or time for this now.
    #[error("{0}")]
    Busy(String),
    /// It does not work at the moment: starting or stopping.
    #[error("{0}")]
    Unavailable(String),
    /// Blocks that were to be read have been replaced by others: the query has to begin anew, with a new list of them.
    #[error("{0}")]
    Outdated(String),
    /// A block is missing an object or is corrupt. A query may go on without it.
    #[error("{cause}")]
    Damaged { block: u128, cause: String },
    /// A live store does not have all that it was asked for. A query may go on without its partition.
    #[error("{0}")]
    Incomplete(String),
    /// A job took longer than its timeout. It is not tried again: that would add load where there is too much.
    #[error("{0}")]
    TimedOut(String),
    /// The request exceeds a limit, and will do so again. The text says what to change.
    #[error("{0}")]
    TooLarge(String),
    /// A peer of an earlier release cannot answer this request.
    #[error("{0}")]
    Unsupported(String),
    /// Data could not be read.
    #[error("{0}")]
    Failed(String),
}

impl From<Unmasked> for TraceSourceError {
    fn from(error: Unmasked) -> Self {
        Self::Failed(error.to_string())
    }
}

impl From<WireError> for TraceSourceError {
    fn from(error: WireError) -> Self {
        match error {
            WireError::TooLarge { .. } | WireError::ResultTooLarge { .. } => Self::TooLarge(
                format!("{error}; narrow the time range, or request fewer traces, spans or series"),
            ),
            _ => Self::Failed(error.to_string()),
        }
    }
}

impl TraceSourceError {
    /// The value of the header that has an error's kind.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Busy(_) => BUSY,
            Self::Unavailable(_) | Self::Outdated(_) => "unavailable",
            Self::Damaged { .. } => "corrupt",
            Self::Incomplete(_) => "incomplete",
            Self::TimedOut(_) => "timeout",
            Self::TooLarge(_) => TOO_LARGE,
            Self::Unsupported(_) => "upgrading",
            Self::Failed(_) => "failed",
        }
    }

    /// Whether other requests have the memory or the queue that this one needs.
    pub fn is_busy(&self) -> bool {
        matches!(self, Self::Busy(_))
    }

    /// Whether the same request may succeed later.
    pub fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::Busy(_) | Self::Unavailable(_) | Self::Outdated(_) | Self::Unsupported(_)
        )
    }

    /// The status that the client gets (http-api.md §15).
    pub fn status(&self) -> StatusCode {
        match self {
            Self::Busy(_) => StatusCode::TOO_MANY_REQUESTS,
            Self::Unavailable(_) | Self::Outdated(_) | Self::Unsupported(_) => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            Self::TooLarge(_) => StatusCode::UNPROCESSABLE_ENTITY,
            Self::TimedOut(_) => StatusCode::GATEWAY_TIMEOUT,
            Self::Damaged { .. } | Self::Incomplete(_) | Self::Failed(_) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
        }
    }
}

/// What Tempo's queriers would answer, for metrics.
pub fn http_status<T>(outcome: &Result<T, TraceSourceError>) -> u16 {
    match outcome {
        Ok(_) => 200,
        Err(error) => error.status().as_u16(),
    }
}

/// There is no memory for `what`.
pub fn no_memory(what: &str, over: OverBudget) -> TraceSourceError {
    let text = format!("not enough memory for {what}: {over}");
    match over.is_permanent {
        false => short_of_memory(&text),
        true => TraceSourceError::TooLarge(never_fits(&text)),
    }
}

/// Adds what to do about a lack of memory that no retry ends.
pub fn never_fits(text: &str) -> String {
    format!("{text}; it does not fit even on an idle server: request less, or raise memory.limit")
}

/// Other queries or recent spans have the memory.
fn short_of_memory(text: &str) -> TraceSourceError {
    TraceSourceError::Busy(format!(
        "{text}; if retries fail too, request less, or raise memory.limit"
    ))
}

pub fn ask_error(error: AskError) -> TraceSourceError {
    match error {
        AskError::Busy(_) => TraceSourceError::Busy(error.to_string()),
        AskError::Stopping => TraceSourceError::Unavailable(error.to_string()),
    }
}

pub fn block_error(error: &QuerierError) -> TraceSourceError {
    let text = error.to_string();
    if let Some(block) = error.damaged_block() {
        return TraceSourceError::Damaged {
            block: block.as_u128(),
            cause: text,
        };
    }
    match error {
        QuerierError::Memory { .. }
        | QuerierError::Gather { .. }
        | QuerierError::JobOutput { .. } => short_of_memory(&text),
        QuerierError::TooLarge { .. } => TraceSourceError::TooLarge(text),
        QuerierError::Live(error) => lookup_error(error),
        QuerierError::Outdated { .. } => TraceSourceError::Outdated(text),
        _ if error.is_retryable() => TraceSourceError::Unavailable(text),
        _ => TraceSourceError::Failed(text),
    }
}

pub fn lookup_error(error: &LiveStoreError) -> TraceSourceError {
    match error {
        LiveStoreError::Memory(_) => short_of_memory(&error.to_string()),
        LiveStoreError::Released { .. } | LiveStoreError::OtherLog => {
            TraceSourceError::Outdated(error.to_string())
        }
        // Tempo answers 500 for lag.
        LiveStoreError::Behind { .. } => TraceSourceError::Incomplete(error.to_string()),
        _ if error.is_retryable() => TraceSourceError::Unavailable(error.to_string()),
        _ => TraceSourceError::Incomplete(error.to_string()),
    }
}
