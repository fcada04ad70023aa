//! Connects the query API to the places where spans are.

use std::rc::Rc;
use std::sync::Arc;

use http::HeaderName;
use regex::Regex;
use vivace_cache::Caches;
use vivace_config::tenant::SINGLE_TENANT;
use vivace_querier::{Querier, RequestMetrics};
use vivace_query_frontend::{External, Frontend, QueryConfig, SharedQueryState};
use vivace_redaction::Redactions;
use vivace_shards::BoxError;
use vivace_tenants::ShardLimits;
use vivace_truncation::TruncatedTraces;

use crate::deferred::{DeferredSources, Sources};
use crate::queries::{BlockReaders, ShardQueries, Workers};
use crate::samplers::Samplers;

/// What the queries of a shard need.
pub struct FrontendDeps {
    pub workers: Workers,
    pub querier: Querier,
    pub limits: Rc<ShardLimits>,
    pub redactions: Arc<Redactions>,
    pub truncated: Arc<TruncatedTraces>,
    pub caches: Option<Caches>,
    pub samplers: Option<Rc<dyn Samplers>>,
    /// Version and revision of the program. They are part of the keys of cached results.
    pub build: String,
}

/// From now on `sources` answers queries.
pub fn connect(sources: &DeferredSources, deps: FrontendDeps) -> ShardQueries {
    // In a cluster the queriers count their requests.
    let requests = matches!(deps.workers.blocks, BlockReaders::Shards(_))
        .then(|| RequestMetrics::new(&deps.limits.config().http_api_prefix));
    let queries = ShardQueries::new(deps, requests);
    sources.set(Sources {
        queries: queries.clone(),
        traces: Rc::new(queries.lookups()),
    });
    queries
}

/// The query API of a shard. Until [`connect`] is called, queries fail with 503. `is_sampled` says whether a tenant has or had
/// sampling policies.
pub fn frontend(
    limits: &Rc<ShardLimits>,
    sources: &DeferredSources,
    shared: &SharedQueryState,
    is_sampled: impl Fn(&str) -> bool + 'static,
) -> Result<Frontend, BoxError> {
    let config = limits.config();
    let frontend = &config.query_frontend;
    let slo = &frontend.trace_by_id.slo;
    let external = &config.querier.trace_by_id.external;
    let external = (frontend.trace_by_id.external_enabled && !external.endpoint.is_empty())
        .then(|| External::new(&external.endpoint, external.timeout.as_std()));
    let deps = vivace_query_frontend::ApiDeps {
        prefix: config.http_api_prefix.clone(),
        api_timeout: frontend.api_timeout.as_std(),
        duration_slo: slo.duration_slo.as_std(),
        throughput_bytes_slo: slo.throughput_bytes_slo,
        first_tenant: SINGLE_TENANT.to_owned(),
        url_deny_list: frontend
            .url_deny_list
            .iter()
            .map(|pattern| Regex::new(pattern))
            .collect::<Result<_, _>>()?,
        log_headers: frontend
            .log_query_request_headers
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty())
            .map(HeaderName::try_from)
            .collect::<Result<_, _>>()?,
        traces: Rc::new(sources.clone()),
        skeletons: Some(Rc::new(sources.clone())),
        limits: Rc::clone(limits),
        is_sampled: Box::new(is_sampled),
        shared: shared.clone(),
        external: external.transpose()?,
        queries: Some(vivace_query_frontend::QueryDeps {
            source: Rc::new(sources.clone()),
            config: QueryConfig::new(frontend),
        }),
    };
    Ok(Frontend::new(deps))
}
