//! Caches what metrics queries of single spans count in live data, for each group of runs. A live store of a cluster has 5 to 10
//! minutes, of which a refresh then evaluates only the ends.

use std::sync::Arc;

use vivace_engine::Part;
use vivace_messages::LiveRun;
use vivace_protocol::internal::{Cost, JobOutput, Partial, QueryJob, Source};
use vivace_query_metrics::{MetricsPlan, Partials, Sampling};
use vivace_shards::breathe;

use super::plan::QueryPlan;
use super::span_source::{RunningJob, SpanSource, StoredChunks};
use crate::runs::span_starts;
use crate::{CachedResult, Error, FoundMemory, JobAnswer, Querier, ResultKey};

/// The results of several groups or windows together.
pub(super) struct Total {
    partials: Partials,
    split_parts: Vec<Part>,
    cost: Cost,
    memory: FoundMemory,
}

impl Total {
    pub fn new(metrics: &MetricsPlan) -> Self {
        Self {
            partials: metrics.no_partials(),
            split_parts: Vec::new(),
            cost: Cost::default(),
            memory: FoundMemory::default(),
        }
    }

    pub async fn add(&mut self, answer: JobAnswer) -> Result<(), Error> {
        if let JobOutput::Metrics(found) = answer.partial.found {
            self.partials.merge_pausing(found, breathe).await;
        }
        self.split_parts.extend(answer.partial.split_parts);
        self.cost.add(answer.partial.cost);
        (self.memory).is_now(self.partials.memory_bytes() + size_of_val(&self.split_parts[..]))
    }

    pub fn answer(self) -> JobAnswer {
        let partial = Partial {
            found: JobOutput::Metrics(self.partials),
            split_parts: self.split_parts,
            cost: self.cost,
        };
        JobAnswer {
            partial,
            memory: self.memory,
        }
    }
}

impl Querier {
    /// Evaluates each batch of some runs on its own.
    pub(super) async fn evaluate_runs(
        &self,
        job: &Arc<QueryJob>,
        plan: &QueryPlan,
        runs: &[LiveRun],
    ) -> Result<JobAnswer, Error> {
        let has_cache = self.caches().results.max_result_bytes() > 0;
        let has_groups = runs.windows(2).any(|pair| !are_grouped(&pair[0], &pair[1]));
        match plan.metrics() {
            // A sample is drawn by position in the job.
            Some(metrics) if has_cache && has_groups && metrics.sampling() == Sampling::None => {
                Box::pin(self.count_by_groups(job, plan, metrics, runs)).await
            }
            _ => self.scan_runs(job, plan, runs).await,
        }
    }

    async fn scan_runs(
        &self,
        job: &QueryJob,
        plan: &QueryPlan,
        runs: &[LiveRun],
    ) -> Result<JobAnswer, Error> {
        let source = SpanSource::Chunks(StoredChunks::LiveRuns(runs));
        Box::pin(RunningJob::new(self, job, plan, source).evaluate()).await
    }

    async fn count_by_groups(
        &self,
        job: &Arc<QueryJob>,
        plan: &QueryPlan,
        metrics: &MetricsPlan,
        runs: &[LiveRun],
    ) -> Result<JobAnswer, Error> {
        let mut total = Total::new(metrics);
        let mut groups = runs.chunk_by(are_grouped).peekable();
        while let Some(group) = groups.next() {
            // The last group of a partition is still growing.
            let is_complete =
                (groups.peek()).is_some_and(|next| next[0].run.partition == group[0].run.partition);
            let key = match is_complete {
                true => self.runs_key(job, group, &[]).await?,
                false => None,
            };
            let own = match key.and_then(|key| self.cached_result(&key)) {
                Some(cached) => copy_of(&cached, metrics).await?,
                None => {
                    let own = self.scan_runs(job, plan, group).await?;
                    if let Some(key) = key {
                        self.keep_copy(key, &own.partial, metrics).await;
                    }
                    own
                }
            };
            total.add(own).await?;
        }
        Ok(total.answer())
    }

    /// The key of a result of some runs that also depends on `rest`. ONCE: a commit can fall inside a run, so the key has the positions
    /// of the query's records too.
    pub(super) async fn runs_key(
        &self,
        job: &Arc<QueryJob>,
        runs: &[LiveRun],
        rest: &[u8],
    ) -> Result<Option<ResultKey>, Error> {
        let (mut first, mut last, mut records) = (u64::MAX, 0, rest.to_vec());
        for live in runs {
            let starts = span_starts(live).await?;
            (first, last) = (first.min(*starts.start()), last.max(*starts.end()));
            let own = [
                live.run.id,
                live.records.start as u64,
                live.records.end as u64,
            ];
            records.extend(own.map(u64::to_le_bytes).as_flattened());
        }
        Ok(self.result_key(job, &Source::Live(Vec::new()), first..=last, &records))
    }

    /// A result that a limit has cut is not kept.
    pub(super) async fn keep_copy(&self, key: ResultKey, partial: &Partial, metrics: &MetricsPlan) {
        let bytes = partial.memory_bytes() as u64;
        if let JobOutput::Metrics(found) = &partial.found
            && !found.series().1
            && bytes <= self.caches().results.max_result_bytes()
        {
            let partial = Partial {
                found: JobOutput::Metrics(metrics.reuse(found, breathe).await),
                split_parts: partial.split_parts.clone(),
                cost: partial.cost,
            };
            self.keep_result(key, Arc::new(CachedResult { partial, bytes }));
        }
    }
}

pub(super) fn are_grouped(one: &LiveRun, next: &LiveRun) -> bool {
    (one.run.partition, one.run.group) == (next.run.partition, next.run.group)
}

/// Returns a cached result with the intervals of a plan whose range may have moved.
pub(super) async fn copy_of(
    cached: &CachedResult,
    metrics: &MetricsPlan,
) -> Result<JobAnswer, Error> {
    let JobOutput::Metrics(found) = &cached.partial.found else {
        let why = "the cached result of a metrics query has another type".into();
        return Err(Error::Internal { why });
    };
    let mut memory = FoundMemory::default();
    memory.grows(cached.bytes as usize)?;
    let partial = Partial {
        found: JobOutput::Metrics(metrics.reuse(found, breathe).await),
        split_parts: cached.partial.split_parts.clone(),
        cost: cached.cost_of_reuse(),
    };
    Ok(JobAnswer { partial, memory })
}
