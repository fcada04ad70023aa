//! When a failed call to the log is due again. The caller does other work until then.

use std::time::Duration;

use vivace_limits::Backoff;
use vivace_shards::time::Instant;

use crate::limits::{FIRST_RETRY, READ_AGAIN};

const DELAYS: Backoff = Backoff::new(FIRST_RETRY, READ_AGAIN);

#[derive(Default)]
pub struct RetryTimer {
    /// The last failure, and how many there were in a row. None: the last call succeeded.
    failure: Option<(Instant, u32)>,
}

impl RetryTimer {
    /// Returns true for the first failure in a row, which is the one to log.
    pub fn fail(&mut self) -> bool {
        let before = self.failure.map_or(0, |(_, failures)| failures);
        self.failure = Some((Instant::now(), before.saturating_add(1)));
        before == 0
    }

    pub fn reset(&mut self) {
        self.failure = None;
    }

    /// Time until the next attempt.
    pub fn remaining(&self) -> Duration {
        self.failure.map_or(Duration::ZERO, |(at, failures)| {
            DELAYS.delay_after(failures).saturating_sub(at.elapsed())
        })
    }
}
