//! Caches what metrics queries over whole traces count in the live data of a live store, so that a refresh joins few traces.
//!
//! A *window* is one group of runs, or a few. A trace belongs to the window that has its last record, so a late span moves its trace to
//! a later window. A window's key has its traces, whether the job excludes each, and the records that have their spans. So a late span,
//! a commit or a redaction makes a new key for just the windows that it affects (SAME, ONCE, GONE).

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use vivace_messages::LiveRun;
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, ExcludedTraces, LiveTraces, QueryJob, trace_digest};
use vivace_query_metrics::Sampling;
use vivace_shards::breathe;

use super::live_results::{Total, are_grouped, copy_of};
use super::metrics::{CountPlan, CountingByWindow, WindowOfTrace};
use super::plan::{Evaluation, QueryPlan};
use super::room::lacks_room;
use super::split::live_traces::LiveJoin;
use crate::runs::RunReader;
use crate::{Error, FoundMemory, JobAnswer, Querier};

/// Each window that is not cached has series of its own during a job. With fewer than the minimum, a refresh would reuse little.
const MIN_WINDOWS: usize = 3;
const MAX_WINDOWS: usize = 96;

/// The memory of an entry of [`WindowOfTrace`], also while the map grows.
const TRACE_BYTES: usize = 64;

/// By the position of a run: the range of its records that have spans of some traces.
type Records = BTreeMap<usize, Range<usize>>;

#[derive(Default)]
struct Window {
    /// Of the traces that the job evaluates, and of those that it excludes.
    digests: [u128; 2],
    records: Records,
}

fn add_records(records: &mut Records, run: usize, more: &Range<usize>) {
    let known = records.entry(run).or_insert_with(|| more.clone());
    *known = known.start.min(more.start)..known.end.max(more.end);
}

fn narrowed(runs: &[LiveRun], records: &Records) -> Vec<LiveRun> {
    let narrow = |(run, records): (&usize, &Range<usize>)| LiveRun {
        records: records.clone(),
        ..runs[*run].clone()
    };
    records.iter().map(narrow).collect()
}

/// Returns the number of each run's window. Windows begin at fixed groups, so they stay the same while runs come and go.
fn window_numbers(runs: &[LiveRun]) -> Vec<u16> {
    let groups = runs.chunk_by(are_grouped).count();
    let groups_per_window = groups.div_ceil(MAX_WINDOWS).next_power_of_two() as u64;
    let place = |live: &LiveRun| (live.run.partition, live.run.group / groups_per_window);
    let windows = (0..).zip(runs.chunk_by(|one, next| place(one) == place(next)));
    (windows.flat_map(|(number, own)| std::iter::repeat_n(number, own.len()))).collect()
}

/// Assigns each trace to its window, by the summaries of the runs.
async fn divide(
    runs: &[LiveRun],
    numbers: &[u16],
    excluded: &ExcludedTraces,
    memory: &mut FoundMemory,
) -> Result<(Vec<Window>, WindowOfTrace), Error> {
    let count = numbers.last().map_or(0, |last| usize::from(*last) + 1);
    let mut windows = Vec::from_iter((0..count).map(|_| Window::default()));
    let mut window_of_trace = WindowOfTrace::default();
    let mut records_of_window: Vec<Option<Range<usize>>> = vec![None; count];
    for (run, (live, &number)) in runs.iter().zip(numbers).enumerate().rev() {
        let summary = RunReader::new(live).summary_of_traces().await?;
        for (id, &record) in summary.traces.iter().zip(&summary.records) {
            let record = usize::from(record);
            if !live.records.contains(&record) {
                continue;
            }
            let window = *window_of_trace.entry(*id).or_insert_with(|| {
                let digests = &mut windows[usize::from(number)].digests;
                let digest = &mut digests[usize::from(excluded.contains(id))];
                *digest = digest.wrapping_add(trace_digest(id));
                number
            });
            let own = records_of_window[usize::from(window)].get_or_insert(record..record + 1);
            *own = own.start.min(record)..own.end.max(record + 1);
        }
        for (window, records) in windows.iter_mut().zip(&mut records_of_window) {
            window
                .records
                .extend(records.take().map(|records| (run, records)));
        }
        memory.is_now(window_of_trace.len() * TRACE_BYTES)?;
        breathe().await;
    }
    Ok((windows, window_of_trace))
}

impl Querier {
    /// Evaluates all traces of some runs whole. None: the job has to do that without the cache.
    pub(super) async fn count_by_windows(
        &self,
        job: &Arc<QueryJob>,
        plan: &QueryPlan,
        runs: &[LiveRun],
    ) -> Result<Option<JobAnswer>, Error> {
        let Evaluation::Metrics(count) = &plan.evaluation else {
            return Ok(None);
        };
        let numbers = window_numbers(runs);
        // A summary that cannot be kept costs a read of its run each time.
        let has_summary =
            |live: &LiveRun| live.run.may_keep_summary() || live.run.summary().is_some();
        if self.caches().results.max_result_bytes() == 0
            || count.metrics.sampling() != Sampling::None
            || count.has_comparison()
            || numbers
                .last()
                .is_none_or(|last| usize::from(*last) + 1 < MIN_WINDOWS)
            || 2 * runs.iter().filter(|live| has_summary(live)).count() < runs.len()
        {
            return Ok(None);
        }
        match self.count_windows((job, plan, count), runs, &numbers).await {
            Err(error) if lacks_room(&error) => Ok(None),
            answer => answer.map(Some),
        }
    }

    async fn count_windows(
        &self,
        (job, plan, count): (&Arc<QueryJob>, &QueryPlan, &CountPlan),
        runs: &[LiveRun],
        numbers: &[u16],
    ) -> Result<JobAnswer, Error> {
        let (metrics, mut memory) = (&count.metrics, FoundMemory::default());
        let (windows, window_of_trace) = divide(runs, numbers, &job.excluded, &mut memory).await?;
        let without_excluded = Arc::new(QueryJob {
            caller: job.caller.clone(),
            question: job.question.clone(),
            dedicated: Arc::clone(&job.dedicated),
            excluded: ExcludedTraces::default(),
        });
        let (mut total, mut missing, mut records) =
            (Total::new(metrics), BTreeMap::new(), Records::new());
        for (number, window) in (0_u16..).zip(&windows) {
            // The last window is still growing.
            let key = match usize::from(number) + 1 < windows.len() {
                true => {
                    let (own, digests) = (
                        narrowed(runs, &window.records),
                        window.digests.map(u128::to_le_bytes),
                    );
                    self.runs_key(&without_excluded, &own, digests.as_flattened())
                        .await?
                }
                false => None,
            };
            if let Some(cached) = key.and_then(|key| self.cached_result(&key)) {
                total.add(copy_of(&cached, metrics).await?).await?;
                continue;
            }
            missing.insert(number, key);
            (window.records.iter()).for_each(|(run, own)| add_records(&mut records, *run, own));
        }
        let excluded = (!job.excluded.is_empty()).then_some(&job.excluded);
        let (mut counting, mut cost) = (
            CountingByWindow::new(count, excluded, &window_of_trace),
            Cost::default(),
        );
        let (runs, all) = (narrowed(runs, &records), LiveTraces::EndingIn(0..u64::MAX));
        let is_missing = |id: &TraceId| {
            window_of_trace
                .get(id)
                .is_some_and(|own| missing.contains_key(own))
        };
        let join = LiveJoin::new((job, plan), &runs, &mut counting, &mut cost).only(&is_missing);
        Box::pin(join.walk(&all)).await?;
        for (done, (number, key)) in missing.iter().enumerate() {
            // Each window reports its share as inspected, also when it is reused.
            let (mut own, left) = (counting.take_answer(*number), (missing.len() - done) as u64);
            own.partial.cost.inspected_bytes = cost.inspected_bytes / left;
            own.partial.cost.inspected_spans = cost.inspected_spans / left;
            cost.inspected_bytes -= own.partial.cost.inspected_bytes;
            cost.inspected_spans -= own.partial.cost.inspected_spans;
            if let Some(key) = key {
                self.keep_copy(*key, &own.partial, metrics).await;
            }
            total.add(own).await?;
        }
        let mut answer = total.answer();
        answer.partial.cost.add(cost);
        Ok(answer)
    }
}
