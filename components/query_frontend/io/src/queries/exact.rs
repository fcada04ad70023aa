//! Evaluates every trace of a view whole: jobs on units leave the split traces out and say which filters their parts meet, and later jobs
//! join those that can match.

use std::cell::RefCell;
use std::rc::Rc;

use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, Gaps, JobOutput};
use vivace_querier::{TenantView, runs};
use vivace_query_frontend::TraceSourceError;
use vivace_shards::trace::Span;

use super::apart::Apart;
use super::jobs::{Cut, failed};
use super::limits::ITEMS_PER_BREATH;
use super::oversized::needs_split;
use super::stages::{ANY_TIME, Job, Outcome, job};
use super::whole::{Finished, count};

/// Jobs that join traces at once, for each worker. They hold much, and no gate makes them wait for memory.
const JOINS_PER_WORKER: usize = 2;

/// Some traces, ascending, and the places that may have their spans.
pub(super) struct Join {
    pub ids: Vec<TraceId>,
    pub view: TenantView,
    /// Live data is among the places.
    pub has_live: bool,
}

impl Cut {
    /// `view`: the query's, or that with fewer blocks. `later`: what follows this, as for `Stages::run`.
    pub async fn exact(
        self: &Rc<Self>,
        view: &TenantView,
        finished: &Finished,
        later: Option<u64>,
    ) -> Result<(), TraceSourceError> {
        let (workers, held) = (&self.inner.workers, &self.held);
        let (mut live, of_lists) = runs::trace_ids(&held.here).await.map_err(failed)?;
        live.extend(workers.list(&held.coverage, &held.elsewhere).await?);
        if view.block_traces() > self.limits.listed_view && held.has_several_places(view) {
            return self.in_rounds(view, live, finished, later).await;
        }
        count("cached_overlap");
        let mut gaps = Gaps::default();
        let overlap = (self.inner.querier).overlap_of_readable(view, &live, &mut gaps);
        let overlap = overlap.await;
        held.coverage.lacks(&gaps)?;
        let overlap = overlap.map_err(failed)?;
        drop((live, of_lists));
        let has_splits = !overlap.traces.is_empty();
        let (asked, apart) = (self.leaving(overlap).await?, Rc::new(Apart::default()));
        let mut units = self.units(&asked.job, view).await?;
        units.retain(|unit| {
            has_splits
                || unit
                    .block_part()
                    .is_none_or(|part| !finished.contains(&part))
        });
        let jobs = units.into_iter();
        let jobs = jobs
            .map(|unit| self.unit_job(&asked, unit, &apart))
            .collect();
        self.stages
            .run(jobs, if has_splits { ANY_TIME } else { later })
            .await;
        self.join_all(view, &self.matching(&apart).await, later)
            .await;
        Ok(())
    }

    pub fn is_hidden(&self, trace: &TraceId) -> bool {
        let hidden = self.hidden.as_ref();
        hidden.is_some_and(|hidden| hidden.traces.contains(trace))
    }

    /// Takes the traces that can match and may be seen, ascending.
    pub async fn matching(&self, apart: &Apart) -> Vec<TraceId> {
        let mut traces = Vec::new();
        for (number, (trace, met)) in apart.take().into_iter().enumerate() {
            if self.plan.may_match(met) && !self.is_hidden(&trace) {
                traces.push(trace);
            }
            if number % ITEMS_PER_BREATH == ITEMS_PER_BREATH - 1 {
                vivace_shards::breathe().await;
            }
        }
        traces.sort_unstable();
        traces
    }

    /// The traces of one job, so that every worker gets some of them.
    pub fn traces_per_join(&self, traces: usize) -> usize {
        let share = traces.div_ceil(self.inner.workers.count().max(1));
        share.min(self.limits.joined_traces).max(1)
    }

    /// Evaluates traces, these ascending, that may be anywhere in a view.
    pub async fn join_all(self: &Rc<Self>, view: &TenantView, ids: &[TraceId], later: Option<u64>) {
        let joins = ids.chunks(self.traces_per_join(ids.len())).map(|ids| Join {
            ids: ids.to_vec(),
            view: view.clone(),
            has_live: true,
        });
        self.join(joins.collect(), later).await;
    }

    pub async fn join(self: &Rc<Self>, mut joins: Vec<Join>, later: Option<u64>) {
        let at_once = JOINS_PER_WORKER * self.inner.workers.count().max(1);
        let may_split = !self.held.elsewhere.is_empty();
        joins.reverse();
        let waiting = Rc::new(RefCell::new(joins));
        loop {
            let next = std::iter::from_fn(|| waiting.borrow_mut().pop()).take(at_once);
            let jobs: Vec<Job> = next.map(|join| self.join_job(join, &waiting)).collect();
            if jobs.is_empty() {
                return;
            }
            let is_last = !may_split && waiting.borrow().is_empty();
            self.stages
                .run(jobs, if is_last { later } else { ANY_TIME })
                .await;
        }
    }

    /// If its live spans do not fit into a message or into memory, the job finds nothing, and pushes its halves onto `waiting`.
    fn join_job(self: &Rc<Self>, join: Join, waiting: &Rc<RefCell<Vec<Join>>>) -> Job {
        let (cut, waiting) = (Rc::clone(self), Rc::clone(waiting));
        job(0, u64::MAX, async move || {
            Span::current().text("query.source", "traces");
            let may_split = !cut.held.elsewhere.is_empty();
            match cut.run_join(&join).await {
                Err(error) if may_split && needs_split(&error, join.ids.len()) => {
                    let halves = join.ids.chunks(join.ids.len().div_ceil(2));
                    waiting.borrow_mut().extend(halves.rev().map(|ids| Join {
                        ids: ids.to_vec(),
                        view: join.view.clone(),
                        has_live: join.has_live,
                    }));
                    Ok((None, Cost::default()))
                }
                outcome => outcome,
            }
        })
    }

    async fn run_join(&self, join: &Join) -> Outcome {
        let (inner, held) = (&self.inner, &self.held);
        let view = match join.has_live {
            true => inner.whole(held, &join.view, &join.ids).await?,
            false => join.view.clone(),
        };
        let answer = inner.run_whole(&self.job, held, view, &join.ids);
        let partial = answer.await?.partial;
        if let JobOutput::Traces(found) = &partial.found {
            self.joined_results.update(|count| count + found.len());
        }
        Ok((Some(partial.found), partial.cost))
    }
}
