//! Jobs on the runs of a live store. They read one run after the other, and skip what its summary rules out.

use std::ops::{ControlFlow, RangeInclusive};
use std::pin::pin;
use std::sync::Arc;

use async_trait::async_trait;
use vivace_admission::DataSource;
use vivace_boxed::boxed;
use vivace_columns::Chunk;
use vivace_messages::LiveRun;
use vivace_protocol::internal::{Cost, JobOutput, LiveTraces, QueryJob};
use vivace_shards::mailbox::Reply;
use vivace_shards::{Class, breathe, spawn};

use super::plan::{Evaluation, QueryPlan};
use super::source::prune::Lookups;
use super::span_source::{RunningJob, SpanSource};
use super::walk::{VisitError, Visitor};
use crate::Querier;
use crate::runs::RunReader;
use crate::{Error, JobAnswer};

/// [`run_job`](super::run_job) for runs.
pub fn run_live_job(
    querier: Querier,
    job: Arc<QueryJob>,
    (runs, traces): (Arc<[LiveRun]>, Option<LiveTraces>),
    mut reply: Reply<Result<JobAnswer, Error>>,
) {
    spawn(Class::Query, async move {
        if let Some(answer) = reply
            .work(querier.run_live(&job, &runs, traces.as_ref()))
            .await
        {
            // Whoever waited may have gone this very moment.
            let _ = reply.send(answer);
        }
    })
    .detach();
}

impl Querier {
    /// [`Querier::run`] for runs. Without `traces`, each batch is evaluated on its own.
    #[boxed]
    pub async fn run_live(
        &self,
        job: &Arc<QueryJob>,
        runs: &[LiveRun],
        traces: Option<&LiveTraces>,
    ) -> Result<JobAnswer, Error> {
        let work = async {
            // A sweep counts as an open chunk, so that sweeps which do not fit together run one after the other.
            let _room = match traces {
                Some(LiveTraces::EndingIn(_)) => {
                    Some(self.gate().enter(DataSource::LiveData, 0).await)
                }
                _ => None,
            };
            let plan = self.plan(job)?;
            let by_windows = match traces {
                Some(LiveTraces::EndingIn(offsets)) if *offsets == (0..u64::MAX) => {
                    Box::pin(self.count_by_windows(job, &plan, runs)).await?
                }
                _ => None,
            };
            let mut answer = match (by_windows, traces) {
                (Some(answer), _) => answer,
                (None, Some(traces)) => {
                    let source = SpanSource::LiveTraces { runs, traces };
                    RunningJob::new(self, job, &plan, source).evaluate().await?
                }
                (None, None) => self.evaluate_runs(job, &plan, runs).await?,
            };
            if let (JobOutput::Metrics(found), Some(metrics)) =
                (&mut answer.partial.found, plan.metrics())
            {
                found.has_run &= !runs.is_empty();
                // The records that were skipped may have spans in the range.
                let may_skip = traces.is_some() || can_skip_records(plan.pruning.of(job));
                if !found.has_run && may_skip && plan.mask.is_none() {
                    let request = metrics.request();
                    found.has_run = has_span_within(runs, request.start..=request.end).await?;
                }
            }
            Ok(answer)
        };
        self.measured(job, DataSource::LiveData, pin!(work)).await
    }

    /// Shows a visitor the batches of runs, until it has enough. A search begins with the newest, which are in memory.
    pub(super) async fn walk_runs(
        &self,
        (job, plan): (&QueryJob, &QueryPlan),
        runs: &[LiveRun],
        visitor: &mut dyn Visitor,
        cost: &mut Cost,
    ) -> Result<(), Error> {
        let (is_search, window) = match &plan.evaluation {
            // A part of a split trace is reported wherever it lies. A restricted reader skips nothing: times include hidden spans.
            Evaluation::Search(search) if plan.mask.is_none() && job.excluded.is_empty() => {
                (true, Some(&search.window))
            }
            kind => (matches!(kind, Evaluation::Search(_)), None),
        };
        let mut watched = Watched {
            visitor,
            has_enough: false,
        };
        for number in 0..runs.len() {
            let live = match is_search {
                true => &runs[runs.len() - 1 - number],
                false => &runs[number],
            };
            let earliest = watched.visitor.earliest_start();
            let times = window.map(|window| [window.clone(), earliest..=u64::MAX]);
            let mut reader = RunReader::new(live);
            let records = candidates(live, &mut reader, plan.pruning.of(job), times).await?;
            if !records.is_empty() {
                let batches = reader.batches(&records).await?.into_iter();
                let mut batches: Vec<_> = batches.map(|(_, batch)| batch).collect();
                if is_search {
                    batches.reverse();
                }
                self.walk_live(&batches, &mut watched, cost).await?;
            }
            if watched.has_enough {
                break;
            }
            breathe().await;
        }
        Ok(())
    }
}

fn can_skip_records(lookups: &Lookups) -> bool {
    lookups.summary.is_some() || lookups.trace_ids.is_some()
}

/// Whether any span starts in this range of Unix nanoseconds.
async fn has_span_within(runs: &[LiveRun], range: RangeInclusive<u64>) -> Result<bool, Error> {
    for live in runs.iter().rev() {
        let (mut reader, times) = (RunReader::new(live), [range.clone(), range.clone()]);
        let records = candidates(live, &mut reader, &Lookups::default(), Some(times)).await?;
        for (_, batch) in reader.batches(&records).await? {
            let view = batch.view();
            if (0..view.span_count()).any(|row| range.contains(&view.span(row).start_unix_nano())) {
                return Ok(true);
            }
        }
        breathe().await;
    }
    Ok(false)
}

/// The positions of the records that may match, ascending. `times`: they must overlap both.
pub(super) async fn candidates(
    live: &LiveRun,
    reader: &mut RunReader<'_>,
    lookups: &Lookups,
    times: Option<[RangeInclusive<u64>; 2]>,
) -> Result<Vec<usize>, Error> {
    let can_skip = times.is_some() || can_skip_records(lookups);
    if !(can_skip && (live.run.may_keep_summary() || reader.known_summary().is_some())) {
        return Ok(live.records.clone().collect());
    }
    let summary = reader.summary().await?;
    let granules = summary.granules.iter().filter(|(_, values)| {
        times.iter().flatten().all(|time| values.may_overlap(time))
            && (lookups.summary.as_ref()).is_none_or(|lookup| values.may_have(lookup))
    });
    let records = granules.flat_map(|(records, _)| records.clone());
    let mut records = Vec::from_iter(records.filter(|at| live.records.contains(at)));
    if let Some(ids) = &lookups.trace_ids {
        let named = reader.records_with(&summary, ids);
        records.retain(|at| named.binary_search(at).is_ok());
    }
    Ok(records)
}

/// Remembers that a visitor has ended its walk.
struct Watched<'v> {
    visitor: &'v mut dyn Visitor,
    has_enough: bool,
}

#[async_trait(?Send)]
impl Visitor for Watched<'_> {
    async fn visit(&mut self, chunk: &mut dyn Chunk) -> Result<ControlFlow<()>, VisitError> {
        let flow = self.visitor.visit(chunk).await?;
        self.has_enough = flow.is_break();
        Ok(flow)
    }
}
