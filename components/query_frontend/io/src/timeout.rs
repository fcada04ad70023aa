//! The timeouts of jobs: `querier.search.query_timeout` and `querier.trace_by_id.query_timeout`.

use std::pin::pin;
use std::time::Duration;

use vivace_admission::Scheduler;
use vivace_config::Config;
use vivace_query_frontend::TraceSourceError;
use vivace_shards::time::{Instant, timeout};

/// However busy the process is, a job ends after so many times its timeout.
const MAX_TIMEOUTS_IN_TURN: u32 = 10;

#[derive(Clone, Copy, Debug, Default)]
pub struct JobTimeout {
    key: &'static str,
    /// Zero: none.
    bound: Duration,
}

impl JobTimeout {
    /// Of searches, tag queries and metrics queries.
    pub fn of_queries(config: &Config) -> Self {
        Self {
            key: "querier.search.query_timeout",
            bound: config.querier.search.query_timeout.as_std(),
        }
    }

    /// Of a lookup by ID in blocks.
    pub fn of_lookups(config: &Config) -> Self {
        Self {
            key: "querier.trace_by_id.query_timeout",
            bound: config.querier.trace_by_id.query_timeout.as_std(),
        }
    }

    /// A job that takes too long is dropped, which stops it wherever it runs.
    pub async fn bound<T>(
        self,
        job: impl Future<Output = Result<T, TraceSourceError>>,
    ) -> Result<T, TraceSourceError> {
        self.bound_from(&|| None, job).await
    }

    /// The same for a job that may be waiting behind others, here or in a querier: its time counts from when the last of those ended.
    pub async fn bound_in_turn<T>(
        self,
        scheduler: &Scheduler,
        job: impl Future<Output = Result<T, TraceSourceError>>,
    ) -> Result<T, TraceSourceError> {
        self.bound_from(&|| scheduler.last_contended_job(), job)
            .await
    }

    async fn bound_from<T>(
        self,
        waited_until: &dyn Fn() -> Option<Instant>,
        job: impl Future<Output = Result<T, TraceSourceError>>,
    ) -> Result<T, TraceSourceError> {
        if self.bound.is_zero() {
            return job.await;
        }
        let (mut job, began, mut left) = (pin!(job), Instant::now(), self.bound);
        while !left.is_zero() && began.elapsed() / MAX_TIMEOUTS_IN_TURN < self.bound {
            if let Ok(result) = timeout(left, job.as_mut()).await {
                return result;
            }
            left =
                waited_until().map_or(Duration::ZERO, |at| self.bound.saturating_sub(at.elapsed()));
        }
        Err(self.error())
    }

    fn error(self) -> TraceSourceError {
        let Self { key, bound } = self;
        let mut text = format!("a job of the query did not finish within {key} ({bound:?})");
        if let Some(cause) = vivace_storage::last_retry_cause(bound) {
            text += &format!("; requests to the object store are being retried: {cause}");
        }
        TraceSourceError::TimedOut(text)
    }
}
