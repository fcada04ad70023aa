//! Jobs, and the shards that run them.

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_boxed::boxed;
use vivace_cache::{Caches, Role};
use vivace_causes::Summary;
use vivace_engine::{FoundTags, TraceResult};
use vivace_messages::{block_error, http_status};
use vivace_model::TraceId;
use vivace_protocol::internal::{
    Caller, CausesQuestion, JobOutput, LiveTraces, MetricsQuestion, QueryJob, Question, Source,
    TagsQuestion,
};
use vivace_protocol::trace::Fragment;
use vivace_querier::{
    JobAnswer, Querier, QueryOperation, QueryPlan, RequestMetrics, matching_spans,
};
use vivace_query_frontend::{
    Coverage, FrontendJobs, LivePolicy, Phase, PhaseTimer, QuerySource, RequiredCoverage,
    SearchSpec, TraceOrigin, TraceSourceError,
};
use vivace_query_metrics::{MetricsPlan, MetricsRequest, Partials};
use vivace_redaction::Redactions;
use vivace_tenants::ShardLimits;
use vivace_traceql::Query;
use vivace_truncation::TruncatedTraces;

use super::jobs::no_jobs;
use super::limits::{NANOS_PER_SECOND, WholeTraceLimits};
use super::parents::RangeQuery;
use super::queriers::AskedQueriers;
use super::view::ReplicatedBlocks;
use super::workers::Workers;
use crate::live::LivePart;
use crate::timeout::JobTimeout;
use crate::traces::Traces;
use crate::{FrontendDeps, Samplers};

/// Queries of one shard; cheap to clone.
#[derive(Clone)]
pub struct ShardQueries {
    pub(super) inner: Rc<Inner>,
}

pub(super) struct Inner {
    pub(super) workers: Workers,
    pub(super) querier: Querier,
    pub(super) redactions: Arc<Redactions>,
    truncated: Arc<TruncatedTraces>,
    pub(super) samplers: Option<Rc<dyn Samplers>>,
    pub(super) limits: Rc<ShardLimits>,
    /// See [`FrontendDeps::build`].
    pub(super) build: String,
    /// Of searches and tags.
    pub(super) search: Settings,
    pub(super) metrics: Settings,
    /// Those that keep what jobs have found.
    pub(super) caches: Option<Caches>,
    /// Where this process is the querier too.
    requests: Option<RequestMetrics>,
    pub timeout: JobTimeout,
    /// None: they follow from the memory budget.
    pub(super) whole_trace_limits: Cell<Option<WholeTraceLimits>>,
}

/// What searches and metrics queries each have their own of.
#[derive(Clone, Copy)]
pub(super) struct Settings {
    /// Of a job.
    pub target_bytes: u64,
    pub live: LivePolicy,
}

impl Settings {
    /// Of a query whose range ends at this time, in Unix nanoseconds.
    pub(super) fn need(&self, end: u64) -> RequiredCoverage {
        match self.live.needs_live_data(end) {
            true => RequiredCoverage::LiveData,
            false => RequiredCoverage::Nothing,
        }
    }
}

impl ShardQueries {
    pub(crate) fn new(deps: FrontendDeps, requests: Option<RequestMetrics>) -> Self {
        let config = deps.limits.config();
        let frontend = &config.query_frontend;
        let live =
            |backend_after| LivePolicy::new(config.live_store.fail_on_high_lag, backend_after);
        let search = Settings {
            target_bytes: frontend.search.target_bytes_per_job,
            live: live(frontend.search.query_backend_after.as_std()),
        };
        let metrics = Settings {
            target_bytes: frontend.metrics.target_bytes_per_job,
            live: live(frontend.metrics.query_backend_after.as_std()),
        };
        let timeout = JobTimeout::of_queries(config);
        (deps.redactions).set_stale_ttl(frontend.stale_redactions_ttl.as_std());
        Self {
            inner: Rc::new(Inner {
                timeout,
                whole_trace_limits: Cell::new(None),
                workers: deps.workers,
                querier: deps.querier,
                redactions: deps.redactions,
                truncated: deps.truncated,
                samplers: deps.samplers,
                limits: deps.limits,
                build: deps.build,
                search,
                metrics,
                requests,
                caches: deps
                    .caches
                    .filter(|caches| caches.has(Role::FrontendSearch)),
            }),
        }
    }

    /// For the queries that begin from now on. None: by the memory budget.
    pub fn set_whole_trace_limits(&self, limits: Option<WholeTraceLimits>) {
        self.inner.whole_trace_limits.set(limits);
    }

    pub fn samplers(&self) -> Option<&dyn Samplers> {
        self.inner.samplers.as_deref()
    }

    /// None: no sampler has spans of the tenant.
    pub fn samplers_of(&self, tenant: &str) -> Option<&dyn Samplers> {
        self.samplers().filter(|samplers| samplers.may_have(tenant))
    }

    pub fn truncated(&self) -> &TruncatedTraces {
        &self.inner.truncated
    }

    /// Returns the lookups by trace ID on the same sources.
    pub(crate) fn lookups(&self) -> Traces {
        let inner = &self.inner;
        Traces {
            queries: self.clone(),
            querier: inner.querier.clone(),
            redactions: Arc::clone(&inner.redactions),
            policy: inner.search.live,
            requests: inner.requests.clone(),
            timeout: JobTimeout::of_lookups(inner.limits.config()),
        }
    }

    pub(crate) fn workers(&self) -> &Workers {
        &self.inner.workers
    }
}

impl Inner {
    pub(super) fn job(&self, caller: &Caller, question: Question) -> Arc<QueryJob> {
        Arc::new(QueryJob {
            caller: caller.clone(),
            question,
            dedicated: Arc::new(self.limits.dedicated(&caller.tenant)),
            excluded: Default::default(),
        })
    }

    pub(super) fn plan(&self, job: &Arc<QueryJob>) -> Result<Rc<QueryPlan>, TraceSourceError> {
        self.querier.plan(job).map_err(|error| block_error(&error))
    }

    /// Runs a job wherever there is room for it, or takes the result of an equal one. Dropping the future ends the work.
    pub(super) async fn run(
        self: &Rc<Self>,
        job: &Arc<QueryJob>,
        source: Source,
    ) -> Result<JobAnswer, TraceSourceError> {
        let timer = PhaseTimer::start(match source {
            Source::Traces { .. } => Phase::Joins,
            _ => Phase::Blocks,
        });
        let answer = match self.result_key(job, &source) {
            Some(key) => self.run_cached(key, job, source).await?,
            None => self.run_uncached(job, source).await?.0,
        };
        timer.add_bytes(answer.partial.cost.inspected_bytes);
        Ok(answer)
    }

    /// Also returns whether a process of this build has run the job.
    #[boxed]
    pub(super) async fn run_uncached(
        &self,
        job: &Arc<QueryJob>,
        source: Source,
    ) -> Result<(JobAnswer, bool), TraceSourceError> {
        let timer = self
            .requests
            .as_ref()
            .map(|requests| requests.begin(QueryOperation::of(job)));
        let querier = &self.querier;
        let asked = AskedQueriers::default();
        let run = (self.workers).run(
            querier,
            job,
            source.clone(),
            &self.build,
            (self.timeout, &asked),
        );
        let answer = self.timeout.bound_in_turn(querier, Some(&source), run);
        let answer = answer.await;
        let answer = asked.named_in(answer);
        if let Some(timer) = timer {
            let reads = answer.as_ref().map(|(answer, _)| answer.partial.cost.reads);
            timer.has_read(&job.caller.tenant, reads.unwrap_or(0));
            timer.end(http_status(&answer));
        }
        answer
    }

    /// Runs a job on live data. None: the query goes on without it.
    pub(super) async fn run_live(
        &self,
        job: &Arc<QueryJob>,
        (part, coverage): (&LivePart, &Coverage),
        traces: Option<LiveTraces>,
    ) -> Result<Option<JobAnswer>, TraceSourceError> {
        let timer = PhaseTimer::start(Phase::LiveData);
        let answer = part.run((&self.querier, coverage), job, traces);
        let answer = if part.is_remote() {
            // Live stores count their requests, and a slow one is hedged.
            answer.await?
        } else {
            let counted = self
                .requests
                .as_ref()
                .map(|requests| requests.begin(QueryOperation::of(job)));
            let answer = self
                .timeout
                .bound_in_turn(&self.querier, None, answer)
                .await;
            counted
                .into_iter()
                .for_each(|counted| counted.end(http_status(&answer)));
            answer?
        };
        timer.add_bytes(
            answer
                .as_ref()
                .map_or(0, |answer| answer.partial.cost.inspected_bytes),
        );
        Ok(answer)
    }

    async fn metrics(
        self: &Rc<Self>,
        caller: &Caller,
        question: MetricsQuestion,
    ) -> Result<FrontendJobs<Partials>, TraceSourceError> {
        let MetricsRequest { start, end, .. } = question.request;
        let samplers = self.samplers_for(&caller.tenant, &question.query);
        let job = self.job(caller, Question::Metrics(question));
        let plan = self.plan(&job)?;
        if plan.is_never() {
            return Ok(no_jobs());
        }
        let partials = |found| match found {
            JobOutput::Metrics(partials) => Some(partials),
            _ => None,
        };
        if let Some(samplers) = samplers {
            let window = start..=end;
            return Ok(self.unsampled_jobs(samplers, job, &window, partials).await);
        }
        let need = self.metrics.need(end);
        let query_view = self
            .view(caller, &(start..=end), ReplicatedBlocks::Skip, need)
            .await?;
        let hinted = plan.metrics().and_then(MetricsPlan::job_bytes);
        let target = hinted.unwrap_or(self.metrics.target_bytes);
        let query = RangeQuery {
            job,
            view: query_view,
            range: start..=end,
            replicated: ReplicatedBlocks::Skip,
            target,
            remembered: None,
        };
        self.jobs_with_parents(query, partials).await
    }

    async fn tags(
        self: &Rc<Self>,
        caller: &Caller,
        question: TagsQuestion,
    ) -> Result<FrontendJobs<FoundTags>, TraceSourceError> {
        let window = question.window.clone();
        let filter = question.filter.as_deref().unwrap_or_default();
        let samplers = self.samplers_for(&caller.tenant, filter);
        let job = self.job(caller, Question::Tags(question));
        let tags = |found| match found {
            JobOutput::Tags(tags) => Some(tags),
            _ => None,
        };
        if let Some(samplers) = samplers {
            return Ok(self.unsampled_jobs(samplers, job, &window, tags).await);
        }
        let need = self.search.need(*window.end());
        let query_view = self
            .view(caller, &window, ReplicatedBlocks::Read, need)
            .await?;
        self.jobs(job, query_view, self.search.target_bytes, tags)
            .await
    }
}

impl QuerySource for ShardQueries {
    fn search<'a>(
        &'a self,
        caller: &'a Caller,
        spec: Rc<SearchSpec>,
    ) -> LocalBoxFuture<'a, Result<FrontendJobs<Vec<TraceResult>>, TraceSourceError>> {
        async move { self.inner.search(caller, &spec).await }.boxed_local()
    }

    fn complete<'a>(
        &'a self,
        caller: &'a Caller,
        spec: Rc<SearchSpec>,
        found: Vec<TraceResult>,
    ) -> LocalBoxFuture<'a, Result<Vec<TraceResult>, TraceSourceError>> {
        async move { self.inner.complete(caller, &spec, found).await }.boxed_local()
    }

    fn metrics<'a>(
        &'a self,
        caller: &'a Caller,
        question: MetricsQuestion,
    ) -> LocalBoxFuture<'a, Result<FrontendJobs<Partials>, TraceSourceError>> {
        async move { self.inner.metrics(caller, question).await }.boxed_local()
    }

    fn summaries<'a>(
        &'a self,
        caller: &'a Caller,
        question: CausesQuestion,
        origin: TraceOrigin,
    ) -> LocalBoxFuture<'a, Result<FrontendJobs<Box<Summary>>, TraceSourceError>> {
        async move {
            match origin {
                TraceOrigin::Stored => self.inner.stored_summaries(caller, question).await,
                TraceOrigin::Recent => Ok(self.inner.recent_summaries(caller, question).await),
            }
        }
        .boxed_local()
    }

    fn has_blocks(&self, tenant: &str, range: &RangeInclusive<u64>) -> bool {
        let [start, end] = [range.start(), range.end()].map(|nanos| nanos / NANOS_PER_SECOND);
        self.inner.querier.has_blocks_within(tenant, start, end)
    }

    fn has_unsampled(&self, tenant: &str) -> bool {
        self.samplers()
            .is_some_and(|samplers| samplers.has_policies(tenant))
    }

    fn tags<'a>(
        &'a self,
        caller: &'a Caller,
        question: TagsQuestion,
    ) -> LocalBoxFuture<'a, Result<FrontendJobs<FoundTags>, TraceSourceError>> {
        async move { self.inner.tags(caller, question).await }.boxed_local()
    }

    fn matching_spans<'a>(
        &'a self,
        query: &'a Query,
        _: TraceId,
        fragments: &'a [Fragment],
    ) -> LocalBoxFuture<'a, Result<Vec<[u8; 8]>, TraceSourceError>> {
        async move {
            let found = matching_spans(query, fragments).await;
            found.map_err(|error| block_error(&error))
        }
        .boxed_local()
    }
}
