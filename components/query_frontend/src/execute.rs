//! From a checked request to a query under way, whoever asked.

use std::rc::Rc;

use vivace_config::blocks::tenant_limits::ReadLimits;
use vivace_protocol::internal::{Caller, MetricsQuestion, TagsQuestion, WantedTags};
use vivace_query_metrics::MetricsPlan;
use vivace_shards::time::unix_nanos;

use crate::api::{Api, QueryDeps};
use crate::config::{MetricsConfig, nanos};
use crate::error::QueryError;
use crate::jobs::FrontendJobs;
use crate::limits::TAG_CONDITION_GROUPS;
use crate::metrics::Op;
use crate::params::{
    BadParameter, Bounds, MetricsCall, RawMetrics, RawSearch, RawTags, SearchPlan, TagsPlan, What,
    plan_metrics, plan_names, plan_search, plan_values,
};
use crate::run::{MetricsRun, Rules, Runner, SearchRun, TagBounds, TagsRun};
use crate::schedule::Scheduled;
use crate::source::{TraceSourceError, is_restricted, tenant_label};
use crate::traced;

/// Which of the tag endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TagsOf {
    /// Names, of all scopes together (v1) or by scope.
    Names { v1: bool },
    /// Values, as text (v1) or with types.
    Values { v1: bool },
}

impl TagsOf {
    /// Returns its path in the HTTP API.
    pub fn path(self, tag: &str) -> String {
        let (Self::Names { v1 } | Self::Values { v1 }) = self;
        let version = if v1 { "" } else { "/v2" };
        match self {
            Self::Names { .. } => format!("/api{version}/search/tags"),
            Self::Values { .. } => format!("/api{version}/search/tag/{tag}/values"),
        }
    }
}

impl Api {
    pub(crate) fn queries(&self) -> Result<&QueryDeps, QueryError> {
        let missing =
            || TraceSourceError::Unavailable("queries are not served by this process".into());
        Ok(self.deps.queries.as_ref().ok_or_else(missing)?)
    }

    fn limits(&self, callers: &[Caller]) -> Vec<ReadLimits> {
        let limits = callers
            .iter()
            .map(|caller| self.deps.limits.of(&caller.tenant).limits.read.clone());
        limits.collect()
    }

    pub(crate) fn plan_search(
        &self,
        callers: &[Caller],
        raw: RawSearch,
    ) -> Result<SearchPlan, QueryError> {
        traced::asked(callers, &raw.query);
        let config = &self.queries()?.config;
        let bounds = self.search_bounds(callers)?;
        let plan = plan_search(raw, &config.search, bounds)?;
        if plan.math {
            return Err(QueryError::Math);
        }
        Ok(plan)
    }

    /// Bounds of time of searches and tags; of several tenants the strictest.
    pub(crate) fn search_bounds(&self, callers: &[Caller]) -> Result<Bounds, QueryError> {
        let config = &self.queries()?.config;
        let limits = self.limits(callers);
        let mut own = limits
            .iter()
            .map(|limits| nanos(limits.max_search_duration.as_std()));
        let max_range = strictest(own.clone(), config.search.max_range);
        Ok(Bounds {
            now: unix_nanos(),
            default_range: config.search.default_range,
            cutoff: config.cutoff,
            max_range,
            max_range_key: match own.any(|own| own == max_range) {
                true => "the tenant's override read.max_search_duration",
                false => "query_frontend.search.max_duration",
            },
        })
    }

    /// Begins a search. Without jobs if nothing can match.
    pub(crate) async fn search(
        &self,
        query: &Scheduled<'_>,
        plan: &SearchPlan,
    ) -> Result<SearchRun, QueryError> {
        let spec = Rc::new(plan.spec.clone());
        let runner = self.search_jobs(query, &spec, plan.empty).await?;
        let source = Rc::clone(&self.queries()?.source);
        Ok(SearchRun::new(source, query.callers.to_vec(), spec, runner))
    }

    pub(crate) fn plan_metrics(
        &self,
        callers: &[Caller],
        raw: &RawMetrics,
    ) -> Result<MetricsCall, QueryError> {
        traced::asked(callers, &raw.query);
        let config = &self.queries()?.config;
        let limits = self.limits(callers);
        let mut own = limits
            .iter()
            .map(|limits| nanos(limits.max_metrics_duration.as_std()));
        let max_range = strictest(own.clone(), config.metrics.max_range);
        let bounds = Bounds {
            now: unix_nanos(),
            default_range: 0,
            cutoff: config.cutoff,
            max_range,
            max_range_key: match own.any(|own| own == max_range) {
                true => "the tenant's override read.max_metrics_duration",
                false => "query_frontend.metrics.max_duration",
            },
        };
        let own = limits
            .iter()
            .map(|limits| limits.max_response_series.into());
        let config = MetricsConfig {
            max_series: strictest(own, config.metrics.max_series.into()) as u32,
            ..config.metrics.clone()
        };
        Ok(plan_metrics(raw, &config, bounds)?)
    }

    /// Begins a metrics query.
    pub(crate) async fn metrics(
        &self,
        query: &Scheduled<'_>,
        call: &MetricsCall,
    ) -> Result<MetricsRun, QueryError> {
        let (queries, callers) = (self.queries()?, query.callers);
        let limits = self.limits(callers);
        let plan = MetricsPlan::new(&call.query, call.question.request, false)
            .map_err(|error| BadParameter(error.to_string()))?;
        let mut jobs = Vec::new();
        for (caller, limits) in callers.iter().zip(limits).filter(|_| !call.empty) {
            let is_unsampled = call.query.typed_hints(false).unsampled()
                && queries.source.has_unsampled(&caller.tenant);
            let question = MetricsQuestion {
                allow_unsafe_hints: limits.unsafe_query_hints,
                query: call.text((self.deps.is_sampled)(&caller.tenant) && !is_unsampled),
                ..call.question.clone()
            };
            jobs.push(queries.source.metrics(caller, question).await?);
        }
        let concurrent = queries.config.metrics.concurrent_jobs;
        let runner = self.runner(query, Op::Metrics, jobs, (concurrent, false))?;
        Ok(MetricsRun::new(plan, runner))
    }

    pub(crate) fn plan_tags(
        &self,
        callers: &[Caller],
        raw: &RawTags,
        of: TagsOf,
    ) -> Result<TagsPlan, QueryError> {
        traced::asked(callers, &raw.query);
        let bounds = self.search_bounds(callers)?;
        let limits = self.limits(callers);
        let groups = limits
            .iter()
            .map(|limits| limits.max_condition_groups_per_tag_query)
            .filter(|groups| *groups > 0)
            .min()
            .unwrap_or(TAG_CONDITION_GROUPS);
        Ok(match of {
            TagsOf::Names { v1 } => plan_names(raw, v1, groups, bounds)?,
            TagsOf::Values { v1 } => plan_values(raw, v1, groups, bounds)?,
        })
    }

    /// Begins to look for tags. Without jobs if the answer is known.
    pub(crate) async fn tags(
        &self,
        query: &Scheduled<'_>,
        plan: &TagsPlan,
    ) -> Result<TagsRun, QueryError> {
        let (queries, callers) = (self.queries()?, query.callers);
        let limits = self.limits(callers);
        let wanted = match &plan.what {
            What::Names(names) => names.of_data.then_some(WantedTags::Names(names.scope)),
            What::Values(field) => Some(WantedTags::Values(field.clone())),
            What::Fixed(_) => None,
        };
        let mut jobs = Vec::new();
        for (caller, limits) in callers.iter().zip(&limits) {
            let Some(wanted) = &wanted else {
                break;
            };
            let question = TagsQuestion {
                wanted: wanted.clone(),
                filter: plan.filter.clone(),
                window: plan.window.start..=plan.window.end,
                max_bytes: limits.max_bytes_per_tag_values_query,
                limit: plan.limit,
            };
            jobs.push(queries.source.tags(caller, question).await?);
        }
        let concurrent = queries.config.search.concurrent_jobs;
        let runner = self.runner(query, Op::Metadata, jobs, (concurrent, false))?;
        let own = limits
            .iter()
            .map(|limits| limits.max_bytes_per_tag_values_query);
        let bounds = TagBounds {
            // Several tenants may have as much as the one that may have most; 0 is no limit.
            bytes: own
                .clone()
                .find(|bytes| *bytes == 0)
                .or(own.max())
                .unwrap_or(0),
            limit: plan.limit,
            stale: plan.stale,
        };
        Ok(TagsRun::new(runner, bounds))
    }

    /// The jobs of all tenants as one query, under the name that they have together.
    pub(crate) fn runner<T: 'static>(
        &self,
        query: &Scheduled<'_>,
        op: Op,
        jobs: Vec<FrontendJobs<T>>,
        (concurrent, is_cautious): (usize, bool),
    ) -> Result<Runner<T>, QueryError> {
        let rules = Rules {
            concurrent,
            is_cautious,
            retries: self.queries()?.config.max_retries,
            metrics: self.metrics.queue.clone(),
        };
        let runner = Runner::new(
            query.ticket.clone(),
            &tenant_label(query.callers),
            jobs,
            rules,
        );
        self.metrics.cut(op, runner.progress().total_jobs);
        Ok(runner.restricted(is_restricted(query.callers)))
    }
}

/// The smallest bound of tenants; one without its own has the general one. 0 is no bound.
fn strictest(own: impl Iterator<Item = u64>, general: u64) -> u64 {
    own.map(|own| if own == 0 { general } else { own })
        .filter(|bound| *bound > 0)
        .min()
        .unwrap_or(0)
}
