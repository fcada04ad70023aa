//! Runs the jobs of a summary, merges their results, and chooses samples.

use std::ops::RangeInclusive;

use vivace_boxed::boxed;
use vivace_causes::{Summary, SummaryDialect, TraceSample};
use vivace_protocol::internal::{CausesQuestion, TraceSelection};
use vivace_shards::memory::{Charge, Kind, charge};
use vivace_shards::{breathe, side};

use super::SECOND;
use crate::api::Api;
use crate::error::QueryError;
use crate::jobs::{FrontendJobs, TraceOrigin};
use crate::metrics::Op;
use crate::run::{Progress, no_memory};
use crate::schedule::Scheduled;
use crate::source::TraceSourceError;

/// The share of the traces that is counted to estimate their number.
pub(super) const PILOT_RATE: f64 = 1.0 / 64.0;
/// Larger summaries are merged and ranked beside the shard.
const ROWS_ON_THE_SHARD: usize = 1024;

/// One attempt to answer a request.
pub(super) struct Analysis<'a> {
    pub api: &'a Api,
    pub query: &'a Scheduled<'a>,
    /// See [`CausesQuestion`] for these two.
    pub settled: u64,
    pub dialect: SummaryDialect,
    pub progress: Progress,
}

/// A summary, and its memory.
pub(super) struct Summarized {
    pub summary: Summary,
    pub charge: Charge,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sources {
    Stored,
    /// The samplers' recent traces take the place of the stored ones.
    WithRecent,
}

/// An estimate of the selected traces. It does not depend on where they are stored.
pub(super) struct Pilot {
    pub traces: f64,
    counted: Summary,
    seconds: RangeInclusive<u64>,
}

impl Pilot {
    pub fn sample(&self, rate: f64) -> TraceSample {
        TraceSample::new(rate, &self.counted, self.seconds.clone())
    }

    /// Returns a sample of about so many traces, or of all.
    pub fn sample_of(&self, traces: f64) -> TraceSample {
        self.sample(traces / self.traces.max(traces))
    }
}

/// Does work that takes time in proportion to the rows of summaries.
pub(super) async fn by_size<T: Send + 'static>(
    rows: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, QueryError> {
    if rows <= ROWS_ON_THE_SHARD {
        return Ok(work());
    }
    beside_the_shard(work).await
}

pub(super) async fn beside_the_shard<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, QueryError> {
    side::blocking(work).await.map_err(|error| {
        TraceSourceError::Unavailable(format!("failed to compare the traces: {error}")).into()
    })
}

impl Analysis<'_> {
    /// Returns the question for a side with all of these traces.
    pub fn question(&self, traces: &TraceSelection) -> CausesQuestion {
        CausesQuestion {
            traces: traces.clone(),
            dialect: self.dialect,
            ..CausesQuestion::all(0..=0, self.settled)
        }
    }

    /// Counts the share `rate` of a side's traces.
    pub async fn pilot(
        &mut self,
        side: &CausesQuestion,
        rate: f64,
        sources: Sources,
    ) -> Result<Pilot, QueryError> {
        let question = CausesQuestion {
            settled: 0,
            sample: TraceSample::by_hash(rate),
            ..side.clone()
        };
        let counted = self.summarize(&question, sources).await?.summary;
        let window = &side.traces.window;
        Ok(Pilot {
            traces: counted.traces() as f64 / rate,
            counted,
            seconds: window.start() / SECOND..=window.end() / SECOND,
        })
    }

    /// Takes each trace from one source: from the samplers if it starts with the earliest that they have, or later.
    #[boxed]
    pub async fn summarize(
        &mut self,
        question: &CausesQuestion,
        sources: Sources,
    ) -> Result<Summarized, QueryError> {
        let source = &self.api.queries()?.source;
        let mut all = Summarized {
            summary: Summary::default(),
            charge: charge(0, Kind::Query),
        };
        for caller in self.query.callers {
            let mut question = question.clone();
            if sources == Sources::WithRecent {
                let recent = source.summaries(caller, question.clone(), TraceOrigin::Recent);
                if let Some(earliest) = self.add_summaries(recent.await?, &mut all).await? {
                    let window = &mut question.traces.window;
                    *window = *window.start()..=earliest.saturating_sub(1);
                }
            }
            let stored = source.summaries(caller, question, TraceOrigin::Stored);
            self.add_summaries(stored.await?, &mut all).await?;
        }
        Ok(all)
    }

    /// Runs the jobs. Returns the earliest start of their traces.
    async fn add_summaries(
        &mut self,
        jobs: FrontendJobs<Box<Summary>>,
        all: &mut Summarized,
    ) -> Result<Option<u64>, QueryError> {
        if jobs.stage.jobs.is_empty() && jobs.stage.next.is_none() {
            self.progress.gaps.merge(&jobs.gaps.get());
            return Ok(None);
        }
        let concurrent = self.api.queries()?.config.metrics.concurrent_jobs;
        let mut runner =
            self.api
                .runner(self.query, Op::Metrics, vec![jobs], (concurrent, false))?;
        let mut earliest = None;
        while let Some(found) = runner.next().await {
            let part = found?.1;
            earliest = earliest.into_iter().chain(part.earliest_start()).min();
            let mut sum = std::mem::take(&mut all.summary);
            let merged = by_size(part.rows(), move || {
                sum.merge(&part);
                sum
            });
            all.summary = runner.during(merged).await?;
            let bytes = all.summary.memory_bytes() as u64;
            runner
                .resize(&mut all.charge, bytes, 0)
                .await
                .map_err(no_memory)?;
            breathe().await;
        }
        self.progress = std::mem::take(&mut self.progress).and(runner.progress());
        Ok(earliest)
    }
}
