//! Polling with a timeout, on a thread of the test.

use std::time::{Duration, Instant};

use crate::Result;

/// Timeout for what normally takes a moment. It is long because the machine may be busy.
pub const PATIENCE: Duration = Duration::from_secs(60);

const SHORTEST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// Repeats `check` until it returns true or an error, or `limit` has passed.
#[track_caller]
pub fn eventually(limit: Duration, mut check: impl FnMut() -> Result<bool>) -> Result {
    let started = Instant::now();
    let mut check_started = started;
    while !check()? {
        if started.elapsed() > limit {
            let caller = std::panic::Location::caller();
            return Err(format!("{caller}: did not happen within {limit:?}").into());
        }
        // A scrape of a debug build is costly, and at the shortest pause would take much of a CPU from the other tests.
        std::thread::sleep((4 * check_started.elapsed()).clamp(SHORTEST_PAUSE, LONGEST_PAUSE));
        check_started = Instant::now();
    }
    Ok(())
}
