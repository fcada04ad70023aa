//! `query_frontend` (configuration.md §6.1).

use crate::block::{block, choice};
use crate::effect::{own, unused, why};
use crate::types::{Duration, hours, mins};

block! {
    /// Searches.
    pub struct FrontendSearch {
        /// Maximum number of concurrent jobs per query.
        concurrent_jobs: u32 = 1000;
        /// Target amount of block data per job, in bytes.
        target_bytes_per_job: u64 = 104_857_600;
        /// Number of traces returned when the request has no `limit`.
        default_result_limit: u32 = 20;
        /// Maximum `limit` of a search. 0 means no limit.
        max_result_limit: u32 = 262_144;
        /// Maximum time range of a query. 0 means no limit. A tenant's override takes precedence.
        max_duration: Duration = hours(168);
        /// Default time range of a search. Searches that reach into this recent period fail, instead of returning partial
        /// results, while live stores are unavailable.
        query_backend_after: Duration = mins(15);
        /// Jobs into which recent data is divided.
        #[effect(unused(why::OWN_PACE))]
        ingester_shards: u32 = 3;
        /// Jobs that must have answered for the most recent results.
        #[effect(unused(why::OWN_PACE))]
        most_recent_shards: u32 = 200;
        /// Number of spans returned per spanset when the request has no `spss`.
        default_spans_per_span_set: u32 = 3;
        /// Maximum `spss` of a search. 0 means no limit.
        max_spans_per_span_set: u32 = 100;
        /// Timeout of a whole search or tag query. `api_timeout` applies as well. Unset or 0 means none.
        timeout: Option<Duration>;
        /// Leave `status` and `message` out of the JSON of partial searches and tag queries, for clients that reject unknown members.
        /// The header `X-Vivace-Partial` stays. Requests that Grafana's headers identify need no setting.
        #[effect(own())]
        omit_partial_status: bool;
        [inline] slo: Slo;
        metadata_slo: Slo;
    }
}

block! {
    /// What counts as answered in time.
    pub struct Slo {
        /// Queries that finish within this time count as within the SLO in the metrics. 0 disables this criterion.
        duration_slo: Duration;
        /// Queries that read at least this many bytes per second count as within the SLO in the metrics. 0 disables this
        /// criterion.
        throughput_bytes_slo: f64;
    }
}

block! {
    /// Trace by id.
    pub struct FrontendTraceById {
        /// Jobs of one request.
        #[effect(unused(why::OWN_PACE))]
        query_shards: u32 = 50;
        /// Blocks of a job; 0 = `query_shards` decides.
        #[effect(unused(why::OWN_PACE))]
        blocks_per_shard: u32 = 30;
        /// Jobs at once; 0 = all.
        #[effect(unused(why::OWN_PACE))]
        concurrent_shards: u32;
        [inline] slo: Slo;
        /// Also look traces up at `querier.trace_by_id.external.endpoint`.
        external_enabled: bool;
        /// Allow `span_pruning=true` on `/api/v2/traces/{id}`, which replaces groups of similar spans with summary spans.
        span_pruning_enabled: bool;
        /// Prune spans unless the request has `span_pruning=false`.
        span_pruning_enabled_by_default: bool;
    }
}

choice! {
    /// The buckets of `quantile_over_time`.
    pub enum Quantiles {
        Fine = "fine",
        Tempo = "tempo",
    }
}

block! {
    /// Metrics queries.
    pub struct FrontendMetrics {
        /// Maximum number of concurrent jobs per query.
        concurrent_jobs: u32 = 1000;
        /// Target amount of block data per job, in bytes.
        target_bytes_per_job: u64 = 104_857_600;
        /// Maximum time range of a query. 0 means no limit. A tenant's override takes precedence.
        max_duration: Duration = hours(24);
        /// Metrics queries that reach into this recent period fail, instead of returning partial results, while live stores are
        /// unavailable.
        query_backend_after: Duration = mins(15);
        /// Times are cut on borders of this length, so that answers can be cached.
        #[effect(unused("jobs are split by block, not by time interval"))]
        interval: Duration = mins(5);
        /// Maximum number of exemplars per query.
        max_exemplars: u32 = 100;
        /// Maximum number of series in a response. 0 means no limit.
        max_response_series: u32;
        /// Maximum number of steps in a range query.
        max_intervals: u64 = 10_000;
        /// How `quantile_over_time` is computed. `fine` is within 2.2 % of the true value. `tempo` gives Tempo's estimate from power-of-two
        /// buckets.
        #[effect(own())]
        quantiles: Quantiles = Quantiles::Fine;
        /// Jobs that must have answered for a first streamed answer.
        #[effect(unused(why::OWN_PACE))]
        streaming_shards: u32 = 200;
        [inline] slo: Slo;
    }
}

block! {
    /// Makes heavy jobs count more, so that a querier gets fewer of them.
    pub struct Weights {
        /// Weigh requests.
        request_with_weights: bool = true;
        /// A job that is tried again weighs more.
        retry_with_weights: bool = true;
        /// Conditions from which a query is heavy.
        max_traceql_conditions: u32 = 4;
        /// Regular expressions from which a query is heavy.
        max_regex_conditions: u32 = 1;
    }
}

block! {
    /// The Model Context Protocol (MCP) server, which gives AI assistants tools to query traces.
    pub struct McpServer {
        /// Serve `/api/mcp`.
        enabled: bool;
        /// Values of the `Origin` header that are accepted besides those of localhost, such as `https://chat.example.com`.
        #[effect(own())]
        allowed_origins: Vec<String>;
        /// Maximum size of a tool's result, in bytes. A larger one is replaced by an error that asks for a narrower query.
        #[effect(own())]
        max_result_bytes: usize = 4_194_304;
    }
}

block! {
    /// Jaeger's query API.
    pub struct JaegerQuery {
        /// Time range of service and operation lists, and of searches without a start time.
        lookback: Duration = hours(24);
        /// Maximum number of traces from which the dependency graph is computed. The most recent ones are used.
        max_dependency_traces: u32 = 1000;
    }
}

block! {
    /// Takes queries, divides them into jobs, merges the answers.
    pub struct QueryFrontend {
        /// Maximum number of waiting queries per tenant, in each query frontend. Beyond it, queries fail with 429.
        max_outstanding_per_tenant: u32 = 2000;
        /// Jobs in one message to a querier.
        #[effect(unused(why::OWN_PACE))]
        max_batch_size: u32 = 7;
        /// Comma-separated request headers to include in the query log.
        log_query_request_headers: String;
        /// Log only queries that take at least this long, with one line each. 0 logs every query with Tempo's lines.
        #[effect(own())]
        log_queries_longer_than: Duration;
        /// Run equal queries and jobs once, and cache the results of jobs in memory, within `memory.block_cache`.
        #[effect(own())]
        result_cache: bool = true;
        /// Maximum number of retries of a failed job.
        max_retries: u32 = 2;
        search: FrontendSearch;
        trace_by_id: FrontendTraceById;
        metrics: FrontendMetrics;
        /// Allow cross-tenant queries, with tenant IDs separated by `|` in `X-Scope-OrgID`.
        multi_tenant_queries_enabled: bool = true;
        /// Answers merged at once.
        #[effect(unused(why::OWN_PACE))]
        response_consumers: u32 = 10;
        #[effect(unused(why::OWN_PACE))]
        weights: Weights;
        mcp_server: McpServer;
        /// Maximum length of a TraceQL query, in bytes.
        max_query_expression_size_bytes: usize = 131_072;
        /// Timeout of query API requests. 0 means none.
        api_timeout: Duration;
        /// Excludes the most recent data from search, tag and metrics queries. A negative value extends into the future, for
        /// clocks that run ahead.
        query_end_cutoff: Duration;
        /// How far before its time range a search or metrics query about queues looks for the parents of consumer spans. Set it
        /// above the longest time that a message can wait. 0 disables this.
        #[effect(own())]
        parent_lookback: Duration = hours(24);
        /// For how long a query frontend or replica that cannot read the pending redactions from the bucket keeps answering from
        /// recent spans alone. Such answers are partial, and can show a trace that was redacted meanwhile. 0 means 503 instead.
        #[effect(own())]
        stale_redactions_ttl: Duration;
        /// Maximum size of a streamed gRPC response message, in bytes.
        max_grpc_streaming_packet_size: usize = 1_048_576;
        /// Regular expressions. Requests whose URL matches one are rejected.
        url_deny_list: Vec<String>;
        #[effect(unused("queriers do not need request headers"))]
        allowed_headers: Vec<String>;
        /// Names of query rewrites that are left out.
        #[effect(unused("queries are not rewritten"))]
        skip_ast_transformations: Vec<String>;
        #[effect(unused(why::TEMPO_TOO))]
        rf1_after: String;
        #[effect(own())]
        jaeger: JaegerQuery;
    }
}
