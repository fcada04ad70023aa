//! Pauses between retries, and a log line for each outage rather than for each attempt.

use std::fmt::Display;
use std::time::Duration;

use vivace_boxed::boxed;
use vivace_shards::time::{Instant, sleep};

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// While failures go on, they are logged again after this time.
const LOG_PERIOD: Duration = Duration::from_secs(60);

/// Exponential backoff of one operation on one partition.
#[derive(Debug)]
pub struct Backoff {
    partition: u32,
    longest: Duration,
    pause: Duration,
    attempts: u64,
    logged: Option<Instant>,
}

impl Backoff {
    pub fn new(partition: u32) -> Self {
        Self::up_to(partition, LONGEST_PAUSE)
    }

    /// With another longest pause than the usual 5 s.
    pub fn up_to(partition: u32, longest: Duration) -> Self {
        Self {
            partition,
            longest,
            pause: FIRST_PAUSE,
            attempts: 0,
            logged: None,
        }
    }

    /// Logs `failed to <operation>; retrying`, unless that was logged a moment ago, and waits.
    #[boxed]
    pub async fn failed(&mut self, operation: &str, error: &dyn Display) {
        self.attempts += 1;
        if self.logged.is_none_or(|at| at.elapsed() >= LOG_PERIOD) {
            self.logged = Some(Instant::now());
            let (partition, attempts) = (self.partition, self.attempts);
            tracing::warn!(partition, %error, attempts, "failed to {operation}; retrying");
        }
        let pause = self.pause;
        self.pause = (pause * 2).min(self.longest);
        sleep(pause).await;
    }

    /// The operation has succeeded: the next failure is a new outage.
    pub fn reset(&mut self) {
        *self = Self::up_to(self.partition, self.longest);
    }

    /// Runs an operation until it succeeds.
    pub async fn retry<T, E: Display>(
        mut self,
        operation: &str,
        mut attempt: impl AsyncFnMut() -> Result<T, E>,
    ) -> T {
        loop {
            match attempt().await {
                Ok(done) => return done,
                Err(error) => self.failed(operation, &error).await,
            }
        }
    }
}
