//! Pauses between retries, and a log line for each outage rather than for each attempt.

use std::fmt::Display;
use std::time::Duration;

use vivace_boxed::boxed;
use vivace_limits::Backoff;
use vivace_shards::time::{Instant, sleep};

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// While failures go on, they are logged again after this time.
const LOG_PERIOD: Duration = Duration::from_secs(60);

/// Retries of one operation on one partition.
#[derive(Debug)]
pub struct Retrier {
    partition: u32,
    delays: Backoff,
    logged: Option<Instant>,
}

impl Retrier {
    pub fn new(partition: u32) -> Self {
        Self::up_to(partition, LONGEST_PAUSE)
    }

    /// With another longest pause than the usual 5 s.
    pub fn up_to(partition: u32, longest: Duration) -> Self {
        Self {
            partition,
            delays: Backoff::new(FIRST_PAUSE, longest),
            logged: None,
        }
    }

    /// Logs `failed to <operation>; retrying`, unless that was logged a moment ago, and waits.
    #[boxed]
    pub async fn failed(&mut self, operation: &str, error: &dyn Display) {
        let pause = self.delays.next_delay();
        if self.logged.is_none_or(|at| at.elapsed() >= LOG_PERIOD) {
            self.logged = Some(Instant::now());
            let (partition, attempts) = (self.partition, self.delays.failures());
            tracing::warn!(partition, %error, attempts, "failed to {operation}; retrying");
        }
        sleep(pause).await;
    }

    /// The operation has succeeded: the next failure is a new outage.
    pub fn reset(&mut self) {
        self.delays.reset();
        self.logged = None;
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
