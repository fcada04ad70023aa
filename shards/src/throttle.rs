//! A rate limit for log lines that several threads share.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use vivace_limits::Throttle;

use crate::time::Instant;

/// A [`Throttle`] behind a lock, on the clock of the calling thread. State of one shard uses a plain [`Throttle`].
#[derive(Debug)]
pub struct SharedThrottle(Mutex<Throttle>);

impl SharedThrottle {
    pub const fn new(count: u32, period: Duration) -> Self {
        Self(Mutex::new(Throttle::new(count, period)))
    }

    pub const fn per_minute(count: u32) -> Self {
        Self::new(count, Duration::from_secs(60))
    }

    /// See [`Throttle::pass`].
    pub fn pass(&self) -> Option<u64> {
        let mut throttle = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        throttle.pass(Instant::now().as_nanos())
    }

    /// Calls `write` unless the line is suppressed, with the number suppressed since the last one.
    pub fn log(&self, write: impl FnOnce(u64)) {
        if let Some(suppressed) = self.pass() {
            write(suppressed);
        }
    }
}
