//! Executes the strategies of a query in turn. `exact.rs` and `needle.rs` have the longer ones.

use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;

use vivace_engine::TraceExtent;
use vivace_protocol::internal::{Cost, JobOutput};
use vivace_querier::{Overlap, TenantView};
use vivace_query_frontend::LatestStart;
use vivace_query_frontend::{QueryStats, TraceSourceError};
use vivace_shards::metrics::counter_vec;

use super::jobs::{BlockPart, ExcludingJob, Place, Planner, Unit, taken, with_extent};
use super::search::traces;
use super::stages::{Job, LaterStages, job};
use super::strategy::{SplitSearch, Strategy};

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
    pub async fn execute(self: Rc<Self>, steps: Vec<Strategy>) -> Result<(), TraceSourceError> {
        let (view, mut finished) = (&self.view.stored, Finished::new());
        let whole = Rc::new(Self {
            extent: TraceExtent::Whole,
            ..Self::clone(&self)
        });
        for step in steps {
            match step {
                Strategy::Spans => self.by_spans().await?,
                Strategy::Speculative { limit, tries_all } => {
                    count("speculative");
                    finished = self.speculate(view, limit, tries_all).await?;
                }
                Strategy::Candidates { limit } => {
                    count("candidates");
                    self.speculate(&view.with_blocks(Arc::default()), limit, false)
                        .await?;
                }
                Strategy::Needle => {
                    for needle in self.plan.needles(&self.job.question) {
                        if whole.by_needle(&needle).await? {
                            return Ok(());
                        }
                    }
                }
                Strategy::NewestFirst { until } => self.newest_first(until).await?,
                Strategy::Exact(search) => {
                    whole
                        .exact(search, view, &finished, LaterStages::None)
                        .await?
                }
            }
        }
        Ok(())
    }

    /// Evaluates units as if no trace were split. The search completes their hits, and ends the query if enough of them still match.
    async fn speculate(
        self: &Rc<Self>,
        view: &TenantView,
        limit: usize,
        tries_all: bool,
    ) -> Result<Finished, TraceSourceError> {
        let asked = self.leaving(Overlap::default());
        let state = Rc::new(Speculation::default());
        let units = self.units(&asked.job, view).await?.into_iter();
        let jobs = units.map(|unit| self.speculative_job(&asked, unit, limit, &state));
        let mut jobs: Vec<Job> = jobs.collect();
        let first = match tries_all {
            true => jobs.len(),
            false => (jobs.len() / FIRST_UNITS_SHARE)
                .max(self.limits.first_units)
                .max(self.view.live.len()),
        };
        let rest = jobs.split_off(first.min(jobs.len()));
        self.stages.run(jobs, LaterStages::AnyTime).await;
        // Otherwise it will have to see every trace, and units with split traces would run twice.
        if state.hits.get() * PROMISING_SHARE >= limit {
            self.stages.run(rest, LaterStages::AnyTime).await;
        }
        Ok(state.finished.take())
    }

    fn speculative_job(
        self: &Rc<Self>,
        asked: &Rc<ExcludingJob>,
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
            let extent = match unit.place {
                Place::Live(part, _) => TraceExtent::LivePart(part as u32),
                Place::Stored(_) => TraceExtent::Part,
            };
            if hits.len() < limit {
                state.finished.borrow_mut().extend(unit.block_part());
            }
            Ok((
                Some(with_extent(JobOutput::Traces(hits), extent)),
                partial.cost,
            ))
        })
    }

    /// Evaluates the newest blocks as if there were no others, then more of them. A trace that starts after all other blocks have ended
    /// has no span in them, so none of those is missed. The search completes what is found, and ends the query when its page is settled.
    async fn newest_first(self: &Rc<Self>, until: u64) -> Result<(), TraceSourceError> {
        let view = &self.view.stored;
        let mut is_first = true;
        let mut least = self.limits.newest_traces;
        while let Some((newest, later)) = newest_blocks(view, least, until) {
            if std::mem::take(&mut is_first) {
                count("newest_first");
            }
            let search = SplitSearch::choose(self.view.size(&newest), &self.limits);
            self.exact(
                search,
                &newest,
                &Finished::new(),
                LaterStages::StartingBy(later),
            )
            .await?;
            // Its result lets the search see that nothing newer is left.
            self.stages
                .run(vec![self.empty_job()], LaterStages::StartingBy(later))
                .await;
            least = newest.block_traces().max(1).saturating_mul(NEWEST_GROWTH);
        }
        Ok(())
    }

    /// A job that finds nothing.
    pub fn empty_job(self: &Rc<Self>) -> Job {
        let planner = Rc::clone(self);
        job(0, LatestStart::Unbounded, async move || {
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
