//! The timeouts of jobs: `querier.search.query_timeout` and `querier.trace_by_id.query_timeout`.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use vivace_admission::DataSource;
use vivace_config::Config;
use vivace_protocol::internal::Source;
use vivace_querier::Querier;
use vivace_querier::data_source;
use vivace_query_frontend::TraceSourceError;
use vivace_shards::time::{Instant, timeout};

/// However busy the process is, a job ends after so many times its timeout.
const MAX_TIMEOUTS_IN_TURN: u32 = 10;

/// A job that takes more than this part of its timeout has probably waited.
const SLOW_JOB_PART: u32 = 10;

#[derive(Clone, Copy, Debug)]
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

    /// None: there is no timeout.
    pub fn third(self) -> Option<Duration> {
        (!self.bound.is_zero()).then(|| self.bound / 3)
    }

    /// A job that takes too long is dropped, which stops it wherever it runs.
    pub async fn bound<T>(
        self,
        job: impl Future<Output = Result<T, TraceSourceError>>,
    ) -> Result<T, TraceSourceError> {
        if self.bound.is_zero() {
            return job.await;
        }
        timeout(self.bound, job).await.map_err(|_| self.error())?
    }

    /// Bounds work that grows with the query: it fails once this process has waited for the bucket for the whole timeout in vain.
    pub async fn bound_stalls<T>(
        self,
        querier: &Querier,
        work: impl Future<Output = Result<T, TraceSourceError>>,
    ) -> Result<T, TraceSourceError> {
        match select(pin!(work), pin!(querier.reads_stall(self.bound))).await {
            Either::Left((result, _)) => result,
            Either::Right(_) => Err(self.error()),
        }
    }

    /// Bounds a job that may be waiting behind others, here or in a querier: its time counts from when the last of those ended.
    /// Without a `source`, the job reads live data.
    pub async fn bound_in_turn<T>(
        self,
        querier: &Querier,
        source: Option<&Source>,
        job: impl Future<Output = Result<T, TraceSourceError>>,
    ) -> Result<T, TraceSourceError> {
        let (scheduler, data) = (
            querier.scheduler(),
            source.map_or(DataSource::LiveData, data_source),
        );
        // These jobs grow with the query, not up to `target_bytes_per_job`.
        let is_unbounded = matches!(source, Some(Source::Traces { .. } | Source::Ids { .. }));
        let (mut job, began, mut left) = (pin!(job), Instant::now(), self.bound);
        let output = loop {
            if is_unbounded && data == DataSource::Blocks {
                break self.bound_stalls(querier, job).await?;
            }
            if is_unbounded || self.bound.is_zero() {
                break job.await?;
            }
            if let Ok(result) = timeout(left, job.as_mut()).await {
                break result?;
            }
            let waited_until = scheduler.last_contended_job().unwrap_or(began);
            left = self.bound.saturating_sub(waited_until.elapsed());
            if left.is_zero() || began.elapsed() / MAX_TIMEOUTS_IN_TURN >= self.bound {
                return Err(self.error());
            }
        };

        scheduler.note_job_success(data, began.elapsed() > self.bound / SLOW_JOB_PART);
        Ok(output)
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
