//! Errors of shards, queriers and live stores as errors of a query.

use vivace_live_store::Error as LookupError;
use vivace_querier::Error as QuerierError;
use vivace_query_frontend::SourceError;
use vivace_shards::peer::AskError;

/// What Tempo's queriers would answer, for metrics.
pub fn http_status<T>(outcome: &Result<T, SourceError>) -> u16 {
    match outcome {
        Ok(_) => 200,
        Err(error) => error.status().as_u16(),
    }
}

pub fn ask_error(error: AskError) -> SourceError {
    match error {
        AskError::Busy(_) => SourceError::Busy(error.to_string()),
        AskError::Stopping => SourceError::Unavailable(error.to_string()),
    }
}

pub fn block_error(error: &QuerierError) -> SourceError {
    let text = error.to_string();
    if let Some(block) = error.damaged_block() {
        return SourceError::Damaged {
            block: block.as_u128(),
            cause: text,
        };
    }
    match error {
        QuerierError::Memory { .. }
        | QuerierError::Gather { .. }
        | QuerierError::JobOutput { .. } => SourceError::Busy(text),
        QuerierError::Outdated { .. } => SourceError::Outdated(text),
        _ if error.is_retryable() => SourceError::Unavailable(text),
        _ => SourceError::Failed(text),
    }
}

pub fn lookup_error(error: &LookupError) -> SourceError {
    match error {
        LookupError::Memory(_) => SourceError::Busy(error.to_string()),
        LookupError::Released { .. } | LookupError::OtherLog => {
            SourceError::Outdated(error.to_string())
        }
        // Tempo answers 500 for lag.
        LookupError::Behind { .. } => SourceError::Incomplete(error.to_string()),
        _ if error.is_retryable() => SourceError::Unavailable(error.to_string()),
        _ => SourceError::Incomplete(error.to_string()),
    }
}
