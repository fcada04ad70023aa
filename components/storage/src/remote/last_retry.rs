//! Why the object store was last retried, for callers whose own timeout ends before the retries do.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use http::StatusCode;
use tokio::time::Instant;

const MAX_CODE_BYTES: usize = 64;

static LAST_RETRY: Mutex<Option<(Instant, String)>> = Mutex::new(None);

/// Keeps only the status and the error code: the rest may name an object of another tenant.
pub(super) fn record(response: Option<(StatusCode, &[u8])>) {
    let cause = response.map_or("no response".to_owned(), |(status, body)| {
        let body = String::from_utf8_lossy(body);
        match body
            .split_once("<Code>")
            .and_then(|(_, rest)| rest.split_once('<'))
        {
            Some((code, _)) if code.len() <= MAX_CODE_BYTES => format!("HTTP {status} ({code})"),
            _ => format!("HTTP {status}"),
        }
    });
    *LAST_RETRY.lock().unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), cause));
}

/// Returns the cause of the last retry of this process, if that was at most `max_age` ago.
pub fn last_retry_cause(max_age: Duration) -> Option<String> {
    let (at, cause) = LAST_RETRY
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .clone()?;
    (at.elapsed() <= max_age).then_some(cause)
}
