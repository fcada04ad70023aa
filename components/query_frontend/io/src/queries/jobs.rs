//! The jobs of a query: one for each unit of its view. `whole.rs` plans those of queries that must see whole traces.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;
use vivace_engine::{AnswerOptions, Order, TraceExtent};
use vivace_messages::block_error;
use vivace_protocol::internal::{
    Cost, ExcludedTraces, HiddenSet, JobOutput, Partial, QueryJob, Question, Source,
};
use vivace_querier::{Error, FoundMemory, JobAnswer, Overlap, QueryPlan, TenantView};
use vivace_query_frontend::LatestStart;
use vivace_query_frontend::{
    FrontendJobs, Phase, PhaseTimer, QueryStats, SharedGaps, Stage, TraceSourceError,
};
use vivace_shards::side;
use vivace_shards::trace::Span;

use super::limits::WholeTraceLimits;
use super::search::{of_sort_key, with_sort_keys};
use super::source::Inner;
use super::split_traces::SplitTraces;
use super::stages::{Job, LaterStages, RunningPlan, Stages, job};
use super::strategy::{QueryShape, Strategy};
use super::view::QueryView;
use super::workers::BlockReaders;
use crate::live::LiveUnit;
use crate::traces::hidden;

/// Takes what a query asked for out of a partial result.
pub(super) type Take<T> = fn(JobOutput) -> Option<T>;

/// Plans the jobs of a query over a view.
#[derive(Clone)]
pub(super) struct Planner {
    pub inner: Rc<Inner>,
    /// Until the last job has ended, what the view has must stay.
    pub view: Rc<QueryView>,
    /// It leaves no trace out.
    pub job: Arc<QueryJob>,
    pub plan: Rc<QueryPlan>,
    /// Bytes of a job.
    pub target: u64,
    /// Nobody may see these traces.
    pub hidden: HiddenSet,
    pub limits: WholeTraceLimits,
    pub stages: Rc<Stages>,
    /// What the results of its jobs are of.
    pub extent: TraceExtent,
}

/// A query as some of its jobs get it, and the memory of the traces that they leave out.
pub(super) struct ExcludingJob {
    pub job: Arc<QueryJob>,
    _memory: FoundMemory,
}

/// What one job reads.
pub(super) struct Unit {
    pub place: Place,
    pub bytes: u64,
    pub newest: LatestStart,
}

pub(super) enum Place {
    Stored(Source),
    /// With the position of its part in the view.
    Live(usize, LiveUnit),
}

/// A block, a part, and the number of parts.
pub(super) type BlockPart = (Uuid, u32, u32);

impl Unit {
    pub fn block_part(&self) -> Option<BlockPart> {
        match &self.place {
            Place::Stored(
                Source::Block { meta, part, parts } | Source::SortKeys { meta, part, parts },
            ) => Some((meta.block_id, *part, *parts)),
            _ => None,
        }
    }
}

/// For `map_err`.
pub fn failed(error: Error) -> TraceSourceError {
    block_error(&error)
}

impl Planner {
    /// The units of a view, newest first.
    pub async fn units(
        &self,
        job: &Arc<QueryJob>,
        view: &TenantView,
    ) -> Result<Vec<Unit>, TraceSourceError> {
        let Inner {
            workers, querier, ..
        } = &*self.inner;
        let (plan, timer) = (self.inner.plan(job)?, PhaseTimer::start(Phase::Blocks));
        let stored = querier.units(job, view, self.target, workers.count());
        let mut stored = stored.await.map_err(failed)?;
        drop(timer);
        let until = starts_until(job, &plan).min(self.view.searched_until);
        stored.retain(|unit| unit.oldest <= until);
        let share = workers.count() / self.view.live.len().max(1);
        let live = self
            .view
            .live
            .iter()
            .enumerate()
            .flat_map(|(number, part)| {
                let units = part.units(share, plan.needs_whole_traces()).into_iter();
                units.map(move |unit| Unit {
                    bytes: unit.bytes,
                    newest: LatestStart::Unbounded,
                    place: Place::Live(number, unit),
                })
            });
        let stored = stored.into_iter().map(|unit| Unit {
            place: Place::Stored(unit.source),
            bytes: unit.bytes,
            newest: LatestStart::At(unit.newest),
        });
        Ok(live.chain(stored).collect())
    }

    /// Runs a job on a unit. From here on the front end charges what it has found.
    pub async fn run(&self, job: &Arc<QueryJob>, unit: &Unit) -> Result<Partial, TraceSourceError> {
        let span = Span::current();
        match &unit.place {
            _ if !span.is_recording() => {}
            Place::Stored(
                Source::Block { meta, .. }
                | Source::SortKeys { meta, .. }
                | Source::Slice { meta, .. },
            ) => {
                span.text("query.source", &meta.block_id.to_string());
            }
            _ => span.text("query.source", "live"),
        }
        let answer = match &unit.place {
            Place::Stored(source) => match self.inner.run(job, with_sort_keys(job, source)).await {
                Ok(answer) => Some(answer),
                Err(error) => self.view.skip_damaged(error).map(|()| None)?,
            },
            Place::Live(_, live) => {
                let place = (&live.part, &*self.view.coverage);
                self.inner.run_live(job, place, live.traces.clone()).await?
            }
        };
        let Some(JobAnswer { mut partial, .. }) = answer else {
            return self.nothing(job).await;
        };
        if let (JobOutput::SortKeys(keys), Some((block, ..))) = (&partial.found, unit.block_part())
        {
            let mut traces = Vec::with_capacity(keys.len());
            for key in keys {
                traces.push(of_sort_key(job, key, block));
                vivace_shards::breathe().await;
            }
            partial.found = JobOutput::Traces(traces);
        }
        Ok(partial)
    }

    /// The result of a job whose data the query goes on without. It is made here, so no cache ever has it.
    pub async fn nothing(&self, job: &Arc<QueryJob>) -> Result<Partial, TraceSourceError> {
        let answer = self.inner.querier.run(job, Source::Live(Vec::new()));
        Ok(answer.await.map_err(failed)?.partial)
    }

    /// Returns what a job hands to the runner.
    pub fn output(&self, mut partial: Partial) -> (Option<JobOutput>, Cost) {
        if let (JobOutput::Metrics(found), Some(plan)) = (&mut partial.found, self.plan.metrics()) {
            plan.keep_compared_part(found);
        }
        (Some(with_extent(partial.found, self.extent)), partial.cost)
    }

    /// The job of a unit. `excluded` gets the parts of the traces that it leaves out.
    pub fn unit_job(
        self: &Rc<Self>,
        asked: &Rc<ExcludingJob>,
        unit: Unit,
        excluded: &Rc<SplitTraces>,
    ) -> Job {
        let (planner, asked, excluded) = (Rc::clone(self), Rc::clone(asked), Rc::clone(excluded));
        job(unit.bytes, unit.newest, async move || {
            let mut partial = planner.run(&asked.job, &unit).await?;
            excluded
                .add(std::mem::take(&mut partial.split_parts))
                .map_err(failed)?;
            Ok(planner.output(partial))
        })
    }

    /// The query for jobs that leave out these traces, and those that are being redacted.
    pub fn leaving(&self, split: Overlap) -> Rc<ExcludingJob> {
        let excluded = ExcludedTraces {
            split: split.traces,
            hidden: self.hidden.clone(),
        };
        let job = match excluded.is_empty() {
            true => Arc::clone(&self.job),
            false => Arc::new(QueryJob {
                excluded,
                ..QueryJob::clone(&self.job)
            }),
        };
        Rc::new(ExcludingJob {
            job,
            _memory: split.memory,
        })
    }

    /// Plans a query for which each span counts on its own.
    pub async fn by_spans(self: &Rc<Self>) -> Result<(), TraceSourceError> {
        QueryStats::current().add_strategy("spans");
        let (asked, excluded) = (self.leaving(Overlap::default()), Rc::default());
        let units = self.units(&asked.job, &self.view.stored).await?.into_iter();
        let jobs = units.map(|unit| self.unit_job(&asked, unit, &excluded));
        self.stages.run(jobs.collect(), LaterStages::None).await;
        Ok(())
    }
}

/// Marks the traces that a search has found.
pub(super) fn with_extent(mut found: JobOutput, extent: TraceExtent) -> JobOutput {
    if let JobOutput::Traces(traces) = &mut found {
        traces.iter_mut().for_each(|trace| trace.extent = extent);
    }
    found
}

pub(super) fn taken<T>(found: JobOutput, take: Take<T>) -> Result<T, TraceSourceError> {
    let other = || {
        TraceSourceError::Failed(
            "internal error: the response type does not match the request".into(),
        )
    };
    take(found).ok_or_else(other)
}

/// Nothing to do.
pub(super) fn no_jobs<T>() -> FrontendJobs<T> {
    FrontendJobs {
        stage: Stage::default(),
        blocks: 0,
        block_bytes: 0,
        gaps: SharedGaps::default(),
    }
}

impl Inner {
    /// Jobs of about `target` bytes. They come in several stages if the query needs whole traces.
    pub(super) async fn jobs<T: 'static>(
        self: &Rc<Self>,
        job: Arc<QueryJob>,
        query_view: Rc<QueryView>,
        target: u64,
        take: Take<T>,
    ) -> Result<FrontendJobs<T>, TraceSourceError> {
        let stages = Rc::<Stages>::default();
        let plan = Rc::clone(self).evaluate(job, Rc::clone(&query_view), target, stages.clone());
        let reads_blocks = !query_view.stored.blocks.is_empty();
        self.first_stage(
            &query_view,
            (plan.boxed_local(), stages),
            reads_blocks,
            take,
        )
        .await
    }

    /// Runs the plan of a query, which leaves its jobs in `stages`, up to the first of them.
    pub(super) async fn first_stage<T: 'static>(
        &self,
        query_view: &QueryView,
        (plan, stages): (
            LocalBoxFuture<'static, Result<(), TraceSourceError>>,
            Rc<Stages>,
        ),
        reads_blocks: bool,
        take: Take<T>,
    ) -> Result<FrontendJobs<T>, TraceSourceError> {
        if let BlockReaders::Queriers(_) = self.workers.blocks {
            self.querier.scheduler().set_queriers(self.workers.count());
        }
        let plan = RunningPlan {
            plan,
            stages,
            take,
            reader: reads_blocks.then(|| (self.querier.clone(), self.timeout)),
        };
        Ok(FrontendJobs {
            stage: plan.next_stage().await?,
            blocks: query_view.stored.blocks.len() as u32,
            block_bytes: query_view.stored.block_bytes(),
            gaps: query_view.coverage.gaps().clone(),
        })
    }

    /// The plan of a query over a view: chooses its strategies, and executes them.
    pub(super) async fn evaluate(
        self: Rc<Self>,
        job: Arc<QueryJob>,
        query_view: Rc<QueryView>,
        target: u64,
        stages: Rc<Stages>,
    ) -> Result<(), TraceSourceError> {
        let by_memory = || WholeTraceLimits::new(&self.querier, self.workers.count());
        // Since the view was taken, one redaction may have begun and another may have been released.
        let hidden = match (
            hidden(&self.redactions, &job.caller.tenant)?,
            query_view.hidden.clone(),
        ) {
            (Some(now), Some(before)) if now.traces != before.traces => {
                let both =
                    side::blocking(move || now.traces.union(&before.traces).copied().collect());
                both.await
                    .map_err(|error| TraceSourceError::Busy(error.to_string()))?
            }
            (Some(one), _) | (_, Some(one)) => one.traces.clone(),
            (None, None) => HiddenSet::default(),
        };
        let planner = Rc::new(Planner {
            inner: Rc::clone(&self),
            view: query_view,
            plan: self.plan(&job)?,
            hidden,
            job,
            target,
            limits: self.whole_trace_limits.get().unwrap_or_else(by_memory),
            stages,
            extent: TraceExtent::Part,
        });
        let size = planner.view.size(&planner.view.stored);
        if planner.plan.needs_whole_traces()
            && size.may_have_split_traces()
            && let Some(parts) = self.divide_comparison(&planner.job)
            && planner.compare_in_parts(parts).await?
        {
            return Ok(());
        }
        let query = QueryShape {
            needs_whole_traces: planner.plan.needs_whole_traces(),
            options: match &planner.job.question {
                Question::Search(search) => search.options,
                _ => AnswerOptions::default(),
            },
            is_restricted: planner.job.caller.policy.is_restricted(),
        };
        let steps = Strategy::choose(query, size, &planner.limits);
        planner.execute(steps).await
    }
}

/// When the parts of traces that a query looks for begin at the latest. Where whole traces are needed, those parts say nothing.
fn starts_until(job: &QueryJob, plan: &QueryPlan) -> u64 {
    match &job.question {
        Question::Search(search) if !plan.needs_whole_traces() => match search.options {
            AnswerOptions {
                order: Order::Newest,
                from: Some(from),
                ..
            } => from.nanos,
            _ => u64::MAX,
        },
        _ => u64::MAX,
    }
}
