//! The jobs of a query: one for each unit of its view, and some for the traces that have to be seen whole.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt as _;
use vivace_engine::{AnswerOptions, Order};
use vivace_messages::block_error;
use vivace_protocol::internal::{
    Cost, Gaps, JobOutput, LiveData, Partial, QueryJob, Question, Source, TraceSet,
};
use vivace_querier::{FoundMemory, JobAnswer, Overlap, QueryPlan};
use vivace_query_frontend::{FrontendJob, FrontendJobs, SharedGaps, TraceSourceError};
use vivace_shards::trace::Span;

use super::apart::Apart;
use super::source::Inner;
use super::view::Held;
use crate::traces::hidden;

/// What a trace takes in a set.
const HIDDEN_BYTES: usize = 32;
const HIDDEN_PER_BREATH: usize = 4096;

/// Takes what a query asked for out of a partial result.
pub(super) type Take<T> = fn(JobOutput) -> Option<T>;

/// A query over a view. Its jobs may each be called again when a try has failed.
struct Cut<T> {
    inner: Rc<Inner>,
    /// Until the last job has ended, what the view has must stay.
    held: Rc<Held>,
    job: Arc<QueryJob>,
    plan: Rc<QueryPlan>,
    take: Take<T>,
    apart: Apart,
    /// Of the job's traces apart.
    _memory: FoundMemory,
}

impl<T> Cut<T> {
    async fn unit(&self, source: Source) -> Result<(T, Cost), TraceSourceError> {
        let span = Span::current();
        match &source {
            _ if !span.is_recording() => {}
            Source::Live(_) => span.text("query.source", "live"),
            Source::Block { meta, .. } => span.text("query.source", &meta.block_id.to_string()),
            Source::Traces { .. } => span.text("query.source", "traces"),
        }
        match self.inner.run_unit(&self.job, source).await {
            Ok(answer) => self.found(answer),
            Err(error) => {
                self.held.skip_damaged(error)?;
                self.nothing().await
            }
        }
    }

    /// The same for live data of another process.
    async fn live(&self, live: &LiveData) -> Result<(T, Cost), TraceSourceError> {
        Span::current().text("query.source", "live");
        let Inner {
            workers, querier, ..
        } = &*self.inner;
        let answer = workers.run_live(querier, &self.job, &self.held.coverage, live);
        match answer.await? {
            Some(answer) => self.found(answer),
            None => self.nothing().await,
        }
    }

    /// The result of a job whose data the query goes on without. It is made here, so no cache ever has it.
    async fn nothing(&self) -> Result<(T, Cost), TraceSourceError> {
        let answer = self.inner.querier.run(&self.job, Source::Live(Vec::new()));
        self.found(answer.await.map_err(|error| block_error(&error))?)
    }

    fn found(&self, answer: JobAnswer) -> Result<(T, Cost), TraceSourceError> {
        let Partial { found, apart, cost } = answer.partial;
        let left = self.apart.answered(apart);
        left.map_err(|error| block_error(&error))?;
        // From here on the front end charges it.
        drop(answer.memory);
        Ok((taken(found, self.take)?, cost))
    }

    async fn traces(&self, share: usize) -> Result<(T, Cost), TraceSourceError> {
        Span::current().text("query.source", "traces");
        let may_match = |met| self.plan.may_match(met);
        let ids = self.apart.share(share, &may_match).await;
        let view = self.inner.whole(&self.held, &ids).await?;
        let answer = self.inner.run_whole(&self.job, &self.held, view, &ids);
        let partial = answer.await?.partial;
        Ok((taken(partial.found, self.take)?, partial.cost))
    }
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
        jobs: Vec::new(),
        blocks: 0,
        block_bytes: 0,
        gaps: SharedGaps::default(),
    }
}

impl Inner {
    /// Jobs of about `target` bytes. If the query needs traces whole and some lie in several places, there are as many more as there are
    /// shards, each for a range of the traces that the others leave.
    pub(super) async fn jobs<T: 'static>(
        self: &Rc<Self>,
        job: Arc<QueryJob>,
        held: Rc<Held>,
        target: u64,
        take: Take<T>,
    ) -> Result<FrontendJobs<T>, TraceSourceError> {
        let overlap = match self.plan(&job)?.needs_whole_traces() {
            true => {
                let elsewhere = self.workers.list(&held.coverage, &held.elsewhere).await?;
                let mut gaps = Gaps::default();
                let overlap = self
                    .querier
                    .overlap_of_readable(&held.view, &elsewhere, &mut gaps);
                let overlap = overlap.await;
                held.coverage.lacks(&gaps)?;
                overlap
            }
            false => Ok(Overlap::default()),
        };
        let Overlap {
            mut traces,
            mut memory,
        } = overlap.map_err(|error| block_error(&error))?;
        let shares = match traces.is_empty() {
            true => 0,
            false => self.workers.count(),
        };
        let redaction = hidden(&self.redactions, &job.caller.tenant)?;
        if let Some(redaction) = &redaction {
            // Jobs leave them out, and so do the last ones.
            let grown = memory.grows(redaction.traces.len() * HIDDEN_BYTES);
            grown.map_err(|error| block_error(&error))?;
            traces.reserve(redaction.traces.len());
            for (number, trace) in redaction.traces.iter().enumerate() {
                traces.insert(*trace);
                if number % HIDDEN_PER_BREATH == HIDDEN_PER_BREATH - 1 {
                    vivace_shards::breathe().await;
                }
            }
        }
        let plan = self.plan(&job)?;
        let job = with_apart(job, traces);
        let until = starts_until(&job, &plan);
        let workers = self.workers.count();
        let units = self.querier.units(&job, &held.view, target, workers).await;
        let mut units = units.map_err(|error| block_error(&error))?;
        units.retain(|unit| unit.oldest <= until);
        let elsewhere = held.elsewhere.clone();
        let (blocks, block_bytes) = (held.view.blocks.len() as u32, held.view.block_bytes());
        let gaps = held.coverage.gaps().clone();
        let cut = Rc::new(Cut {
            inner: Rc::clone(self),
            held,
            plan,
            job,
            take,
            apart: Apart::new(elsewhere.len() + units.len(), shares, redaction),
            _memory: memory,
        });
        let mut jobs: Vec<FrontendJob<T>> =
            Vec::with_capacity(elsewhere.len() + units.len() + shares);
        for live in elsewhere {
            let (cut, live) = (Rc::clone(&cut), Rc::new(live));
            jobs.push(FrontendJob {
                bytes: 0,
                newest: u64::MAX,
                run: Box::new(move || {
                    let (cut, live) = (Rc::clone(&cut), Rc::clone(&live));
                    async move { cut.live(&live).await }.boxed_local()
                }),
            });
        }
        for unit in units {
            let cut = Rc::clone(&cut);
            jobs.push(FrontendJob {
                bytes: unit.bytes,
                newest: unit.newest,
                run: Box::new(move || {
                    let (cut, source) = (Rc::clone(&cut), unit.source.clone());
                    async move { cut.unit(source).await }.boxed_local()
                }),
            });
        }
        for share in 0..shares {
            let cut = Rc::clone(&cut);
            jobs.push(FrontendJob {
                bytes: 0,
                newest: u64::MAX,
                run: Box::new(move || {
                    let cut = Rc::clone(&cut);
                    async move { cut.traces(share).await }.boxed_local()
                }),
            });
        }
        Ok(FrontendJobs {
            jobs,
            blocks,
            block_bytes,
            gaps,
        })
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

fn with_apart(job: Arc<QueryJob>, apart: TraceSet) -> Arc<QueryJob> {
    if apart.is_empty() {
        return job;
    }
    Arc::new(QueryJob {
        apart,
        ..QueryJob::clone(&job)
    })
}
