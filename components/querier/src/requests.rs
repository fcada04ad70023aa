//! Metrics of the requests that queriers and live stores serve, under the routes that Tempo's dashboards select.

use prometheus::{HistogramVec, IntCounter};
use vivace_protocol::internal::{QueryJob, Question, WantedTags};
use vivace_shards::http::route_label;
use vivace_shards::metrics::{DURATION_BUCKETS, counter, histogram_vec};
use vivace_shards::time::Instant;

/// Those of the HTTP server, which has the same metric.
const REQUEST_BUCKETS: &[f64] = &[
    0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 1.5, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0,
];

/// What a request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryOperation {
    TraceById,
    Search,
    TagNames,
    TagValues,
    Metrics,
}

impl QueryOperation {
    pub fn of(job: &QueryJob) -> Self {
        match &job.question {
            Question::Search(_) => Self::Search,
            Question::Metrics(_) | Question::Causes(_) => Self::Metrics,
            Question::Tags(tags) => match tags.wanted {
                WantedTags::Names(_) => Self::TagNames,
                WantedTags::Values(_) => Self::TagValues,
            },
        }
    }

    /// Jobs don't say which version of the API was called: they count as the newest.
    fn path(self) -> &'static str {
        match self {
            Self::TraceById => "/api/v2/traces/{traceID}",
            Self::Search => "/api/search",
            Self::TagNames => "/api/v2/search/tags",
            Self::TagValues => "/api/v2/search/tag/{tagName}/values",
            Self::Metrics => "/api/metrics/query_range",
        }
    }

    fn live_store_method(self) -> &'static str {
        match self {
            Self::TraceById => "/tempopb.Querier/FindTraceByID",
            Self::Search => "/tempopb.Querier/SearchRecent",
            Self::TagNames => "/tempopb.Querier/SearchTagsV2",
            Self::TagValues => "/tempopb.Querier/SearchTagValuesV2",
            Self::Metrics => "/tempopb.Metrics/QueryRange",
        }
    }

    fn label(self) -> &'static str {
        match self {
            Self::TraceById => "trace_by_id",
            Self::Search => "search",
            Self::TagNames => "search_tags",
            Self::TagValues => "search_tag_values",
            Self::Metrics => "metrics",
        }
    }
}

/// Counts and times requests.
#[derive(Clone)]
pub struct RequestMetrics {
    /// `http_api_prefix`.
    prefix: String,
    durations: HistogramVec,
    executed: IntCounter,
    backend: HistogramVec,
}

impl RequestMetrics {
    pub fn new(api_prefix: &str) -> Self {
        Self {
            prefix: api_prefix.to_owned(),
            durations: histogram_vec(
                "tempo_request_duration_seconds",
                "Time (in seconds) spent serving HTTP requests.",
                &["method", "route", "status_code", "ws"],
                REQUEST_BUCKETS,
            ),
            executed: counter(
                "tempo_querier_worker_request_executed_total",
                "Requests that queriers executed.",
            ),
            backend: histogram_vec(
                "tempo_querier_backend_processing_duration_seconds",
                "Time that a querier spent on a request that read from the object store.",
                &["operation", "tenant"],
                DURATION_BUCKETS,
            ),
        }
    }

    /// A querier begins a request.
    pub fn begin(&self, operation: QueryOperation) -> RequestTimer<'_> {
        self.timer(operation, false)
    }

    /// A live store begins a request.
    pub fn begin_live(&self, operation: QueryOperation) -> RequestTimer<'_> {
        self.timer(operation, true)
    }

    fn timer(&self, operation: QueryOperation, is_live: bool) -> RequestTimer<'_> {
        RequestTimer {
            metrics: self,
            operation,
            is_live,
            started: Instant::now(),
            status: None,
        }
    }
}

/// A request under way. Dropped before its end, it counts as canceled.
pub struct RequestTimer<'m> {
    metrics: &'m RequestMetrics,
    operation: QueryOperation,
    is_live: bool,
    started: Instant,
    status: Option<u16>,
}

impl RequestTimer<'_> {
    /// The request has made so many reads of the object store. Only tenants that have blocks get a series.
    pub fn has_read(&self, tenant: &str, reads: u64) {
        if reads > 0 {
            let labels = [self.operation.label(), tenant];
            let series = self.metrics.backend.with_label_values(&labels);
            series.observe(self.started.elapsed().as_secs_f64());
        }
    }

    /// The request has ended with this HTTP status.
    pub fn end(mut self, status: u16) {
        self.status = Some(status);
    }
}

impl Drop for RequestTimer<'_> {
    fn drop(&mut self) {
        let metrics = self.metrics;
        let series = if self.is_live {
            let status = match self.status {
                Some(200) => "success",
                Some(_) => "error",
                None => "cancel",
            };
            let labels = ["gRPC", self.operation.live_store_method(), status, "false"];
            metrics.durations.with_label_values(&labels)
        } else {
            metrics.executed.inc();
            let path = format!("/querier{}{}", metrics.prefix, self.operation.path());
            let (route, status) = (route_label(&path), self.status.unwrap_or(499).to_string());
            let labels = ["GET", &route, &status, "false"];
            metrics.durations.with_label_values(&labels)
        };
        series.observe(self.started.elapsed().as_secs_f64());
    }
}
