//! Runs each kind of evaluation: first what spares it a scan, then its visitor over the job's spans.

use vivace_engine::{MatchedFilters, Part};

use super::causes::{CausesPlan, Summarizing};
use super::metrics::{CountPlan, Counting};
use super::plan::Evaluation;
use super::search::visible_sort_keys::VisibleSortKeys;
use super::search::{Search, SearchPlan};
use super::span_source::{RunningJob, SpanSource};
use super::tags::{Tags, TagsPlan};
use crate::{Error, JobAnswer};

impl RunningJob<'_> {
    pub async fn evaluate(mut self) -> Result<JobAnswer, Error> {
        let mut answer = match &self.plan.evaluation {
            Evaluation::Search(plan) => self.search(plan).await?,
            Evaluation::Metrics(plan) => self.metrics(plan).await?,
            Evaluation::Tags(plan) => self.tags(plan).await?,
            Evaluation::Causes(plan) => Box::pin(self.causes(plan)).await?,
        };
        answer.partial.cost = self.cost;
        let parts = self.present_traces.iter().map(|&trace| Part {
            trace,
            met: MatchedFilters::ANY,
        });
        answer.partial.split_parts.extend(parts);
        Ok(answer)
    }

    /// Returns the answer of a block's rollup or projection, or notes in the cost why the job has to scan.
    async fn answer_from_sidecar(&mut self) -> Result<Option<JobAnswer>, Error> {
        match self.block() {
            Some(block) => Box::pin(self.querier.run_without_scan(block, &mut self.cost)).await,
            None => Ok(None),
        }
    }

    async fn search(&mut self, plan: &SearchPlan) -> Result<JobAnswer, Error> {
        // Every shortcut reads stored values of whole rows, which include hidden spans.
        if self.plan.mask.is_none() {
            if let Some(answer) = self.search_in_one_block(plan).await? {
                return Ok(answer);
            }
        } else if let (Some(_), Err(reason)) = (self.block(), &self.plan.projection) {
            self.querier.count_scan(*reason, &mut self.cost);
        }
        if let Some(mask) = &self.plan.mask
            && self.accepts_sort_keys
            && self.has_masked_shortcut()
            && let Some(mut keys) = VisibleSortKeys::new(plan, mask)
            && let SpanSource::Chunks(chunks) = self.source
        {
            Box::pin(self.scan_unmasked(chunks, &mut keys)).await?;
            return keys.answer();
        }
        let mut search = Search::new(plan, self.excluded());
        self.scan(&mut search).await?;
        Ok(search.answer())
    }

    /// None: the job's spans are not those of a single block.
    async fn search_in_one_block(&mut self, plan: &SearchPlan) -> Result<Option<JobAnswer>, Error> {
        let querier = self.querier;
        if let SpanSource::JoinedTraces { view, ids } = self.source
            && let ([], [meta]) = (&view.live[..], &view.blocks[..])
        {
            return Box::pin(querier.search_rows(
                &view.tenant,
                meta,
                ids.to_vec(),
                plan,
                &mut self.cost,
            ))
            .await
            .map(Some);
        }
        let Some(block) = self.block() else {
            return Ok(None);
        };
        if self.accepts_sort_keys && plan.options.limit > 0 {
            return Box::pin(querier.sort_keys(block, plan, &mut self.cost))
                .await
                .map(Some);
        }
        let mut search = Search::new(plan, self.excluded());
        Box::pin(querier.search_block(block, &mut search, &mut self.cost)).await?;
        Ok(Some(search.answer()))
    }

    async fn metrics(&mut self, plan: &CountPlan) -> Result<JobAnswer, Error> {
        if let Some(answer) = self.answer_from_sidecar().await? {
            return Ok(answer);
        }
        let may_sample = matches!(self.source, SpanSource::Chunks(_));
        let mut counting = Counting::new(plan, self.excluded(), may_sample);
        if self.reads_live_runs() {
            counting.set_live();
        }
        self.scan(&mut counting).await?;
        Ok(counting.answer())
    }

    async fn tags(&mut self, plan: &TagsPlan) -> Result<JobAnswer, Error> {
        if (plan.is_filtered() || self.plan.mask.is_some())
            && let Some(answer) = self.answer_from_sidecar().await?
        {
            return Ok(answer);
        }
        let mut tags = Tags::new(plan, self.excluded());
        if let Some(block) = self.block()
            && Box::pin(tags.consult(self.querier, block, &mut self.cost)).await?
        {
            return Ok(tags.answer());
        }
        self.scan(&mut tags).await?;
        Ok(tags.answer())
    }

    async fn causes(&mut self, plan: &CausesPlan) -> Result<JobAnswer, Error> {
        if let Some(answer) = self.answer_from_sidecar().await? {
            return Ok(answer);
        }
        let mut summarizing = Box::new(Summarizing::new(plan, self.excluded()));
        self.scan(&mut *summarizing).await?;
        Ok(summarizing.answer())
    }
}
