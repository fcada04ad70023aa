//! Plans a query that must see whole traces. It tries the cheap strategies first; `exact.rs` is right for every query, but begins with
//! the split traces of the view.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashSet};
use std::rc::Rc;
use std::sync::Arc;

use vivace_engine::{AnswerOptions, Order};
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, JobOutput, QueryJob, Question, SearchQuestion};
use vivace_querier::{Overlap, TenantView};
use vivace_query_frontend::TraceSourceError;
use vivace_shards::metrics::counter_vec;

use super::jobs::{Asked, BlockPart, Cut, Unit, failed, taken};
use super::search::traces;
use super::stages::{ANY_TIME, Job, job};

/// A search tries this share of its units first, and the others if these have found that share of its limit.
const FIRST_UNITS_SHARE: usize = 4;
const PROMISING_SHARE: usize = 8;

/// A search for the newest traces looks at so many times more traces in each step. Its steps together repeat a seventh of the last.
const NEWEST_GROWTH: u64 = 8;

/// Parts of blocks that a search has evaluated to their end, as if none of their traces were split.
pub(super) type Finished = HashSet<BlockPart>;

pub(super) fn count(strategy: &str) {
    let strategies = counter_vec(
        "vivace_query_frontend_whole_trace_strategies_total",
        "Strategies that queries over whole traces have started. One query may use several.",
        &["strategy"],
    );
    strategies.with_label_values(&[strategy]).inc();
}

/// What the jobs of a speculative search have found out.
#[derive(Default)]
struct Speculation {
    hits: Cell<usize>,
    finished: RefCell<Finished>,
}

/// The traces with a needle.
#[derive(Default)]
struct Candidates {
    traces: RefCell<BTreeSet<TraceId>>,
    is_common: Cell<bool>,
}

impl Cut {
    pub async fn by_traces(self: Rc<Self>) -> Result<(), TraceSourceError> {
        let view = &self.held.view;
        let options = match &self.job.question {
            Question::Search(search) => search.options,
            _ => AnswerOptions::default(),
        };
        // The size of a view counts hidden spans, so it must not choose which traces a restricted reader's limit lets through.
        let is_restricted = self.job.caller.policy.is_restricted();
        let is_large = view.block_traces() > self.limits.small_view;
        let mut finished = Finished::new();
        if self.held.has_several_places(view) {
            if let Some(limit) = options.enough().filter(|_| is_large || is_restricted) {
                finished = self.speculate(limit, is_restricted).await?;
            }
            let is_recent = !is_large && self.held.live_records() > self.limits.small_live;
            match options.enough() {
                _ if is_restricted || !(is_large || is_recent) => {}
                Some(limit) if is_recent => {
                    if self.by_candidates(limit).await? {
                        return Ok(());
                    }
                }
                _ => {
                    for needle in self.plan.needles(&self.job.question) {
                        if self.by_needle(&needle).await? {
                            return Ok(());
                        }
                    }
                    if is_large && options.order == Order::Newest && options.limit > 0 {
                        self.newest_first(options).await?;
                    }
                }
            }
        }
        self.exact(view, &finished, None).await
    }

    /// Evaluates units as if no trace were split. The search completes their hits, and ends the query if enough of them still match.
    async fn speculate(
        self: &Rc<Self>,
        limit: usize,
        tries_all: bool,
    ) -> Result<Finished, TraceSourceError> {
        count("speculative");
        self.held.has_parts.set(true);
        let asked = self.leaving(Overlap::default()).await?;
        let state = Rc::new(Speculation::default());
        let units = self.units(&asked.job, &self.held.view).await?.into_iter();
        let jobs = units.map(|unit| self.speculative_job(&asked, unit, limit, &state));
        let mut jobs: Vec<Job> = jobs.collect();
        let first = match tries_all {
            true => jobs.len(),
            false => (jobs.len() / FIRST_UNITS_SHARE).max(self.limits.first_units),
        };
        let rest = jobs.split_off(first.min(jobs.len()));
        self.stages.run(jobs, ANY_TIME).await;
        // Otherwise it will have to see every trace, and units with split traces would run twice.
        if state.hits.get() * PROMISING_SHARE >= limit {
            self.stages.run(rest, ANY_TIME).await;
        }
        Ok(state.finished.take())
    }

    fn speculative_job(
        self: &Rc<Self>,
        asked: &Rc<Asked>,
        unit: Unit,
        limit: usize,
        state: &Rc<Speculation>,
    ) -> Job {
        let (cut, asked, state) = (Rc::clone(self), Rc::clone(asked), Rc::clone(state));
        job(unit.bytes, unit.newest, async move || {
            let partial = match cut.run(&asked.job, &unit).await {
                // A part may fail where the whole does not. If the failure is real, the exact job meets it again.
                Err(TraceSourceError::Failed(_)) => return Ok((None, Cost::default())),
                partial => partial?,
            };
            let hits = taken(partial.found, traces)?;
            state.hits.update(|count| count + hits.len());
            if hits.len() < limit {
                state.finished.borrow_mut().extend(unit.block_part());
            }
            Ok((Some(JobOutput::Traces(hits)), partial.cost))
        })
    }

    /// Searches for the traces with a span that every match has, and evaluates them whole. False: there are too many.
    async fn by_needle(self: &Rc<Self>, needle: &str) -> Result<bool, TraceSourceError> {
        let found = self.candidates(needle, self.limits.needle_traces).await?;
        let Some((ids, true)) = found else {
            return Ok(false);
        };
        count("needle");
        if ids.is_empty() {
            self.stages.run(vec![self.empty_job()], None).await;
        }
        self.join_candidates(&ids, None).await?;
        Ok(true)
    }

    /// Evaluates some traces whole, these ascending. `later` as for `Stages::run`.
    pub async fn join_candidates(
        self: &Rc<Self>,
        ids: &[TraceId],
        later: Option<u64>,
    ) -> Result<(), TraceSourceError> {
        if !ids.is_empty() {
            let places = self.inner.querier.in_several_places(&self.held.view, ids);
            let (_, view) = places.await.map_err(failed)?;
            self.join_all(&view, ids, later).await;
        }
        Ok(())
    }

    /// Traces with a needle that may be seen, ascending, and whether these are all: the search stops when it has `most`. None: the
    /// needle is no valid query.
    pub async fn candidates(
        self: &Rc<Self>,
        needle: &str,
        most: u32,
    ) -> Result<Option<(Vec<TraceId>, bool)>, TraceSourceError> {
        let question = Question::Search(SearchQuestion {
            query: needle.into(),
            // A part may lie outside the range although its trace overlaps it.
            window: 0..=u64::MAX,
            options: AnswerOptions {
                spans_per_set: 1,
                limit: most,
                ..AnswerOptions::default()
            },
        });
        let search = self.inner.job(&self.job.caller, question);
        // Its text may be nested more deeply than a query may be.
        if self.inner.plan(&search).is_err() {
            return Ok(None);
        }
        let state = Rc::new(Candidates::default());
        let units = self.units(&search, &self.held.view).await?.into_iter();
        let jobs = units.map(|unit| self.needle_job(&search, unit, most, &state));
        self.stages.run(jobs.collect(), ANY_TIME).await;
        let mut ids = Vec::from_iter(state.traces.take());
        ids.retain(|id| !self.is_hidden(id));
        Ok(Some((ids, !state.is_common.get())))
    }

    fn needle_job(
        self: &Rc<Self>,
        search: &Arc<QueryJob>,
        unit: Unit,
        most: u32,
        state: &Rc<Candidates>,
    ) -> Job {
        let (cut, search, state) = (Rc::clone(self), Arc::clone(search), Rc::clone(state));
        job(unit.bytes, unit.newest, async move || {
            if state.is_common.get() {
                return Ok((None, Cost::default()));
            }
            let partial = cut.run(&search, &unit).await?;
            let found = taken(partial.found, traces)?;
            let mut all = state.traces.borrow_mut();
            all.extend(found.iter().map(|trace| trace.trace_id));
            // Also if a job has stopped at its limit.
            (state.is_common).set(all.len() >= most as usize);
            Ok((None, partial.cost))
        })
    }

    /// Evaluates the newest blocks as if there were no others, then more of them. A trace that starts after all other blocks have ended
    /// has no span in them, so none of those is missed. The search completes what is found, and ends the query when its page is settled.
    async fn newest_first(self: &Rc<Self>, options: AnswerOptions) -> Result<(), TraceSourceError> {
        let view = &self.held.view;
        let until = options.from.map_or(u64::MAX, |from| from.nanos);
        let mut least = self.limits.newest_traces;
        while let Some((newest, later)) = newest_blocks(view, least, until) {
            if !self.held.has_parts.replace(true) {
                count("newest_first");
            }
            self.exact(&newest, &Finished::new(), Some(later)).await?;
            // Its result lets the search see that nothing newer is left.
            self.stages.run(vec![self.empty_job()], Some(later)).await;
            least = newest.block_traces().max(1).saturating_mul(NEWEST_GROWTH);
        }
        Ok(())
    }

    /// A job that finds nothing.
    fn empty_job(self: &Rc<Self>) -> Job {
        let cut = Rc::clone(self);
        job(0, u64::MAX, async move || {
            let partial = cut.nothing(&cut.job).await?;
            Ok((Some(partial.found), partial.cost))
        })
    }
}

/// The newest blocks of a view with `least` traces or more, and when the others end: before `until`, and before the first block does.
/// None: they would be much of the view.
fn newest_blocks(view: &TenantView, least: u64, until: u64) -> Option<(TenantView, u64)> {
    let (most, until) = (
        view.block_traces() / NEWEST_GROWTH,
        until.min(view.newest_from(0)?),
    );
    let mut traces = 0_u64;
    for (count, meta) in (1..).zip(view.blocks.iter()) {
        traces = traces.saturating_add(meta.total_objects);
        let later = view.newest_from(count).filter(|_| traces <= most)?;
        if traces >= least && later < until {
            return Some((view.with_blocks(view.blocks[..count].into()), later));
        }
    }
    None
}
