//! Which requests may wait for others to share a sync.
//!
//! A client that waits for each answer is as fast as its answers are, and its connection is never idle for long. An SDK sends on a timer,
//! and its connection is idle most of the time. A wait that is a small part of the connection's own pause slows down neither.

use std::time::Duration;

use crate::limits::{MAX_PATIENCE, MIN_PATIENCE, PATIENT_REQUEST_BYTES, PAUSE_PER_PATIENCE};

/// For a request of `bytes` bytes whose connection is idle for `pause` between requests.
pub(crate) fn patience(pause: Duration, bytes: u64) -> Duration {
    let patience = pause / PAUSE_PER_PATIENCE;
    if patience < MIN_PATIENCE || bytes > PATIENT_REQUEST_BYTES {
        return Duration::ZERO;
    }
    patience.min(MAX_PATIENCE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_requests_after_a_long_pause_wait() {
        let micros = |pause, bytes| patience(Duration::from_millis(pause), bytes).as_micros();
        let by_pause = [0, 15, 16, 32, 40, 5_000].map(|pause| micros(pause, 7_000));
        assert_eq!(by_pause, [0, 0, 1_000, 2_000, 2_500, 2_500]);
        assert_eq!(micros(5_000, PATIENT_REQUEST_BYTES + 1), 0);
    }
}
