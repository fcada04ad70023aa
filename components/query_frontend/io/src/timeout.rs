//! The timeouts of jobs: `querier.search.query_timeout` and `querier.trace_by_id.query_timeout`.

use std::time::Duration;

use vivace_config::Config;
use vivace_query_frontend::TraceSourceError;
use vivace_shards::time::timeout;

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
        let Self { key, bound } = self;
        if bound.is_zero() {
            return job.await;
        }
        timeout(bound, job).await.unwrap_or_else(|_| {
            Err(TraceSourceError::TimedOut(format!(
                "a job of the query did not finish within {key} ({bound:?})"
            )))
        })
    }
}
