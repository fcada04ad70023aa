//! The settings of queries (`query_frontend`), as this crate uses them.

use std::time::Duration;

use vivace_config::blocks::query_frontend::{Quantiles, QueryFrontend, Slo};

use crate::limits;
use crate::metrics::Objective;

/// Of searches and of tags.
#[derive(Clone, Debug)]
pub struct SearchConfig {
    pub default_limit: u32,
    /// 0: any.
    pub max_limit: u32,
    pub default_spans_per_set: u32,
    /// 0: any.
    pub max_spans_per_set: u32,
    /// Nanoseconds; 0: any.
    pub max_range: u64,
    /// How far back a search without a range looks, in nanoseconds.
    pub default_range: u64,
    pub max_query_bytes: usize,
    /// Jobs of one query that wait or run at once.
    pub concurrent_jobs: usize,
    pub objective: Objective,
    /// Of a whole query; zero: none.
    pub timeout: Duration,
    /// Of tags.
    pub metadata_objective: Objective,
    /// JSON responses have no `status` and `message`.
    pub omits_status: bool,
}

/// Of metrics queries.
#[derive(Clone, Debug)]
pub struct MetricsConfig {
    /// Nanoseconds; 0: any.
    pub max_range: u64,
    /// 0: any.
    pub max_intervals: u64,
    pub max_exemplars: u32,
    /// 0: any.
    pub max_series: u32,
    pub quantiles: Quantiles,
    pub max_query_bytes: usize,
    pub concurrent_jobs: usize,
    pub objective: Objective,
}

/// Of Jaeger's query API.
#[derive(Clone, Debug)]
pub struct JaegerConfig {
    /// How far back a request without a start looks, in nanoseconds.
    pub lookback: u64,
    pub max_dependency_traces: u32,
}

/// All of them.
#[derive(Clone, Debug)]
pub struct QueryConfig {
    pub search: SearchConfig,
    pub metrics: MetricsConfig,
    pub jaeger: JaegerConfig,
    /// Span pruning is allowed for tenants without an override.
    pub span_pruning: bool,
    /// Where it is allowed, it applies unless the request turns it off.
    pub span_pruning_by_default: bool,
    /// The newest data is left out for that many nanoseconds; below 0 queries reach into the future.
    pub cutoff: i64,
    /// Queries of a tenant that may wait; 0: every query is refused.
    pub max_outstanding_per_tenant: usize,
    /// Equal queries share one response.
    pub shares_responses: bool,
    /// Tries of a job after the first.
    pub max_retries: u32,
    /// Most bytes of a streamed message.
    pub packet_bytes: usize,
    /// `log_queries_longer_than`.
    pub slow_after: Duration,
}

impl QueryConfig {
    /// From the file.
    pub fn new(config: &QueryFrontend) -> Self {
        let (search, metrics) = (&config.search, &config.metrics);
        let max_query_bytes = config.max_query_expression_size_bytes;
        let jobs = |configured: u32| usize::try_from(configured.max(1)).unwrap_or(usize::MAX);
        let packet = config.max_grpc_streaming_packet_size;
        Self {
            search: SearchConfig {
                default_limit: search.default_result_limit.max(1),
                omits_status: search.omit_partial_status,
                max_limit: search.max_result_limit,
                default_spans_per_set: search.default_spans_per_span_set,
                max_spans_per_set: search.max_spans_per_span_set,
                max_range: nanos(search.max_duration.as_std()),
                default_range: nanos(search.query_backend_after.as_std()),
                max_query_bytes,
                concurrent_jobs: jobs(search.concurrent_jobs),
                objective: objective(&search.slo),
                timeout: search
                    .timeout
                    .map_or(Duration::ZERO, |bound| bound.as_std()),
                metadata_objective: objective(&search.metadata_slo),
            },
            metrics: MetricsConfig {
                max_range: nanos(metrics.max_duration.as_std()),
                max_intervals: metrics.max_intervals,
                max_exemplars: metrics.max_exemplars,
                max_series: metrics.max_response_series,
                quantiles: metrics.quantiles,
                max_query_bytes,
                concurrent_jobs: jobs(metrics.concurrent_jobs),
                objective: objective(&metrics.slo),
            },
            jaeger: JaegerConfig {
                lookback: match nanos(config.jaeger.lookback.as_std()) {
                    0 => limits::USUAL_RANGE,
                    lookback => lookback,
                },
                max_dependency_traces: config.jaeger.max_dependency_traces.max(1),
            },
            span_pruning: config.trace_by_id.span_pruning_enabled,
            span_pruning_by_default: config.trace_by_id.span_pruning_enabled_by_default,
            cutoff: config.query_end_cutoff.as_nanos(),
            max_outstanding_per_tenant: usize::try_from(config.max_outstanding_per_tenant)
                .unwrap_or(usize::MAX),
            shares_responses: config.result_cache,
            slow_after: config.log_queries_longer_than.as_std(),
            max_retries: config.max_retries,
            packet_bytes: if packet == 0 {
                limits::STREAM_PACKET_BYTES
            } else {
                packet
            },
        }
    }
}

fn objective(slo: &Slo) -> Objective {
    Objective {
        duration: slo.duration_slo.as_std(),
        bytes_per_second: slo.throughput_bytes_slo,
    }
}

pub(crate) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
