//! Every search, tag, metrics and causes query goes through the scheduler here, whether it came over HTTP, gRPC, MCP or Jaeger's API.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::ops::RangeInclusive;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, poll_immediate};
use vivace_admission::{
    Aborted, DataSource, Description, Origin, QueueFull, Retry, Scheduler, TenantLimit, Ticket,
};
use vivace_messages::TraceSourceError;
use vivace_protocol::internal::Caller;
use vivace_shards::time::{Instant, timeout};

use crate::answer::Encoded;
use crate::api::Api;
use crate::equal_queries::{EqualQueries, Leader, Role};
use crate::error::QueryError;
use crate::limits::{LIMIT_POLL_INTERVAL, MAX_ATTEMPTS, STALLED_CLIENT, STUCK_JOB};
use crate::metrics::Op;
use crate::params::{MetricsCall, RawTags, SearchPlan, TagsPlan};
use crate::run::Progress;
use crate::source::tenant_label;
use crate::stats::QueryStats;

/// What the query frontends of all shards share.
#[derive(Clone)]
pub struct SharedQueryState {
    pub scheduler: Arc<Scheduler>,
    equal_queries: Arc<EqualQueries>,
}

impl SharedQueryState {
    pub fn new(scheduler: &Arc<Scheduler>) -> Self {
        Self {
            scheduler: Arc::clone(scheduler),
            equal_queries: Arc::default(),
        }
    }
}

/// What is known of a query before it runs.
pub(crate) struct Submission {
    pub op: Op,
    pub text: Arc<str>,
    /// Unix nanoseconds.
    pub range: RangeInclusive<u64>,
    /// It has a baseline too.
    pub reads_beyond_range: bool,
    /// Requests of the same callers with the same key can share a response.
    pub key: Option<String>,
}

impl Submission {
    pub fn search(plan: &SearchPlan, key: Option<String>) -> Self {
        let question = &plan.spec.question;
        Self {
            op: Op::Search,
            text: Arc::clone(&question.query),
            range: question.window.clone(),
            reads_beyond_range: false,
            key,
        }
    }

    pub fn metrics(text: &str, call: &MetricsCall, key: String) -> Self {
        let request = call.question.request;
        Self {
            op: Op::Metrics,
            text: text.into(),
            range: request.start..=request.end,
            reads_beyond_range: false,
            key: Some(key),
        }
    }

    pub fn tags(raw: &RawTags, plan: &TagsPlan) -> Self {
        let text = format!("{} {}", raw.name, raw.query);
        Self {
            op: Op::Metadata,
            text: text.trim().into(),
            range: plan.window.start..=plan.window.end,
            reads_beyond_range: false,
            key: None,
        }
    }
}

/// A query in the scheduler.
pub(crate) struct Scheduled<'q> {
    pub callers: &'q [Caller],
    pub ticket: Ticket,
    leader: RefCell<Option<Leader>>,
    pub has_followers: Cell<bool>,
    stats: Rc<QueryStats>,
}

impl Scheduled<'_> {
    /// Returns the plan to run. If later requests get the response too, it is made again, so that "now" is later than all of them.
    pub fn current_plan<'p, P: Clone>(
        &self,
        first: &'p P,
        plan_again: impl FnOnce() -> Result<P, QueryError>,
    ) -> Result<Cow<'p, P>, QueryError> {
        match self.has_followers.get() {
            true => plan_again().map(Cow::Owned),
            false => Ok(Cow::Borrowed(first)),
        }
    }

    /// Waits for the client to take a message, without keeping other queries waiting.
    pub async fn wait_for_client<T>(&self, send: impl Future<Output = T>) -> T {
        let mut send = pin!(send);
        if let Some(sent) = poll_immediate(send.as_mut()).await {
            return sent;
        }
        self.ticket.wait_for_client();
        if let Ok(sent) = timeout(STALLED_CLIENT, send.as_mut()).await {
            return sent;
        }
        self.leader.take();
        self.ticket.set_stalled();
        send.await
    }
}

impl Drop for Scheduled<'_> {
    fn drop(&mut self) {
        self.stats
            .cpu_time
            .update(|sum| sum + self.ticket.cpu_time());
    }
}

/// Tells the scheduler if work has failed after a long wait, so that the queries behind it do not wait as long in turn.
pub(crate) fn report_if_stuck(ticket: &Ticket, error: &TraceSourceError, began: Instant) {
    let waited = began.elapsed();
    match error {
        TraceSourceError::Unavailable(_) if waited < STUCK_JOB => {}
        TraceSourceError::Unavailable(_) | TraceSourceError::TimedOut(_) => {
            ticket.report_bucket_failure(waited)
        }
        _ => {}
    }
}

const BUCKET_FAILING: &str = "the query was queued behind jobs that are timing out or failing; check the object store, the queriers and the live stores, and retry";

type Attempt<'a> = dyn Fn() -> LocalBoxFuture<'a, Result<Encoded, QueryError>> + 'a;

impl Api {
    /// Refuses a request if `max_outstanding_per_tenant` is 0. Lookups by ID wait in no queue, and pass only this.
    pub(crate) fn check_queue_enabled(&self, tenant: &str) -> Result<(), QueryError> {
        if self
            .queries()
            .is_ok_and(|queries| queries.config.max_outstanding_per_tenant == 0)
        {
            self.metrics.queue.discarded(tenant);
            return Err(QueryError::NoQueue);
        }
        Ok(())
    }

    /// Runs `attempt` when the query's turn has come, and again if it had to give its memory back or its blocks were replaced.
    pub(crate) async fn schedule(
        &self,
        callers: &[Caller],
        submission: Submission,
        attempt: impl AsyncFn(&Scheduled<'_>) -> Result<Encoded, QueryError>,
    ) -> Result<Encoded, QueryError> {
        let (config, tenant) = (&self.queries()?.config, tenant_label(callers));
        let running = self.metrics.begin(&tenant, submission.op);
        let query = self.enter(callers, &submission)?;
        let key = submission.key.filter(|_| config.shares_responses);
        let encoded = self
            .run_scheduled(&query, key, &|| attempt(&query).boxed_local())
            .await?;
        let objective = match submission.op {
            Op::Metrics => config.metrics.objective,
            Op::Metadata => config.search.metadata_objective,
            Op::Search | Op::Traces => config.search.objective,
        };
        running.complete(encoded.progress.cost.inspected_bytes, objective);
        Ok(encoded)
    }

    /// The same for a query whose result is not yet a response.
    pub(crate) async fn schedule_for_result<T>(
        &self,
        callers: &[Caller],
        submission: Submission,
        attempt: impl AsyncFn(&Scheduled<'_>) -> Result<(T, Progress), QueryError>,
    ) -> Result<(T, Progress), QueryError> {
        let result = Cell::new(None);
        let encoded = self.schedule(
            callers,
            Submission {
                key: None,
                ..submission
            },
            async |query| {
                let (found, progress) = attempt(query).await?;
                result.set(Some(found));
                Ok(Encoded {
                    progress,
                    ..Encoded::default()
                })
            },
        );
        let progress = encoded.await?.progress;
        Ok((
            result.take().expect("a query without a key runs itself"),
            progress,
        ))
    }

    fn tenant_limits(&self, callers: &[Caller]) -> Vec<TenantLimit> {
        let limit = |caller: &Caller| {
            let own = self.deps.limits.of(&caller.tenant);
            TenantLimit {
                tenant: Arc::clone(&caller.tenant),
                max_concurrent_queries: own.limits.read.max_concurrent_queries as usize,
            }
        };
        callers.iter().map(limit).collect()
    }

    fn enter<'q>(
        &self,
        callers: &'q [Caller],
        submission: &Submission,
    ) -> Result<Scheduled<'q>, QueryError> {
        let (tenant, stats) = (tenant_label(callers), QueryStats::current());
        self.check_queue_enabled(&tenant)?;
        stats.query.replace(Arc::clone(&submission.text));
        let source = &self.queries()?.source;
        let has_blocks = |caller: &Caller| source.has_blocks(&caller.tenant, &submission.range);
        let reads_blocks = submission.reads_beyond_range || callers.iter().any(has_blocks);
        let description = Description {
            origin: Origin::Client,
            source: if reads_blocks {
                DataSource::Blocks
            } else {
                DataSource::LiveData
            },
            tenants: self.tenant_limits(callers),
            principal: Arc::clone(&stats.principal),
            operation: submission.op.label(),
            text: Arc::clone(&submission.text),
            range: Some(submission.range.clone()),
        };
        let ticket = self.deps.shared.scheduler.enter(
            description,
            self.queries()?.config.max_outstanding_per_tenant,
        );
        let ticket = ticket.map_err(|QueueFull| {
            self.metrics.queue.discarded(&tenant);
            QueryError::QueueFull
        })?;
        Ok(Scheduled {
            callers,
            ticket,
            leader: RefCell::default(),
            has_followers: Cell::default(),
            stats,
        })
    }

    async fn run_scheduled(
        &self,
        query: &Scheduled<'_>,
        key: Option<String>,
        attempt: &Attempt<'_>,
    ) -> Result<Encoded, QueryError> {
        let work = pin!(async {
            if let Some(key) = key {
                let equal_queries = &self.deps.shared.equal_queries;
                match equal_queries.join(query.callers, key).await {
                    Role::Leader(leader) => query.leader.replace(Some(leader)),
                    Role::Follower(outcome) => return Ok((*outcome)?),
                };
            }
            self.run_attempts(query, attempt).await
        });
        let outcome = match query.ticket.unless_aborted(work).await {
            Ok(outcome) => outcome,
            Err(Aborted::Canceled) => Err(QueryError::Canceled),
            Err(Aborted::BucketFailing) => {
                Err(TraceSourceError::Unavailable(BUCKET_FAILING.into()).into())
            }
        };
        match (query.leader.take(), &outcome) {
            (Some(leader), Ok(encoded)) => leader.finish(Ok(encoded.clone())),
            (Some(leader), Err(QueryError::Source(error))) => leader.finish(Err(error.clone())),
            _ => {}
        }
        outcome
    }

    async fn run_attempts(
        &self,
        query: &Scheduled<'_>,
        attempt: &Attempt<'_>,
    ) -> Result<Encoded, QueryError> {
        let queued = self.metrics.queue.queued_jobs(&tenant_label(query.callers));
        let queued_since = Cell::new(Some(Instant::now()));
        queued.set(1);
        let with_current_blocks = async || {
            if let Some(since) = queued_since.take() {
                queued.set(0);
                self.metrics.queue.waited(since.elapsed());
            }
            let has_followers = query.leader.borrow().as_ref().is_some_and(Leader::begin);
            query.has_followers.set(has_followers);
            let (began, outcome) = (Instant::now(), attempt().await);
            // Planning reads the bucket too.
            if let Err(QueryError::Source(error)) = &outcome {
                report_if_stuck(&query.ticket, error, began);
            }
            outcome
        };
        let mut views = 1..MAX_ATTEMPTS;
        let classify = |error: &QueryError| match error {
            QueryError::Source(TraceSourceError::Busy(_)) => Some(Retry::ForMemory),
            QueryError::Source(TraceSourceError::Outdated(_)) => {
                views.next().map(|_| Retry::After(Duration::ZERO))
            }
            _ => None,
        };
        let mut run = pin!(query.ticket.run(with_current_blocks, classify));
        // Its tenant's limit may be raised while it waits.
        let mut limits = self.tenant_limits(query.callers);
        while queued_since.get().is_some()
            && limits.iter().any(|limit| limit.max_concurrent_queries > 0)
        {
            if let Ok(outcome) = timeout(LIMIT_POLL_INTERVAL, run.as_mut()).await {
                return outcome;
            }
            limits = self.tenant_limits(query.callers);
            self.deps.shared.scheduler.set_limits(&limits);
        }
        run.await
    }
}
