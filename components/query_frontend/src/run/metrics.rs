//! A metrics query: all jobs, added up.

use std::sync::Arc;

use vivace_messages::offload_if_large;
use vivace_query_metrics::{MetricsPlan, Outcome, Partials};
use vivace_shards::breathe;
use vivace_shards::memory::{Charge, Kind, OverBudget, charge};
use vivace_shards::time::{Instant, timeout};

use super::runner::{Progress, Runner};
use crate::error::QueryError;
use crate::limits::{ANSWER_BYTES_PER_SAMPLE, RANKED_BYTES_PER_SAMPLE};
use crate::source::TraceSourceError;

/// A metrics query under way.
pub struct MetricsRun {
    plan: Arc<MetricsPlan>,
    runner: Runner<Partials>,
    merged: Partials,
    /// Of `merged`.
    charge: Charge,
}

impl MetricsRun {
    pub fn new(plan: MetricsPlan, runner: Runner<Partials>) -> Self {
        Self {
            merged: plan.no_partials(),
            plan: Arc::new(plan),
            runner,
            charge: charge(0, Kind::Query),
        }
    }

    pub fn progress(&self) -> Progress {
        self.runner.progress()
    }

    /// Runs until the answer is there (true) or the time has come.
    pub async fn advance(&mut self, until: Option<Instant>) -> Result<bool, QueryError> {
        loop {
            let next = match until {
                None => self.runner.next().await,
                Some(until) if until <= Instant::now() => return Ok(false),
                Some(until) => match timeout(until - Instant::now(), self.runner.next()).await {
                    Ok(next) => next,
                    Err(_) => return Ok(false),
                },
            };
            let Some(found) = next else {
                return Ok(true);
            };
            let found = found?.1;
            // It stays in memory while other tasks run.
            let merging = charge(found.memory_bytes() as u64, Kind::Query);
            self.merged.merge_pausing(found, breathe).await;
            drop(merging);
            let bytes = self.merged.memory_bytes() as u64;
            self.runner
                .resize(&mut self.charge, bytes, 0)
                .await
                .map_err(no_memory)?;
            breathe().await;
        }
    }

    /// Waits for something else while jobs go on.
    pub async fn during<F: Future>(&mut self, other: F) -> F::Output {
        self.runner.during(other).await
    }

    /// Runs to the end, and returns the series with the memory of their response.
    pub async fn finish(mut self) -> Result<(Outcome, Charge, Progress), QueryError> {
        self.advance(None).await?;
        let ((outcome, charge), progress) = (self.outcome().await?, self.progress());
        self.merged.discard(breathe).await;
        Ok((outcome, charge, progress))
    }

    /// The series as they stand, and the memory that the answer may take until it is sent. Long ones are made beside the shard.
    pub async fn outcome(&mut self) -> Result<(Outcome, Charge), QueryError> {
        let samples = self.plan.answer_samples(&self.merged);
        let kept = self
            .plan
            .max_ranked_samples()
            .map_or(samples, |kept| kept.min(samples));
        let bytes = kept * ANSWER_BYTES_PER_SAMPLE + (samples - kept) * RANKED_BYTES_PER_SAMPLE;
        let (mut charge, held) = (charge(0, Kind::Query), self.charge.bytes());
        let resized = self.runner.resize(&mut charge, bytes, held).await;
        resized.map_err(|over| {
            let text = format!(
                "not enough memory for a response of about {samples} samples: {over}; request fewer series, a longer step or a shorter range"
            );
            match over.is_permanent {
                true => TraceSourceError::TooLarge(text),
                false => TraceSourceError::Busy(text),
            }
        })?;
        let plan = Arc::clone(&self.plan);
        let merged = std::mem::replace(&mut self.merged, plan.no_partials());
        // The work goes on if the query is dropped, so it takes the charges along.
        let charges = (charge, self.charge.split(held));
        let finish = move || (plan.finish(&merged), merged, charges);
        let finished = offload_if_large(bytes.max(held) as usize, finish);
        let (outcome, merged, (charge, held)) = self.runner.during(finished).await?;
        (self.merged, self.charge) = (merged, held);
        Ok((outcome, charge))
    }
}

/// What a query finds does not fit into the memory budget.
pub fn no_memory(over: OverBudget) -> QueryError {
    vivace_messages::no_memory("the query results", over).into()
}
