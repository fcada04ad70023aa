//! Plans a query that must see whole traces. It tries the cheap strategies first; `exact.rs` is right for every query, but begins with
//! the split traces of the view.

use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;

use vivace_engine::{AnswerOptions, Order};
use vivace_protocol::internal::{Cost, JobOutput, Question};
use vivace_querier::{Overlap, TenantView};
use vivace_query_frontend::{QueryStats, TraceSourceError};
use vivace_shards::metrics::counter_vec;

use super::jobs::{BlockPart, DeferringJob, Place, Planner, Unit, taken};
use super::search::traces;
use super::stages::{ANY_TIME, Job, job};
use crate::live::LivePart;

/// A search tries this share of its units first, and the others if these have found that share of its limit.
const FIRST_UNITS_SHARE: usize = 4;
const PROMISING_SHARE: usize = 8;

/// A search for the newest traces looks at so many times more traces in each step. Its steps together repeat a seventh of the last.
const NEWEST_GROWTH: u64 = 8;

/// Parts of blocks that a search has evaluated to their end, as if none of their traces were split.
pub(super) type Finished = HashSet<BlockPart>;

pub(super) fn count(strategy: &'static str) {
    QueryStats::current().add_strategy(strategy);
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

impl Planner {
    pub async fn by_traces(self: Rc<Self>) -> Result<(), TraceSourceError> {
        let view = &self.view.stored;
        let options = match &self.job.question {
            Question::Search(search) => search.options,
            _ => AnswerOptions::default(),
        };
        // The size of a view counts hidden spans, so it must not choose which traces a restricted reader's limit lets through.
        let is_restricted = self.job.caller.policy.is_restricted();
        let is_large = view.block_traces() > self.limits.small_view;
        let mut finished = Finished::new();
        if self.view.has_several_places(view) {
            if let Some(limit) = options.enough() {
                finished = self.speculate(limit, is_large, is_restricted).await?;
            }
            let live_records: u64 = self
                .view
                .live
                .iter()
                .map(LivePart::records)
                .fold(0, u64::saturating_add);
            if !is_restricted && (is_large || live_records > self.limits.small_live) {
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
        self.exact(view, &finished, None).await
    }

    /// Evaluates units as if no trace were split. The search completes their hits, and ends the query if enough of them still match.
    /// The blocks of a small view are left out: their split traces are cheap to find.
    async fn speculate(
        self: &Rc<Self>,
        limit: usize,
        is_large: bool,
        tries_all: bool,
    ) -> Result<Finished, TraceSourceError> {
        let mut view = self.view.stored.clone();
        if is_large || tries_all {
            count("speculative");
        } else if self.view.live.is_empty() {
            return Ok(Finished::new());
        } else {
            count("candidates");
            view.blocks = Arc::default();
        }
        let asked = self.leaving(Overlap::default());
        let state = Rc::new(Speculation::default());
        let units = self.units(&asked.job, &view).await?.into_iter();
        let jobs = units.map(|unit| self.speculative_job(&asked, unit, limit, &state));
        let mut jobs: Vec<Job> = jobs.collect();
        let first = match tries_all {
            true => jobs.len(),
            false => (jobs.len() / FIRST_UNITS_SHARE)
                .max(self.limits.first_units)
                .max(self.view.live.len()),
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
        asked: &Rc<DeferringJob>,
        unit: Unit,
        limit: usize,
        state: &Rc<Speculation>,
    ) -> Job {
        let (planner, asked, state) = (Rc::clone(self), Rc::clone(asked), Rc::clone(state));
        job(unit.bytes, unit.newest, async move || {
            let partial = match planner.run(&asked.job, &unit).await {
                // A part may fail where the whole does not. If the failure is real, the exact job meets it again.
                Err(TraceSourceError::Failed(_)) => return Ok((None, Cost::default())),
                partial => partial?,
            };
            let hits = taken(partial.found, traces)?;
            state.hits.update(|count| count + hits.len());
            planner
                .view
                .has_parts
                .update(|has_parts| has_parts || !hits.is_empty());
            if let Place::Live(part, _) = unit.place {
                planner
                    .view
                    .live_hits
                    .borrow_mut()
                    .extend(hits.iter().map(|hit| (hit.trace_id, part)));
            }
            if hits.len() < limit {
                state.finished.borrow_mut().extend(unit.block_part());
            }
            Ok((Some(JobOutput::Traces(hits)), partial.cost))
        })
    }

    /// Evaluates the newest blocks as if there were no others, then more of them. A trace that starts after all other blocks have ended
    /// has no span in them, so none of those is missed. The search completes what is found, and ends the query when its page is settled.
    async fn newest_first(self: &Rc<Self>, options: AnswerOptions) -> Result<(), TraceSourceError> {
        let view = &self.view.stored;
        let until = options.from.map_or(u64::MAX, |from| from.nanos);
        let mut least = self.limits.newest_traces;
        while let Some((newest, later)) = newest_blocks(view, least, until) {
            if !self.view.has_parts.replace(true) {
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
    pub fn empty_job(self: &Rc<Self>) -> Job {
        let planner = Rc::clone(self);
        job(0, u64::MAX, async move || {
            let partial = planner.nothing(&planner.job).await?;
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
