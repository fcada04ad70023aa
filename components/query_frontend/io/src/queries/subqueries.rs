//! Runs further queries within the plan of a query, and gives their results to the plan instead of the caller.
//!
//! Their jobs are stages of the outer query, so they wait for their turn and are retried like its own.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::lock::Mutex;
use vivace_boxed::boxed;
use vivace_protocol::internal::{JobOutput, QueryJob};
use vivace_querier::FoundMemory;
use vivace_query_frontend::{FrontendJob, LatestStart, TraceSourceError};
use vivace_query_metrics::Partials;
use vivace_shards::breathe;

use super::jobs::failed;
use super::source::Inner;
use super::stages::{LaterStages, Stages, job};
use super::view::QueryView;

/// Where subqueries run: on a view, in the stages of the outer query.
pub(super) struct Subqueries<'a> {
    pub inner: &'a Rc<Inner>,
    pub stages: &'a Stages,
    pub view: &'a Rc<QueryView>,
    /// Bytes of a job.
    pub target: u64,
}

impl Subqueries<'_> {
    /// Gives `keep` the output of each job. If `keep` fails, the job may be retried, so `keep` must then have changed nothing.
    pub async fn run(
        &self,
        query: Arc<QueryJob>,
        keep: impl AsyncFn(JobOutput) -> Result<(), TraceSourceError> + 'static,
    ) -> Result<(), TraceSourceError> {
        let (view, keep) = (Rc::clone(self.view), Rc::new(keep));
        let jobs = self.inner.jobs(query, view, self.target, Some);
        let keeping = |FrontendJob { bytes, run, .. }: FrontendJob<Option<JobOutput>>| {
            let keep = Rc::clone(&keep);
            job(bytes, LatestStart::Unbounded, async move || {
                let (output, cost) = run().await?;
                if let Some(output) = output {
                    keep(output).await?;
                }
                Ok((None, cost))
            })
        };
        let mut stage = jobs.await?.stage;
        loop {
            let jobs = stage.jobs.into_iter().map(keeping).collect();
            self.stages.run(jobs, LaterStages::AnyTime).await;
            let Some(next) = stage.next else {
                return Ok(());
            };
            stage = next.stage.await?;
        }
    }

    /// Returns the merged results of a metrics query.
    #[boxed]
    pub async fn metrics(
        &self,
        query: Arc<QueryJob>,
    ) -> Result<(Partials, FoundMemory), TraceSourceError> {
        let plan = self.inner.plan(&query)?;
        let metrics = plan.metrics().expect("the question is a metrics query");
        let nothing = || (metrics.no_partials(), FoundMemory::default());
        let result = Rc::new(Mutex::new(nothing()));
        let kept = Rc::clone(&result);
        let keep = async move |output| {
            if let JobOutput::Metrics(partials) = output {
                let (merged, memory) = &mut *kept.lock().await;
                let bytes = merged.memory_bytes() + partials.memory_bytes();
                memory.is_now(bytes).map_err(failed)?;
                merged.merge_pausing(partials, breathe).await;
            }
            Ok(())
        };
        self.run(query, keep).await?;
        let merged = std::mem::replace(&mut *result.lock().await, nothing());
        Ok(merged)
    }
}
