//! Divides a `compare()` into two queries on one view.
//!
//! Only three of the fields that it counts follow from a span's trace. For their sake, every attribute of each split trace would be
//! joined. So one query counts all other fields span by span, and a second one counts the three over whole traces. Each field has its
//! own totals, so their results merge like those of any jobs.
//!
//! A span by itself can count where its whole trace says that it does not: two blocks hold it, or it looks like a root and shares
//! its ID with a client span in another block. The two queries then count different numbers of spans. Their results are discarded,
//! and the `compare()` runs undivided (SAME).

use std::cell::Cell;
use std::sync::Arc;

use vivace_boxed::boxed;
use vivace_protocol::internal::{Cost, JobOutput, MetricsQuestion, QueryJob, Question};
use vivace_query_frontend::{LatestStart, TraceSourceError};
use vivace_query_metrics::{Sampling, is_comparison};
use vivace_shards::breathe;
use vivace_traceql::{ComparedFields, parse};

use super::jobs::Planner;
use super::source::Inner;
use super::stages::{LaterStages, job};
use super::subqueries::Subqueries;
use super::whole::count;

impl Planner {
    /// Runs the two queries of [`Inner::divide_comparison`]. Returns false, and hands on no result, if they disagree.
    #[boxed]
    pub async fn compare_in_parts(
        &self,
        [of_spans, of_traces]: [Arc<QueryJob>; 2],
    ) -> Result<bool, TraceSourceError> {
        let subqueries = Subqueries {
            inner: &self.inner,
            stages: &self.stages,
            view: &self.view,
            target: self.target,
        };
        let (mut both, spans_memory) = subqueries.metrics(of_spans).await?;
        let (of_traces, traces_memory) = subqueries.metrics(of_traces).await?;
        both.merge_pausing(of_traces, breathe).await;
        // With a sampling hint, the two queries take different samples.
        let is_sampled =
            (self.plan.metrics()).is_some_and(|plan| plan.sampling() != Sampling::None);
        if !is_sampled && !both.compared_parts_agree() {
            count("undivided_compare");
            both.discard(breathe).await;
            return Ok(false);
        }
        // The runner charges the result from here on.
        drop((spans_memory, traces_memory));
        let result = Cell::new(Some(JobOutput::Metrics(both)));
        let hand_on = job(0, LatestStart::Unbounded, async move || {
            Ok((result.take(), Cost::default()))
        });
        self.stages.run(vec![hand_on], LaterStages::None).await;
        Ok(true)
    }
}

impl Inner {
    /// Returns the query for the fields of spans, and that for the fields of traces. None: it is no `compare()`, or one whose
    /// conditions need whole traces anyway.
    pub(super) fn divide_comparison(&self, job: &QueryJob) -> Option<[Arc<QueryJob>; 2]> {
        let Question::Metrics(question) = &job.question else {
            return None;
        };
        let query = parse(&question.query).ok().filter(is_comparison)?;
        if query.typed_hints(false).compared().is_some() {
            return None;
        }
        let [of_spans, of_traces] = ComparedFields::BOTH.map(|fields| {
            let hint = format_args!("compared={:?}", fields.name());
            let question = MetricsQuestion {
                query: query.text_with_hint(&question.query, hint).into(),
                ..question.clone()
            };
            self.job(&job.caller, Question::Metrics(question))
        });
        // With the hint, the text may be longer than a query may be.
        self.plan(&of_traces).ok()?;
        let needs_whole_traces = self.plan(&of_spans).ok()?.needs_whole_traces();
        (!needs_whole_traces).then_some([of_spans, of_traces])
    }
}
