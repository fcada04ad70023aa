//! Where the spans of a job are, and how they reach its visitor.

use std::sync::Arc;

use vivace_block::BlockMeta;
use vivace_messages::LiveRun;
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{Cost, ExcludedTraces, IdRange, LiveTraces, QueryJob};

use super::masked::{Masked, MaskedVisitor, Shortcut, reads_own_values};
use super::plan::QueryPlan;
use super::source::choice::BlockJob;
use super::split::live_traces::LiveJoin;
use super::view::TenantView;
use super::walk::Visitor;
use crate::{Error, Querier};

#[derive(Clone, Copy)]
pub(super) enum SpanSource<'s> {
    /// Chunks as they are stored. A trace may have further spans in other chunks.
    Chunks(StoredChunks<'s>),
    /// Traces that are joined from the runs of one live store.
    LiveTraces {
        runs: &'s [LiveRun],
        traces: &'s LiveTraces,
    },
    /// Traces that are joined from all places that have their spans.
    JoinedTraces {
        view: &'s TenantView,
        ids: &'s [TraceId],
    },
}

#[derive(Clone, Copy)]
pub(super) enum StoredChunks<'s> {
    LiveBatches(&'s [SpanBatch]),
    LiveRuns(&'s [LiveRun]),
    Block {
        meta: &'s Arc<BlockMeta>,
        /// The number of the part, and of all parts.
        part: (u32, u32),
        /// None: all traces of the part.
        id_ranges: Option<&'s [IdRange]>,
    },
}

/// A job while it runs.
pub(super) struct RunningJob<'j> {
    pub querier: &'j Querier,
    pub job: &'j QueryJob,
    pub plan: &'j QueryPlan,
    pub source: SpanSource<'j>,
    /// A search may return sort keys in place of results.
    pub accepts_sort_keys: bool,
    pub cost: Cost,
    /// Those of [`LiveTraces::Named`] that the runs have.
    pub present_traces: Vec<TraceId>,
}

impl<'j> RunningJob<'j> {
    pub fn new(
        querier: &'j Querier,
        job: &'j QueryJob,
        plan: &'j QueryPlan,
        source: SpanSource<'j>,
    ) -> Self {
        Self {
            querier,
            job,
            plan,
            source,
            accepts_sort_keys: false,
            cost: Cost::default(),
            present_traces: Vec::new(),
        }
    }

    /// Returns the traces that it reports instead of evaluating them. Joined traces are whole, so it evaluates all of those.
    pub fn excluded(&self) -> Option<&'j ExcludedTraces> {
        let is_joined = matches!(self.source, SpanSource::JoinedTraces { .. });
        (!is_joined && !self.job.excluded.is_empty()).then_some(&self.job.excluded)
    }

    /// Returns its part of a block, if it reads all traces of one. Only then can a sidecar answer.
    pub fn block(&self) -> Option<BlockJob<'j>> {
        let SpanSource::Chunks(StoredChunks::Block {
            meta,
            part,
            id_ranges: None,
        }) = self.source
        else {
            return None;
        };
        Some(BlockJob {
            job: self.job,
            plan: self.plan,
            meta,
            part,
        })
    }

    pub fn reads_live_runs(&self) -> bool {
        matches!(
            self.source,
            SpanSource::Chunks(StoredChunks::LiveRuns([_, ..]))
                | SpanSource::LiveTraces { runs: [_, ..], .. }
        )
    }

    /// Whether a restricted reader's query can run on stored chunks, without a join of their visible spans.
    pub fn has_masked_shortcut(&self) -> bool {
        self.job.excluded.is_empty()
            && !self.plan.needs_whole_traces()
            && reads_own_values(&self.plan.looked())
    }

    /// Shows a visitor the spans that the reader may see, until it has enough.
    pub async fn scan(&mut self, visitor: &mut dyn Shortcut) -> Result<(), Error> {
        let Self {
            querier, job, plan, ..
        } = *self;
        match (self.source, &plan.mask) {
            // Both joins leave out hidden spans as they gather.
            (SpanSource::LiveTraces { runs, traces }, _) => {
                let join = LiveJoin::new((job, plan), runs, visitor, &mut self.cost);
                self.present_traces = Box::pin(join.walk(traces)).await?;
                Ok(())
            }
            (SpanSource::JoinedTraces { view, ids }, _) => {
                Box::pin(querier.walk_traces(view, ids.to_vec(), plan, visitor, &mut self.cost))
                    .await
            }
            (SpanSource::Chunks(chunks), None) => self.scan_unmasked(chunks, visitor).await,
            (SpanSource::Chunks(chunks), Some(mask)) => {
                let looked = &plan.looked();
                let mut masked = Masked {
                    mask,
                    plan,
                    looked,
                    visitor: match self.has_masked_shortcut() {
                        true => MaskedVisitor::InPlace(visitor),
                        false => MaskedVisitor::Joined(visitor),
                    },
                };
                // Boxed, so that the jobs of other readers stay as small as they are.
                Box::pin(self.scan_unmasked(chunks, &mut masked)).await
            }
        }
    }

    /// Shows a visitor the stored chunks, with their hidden spans.
    pub async fn scan_unmasked(
        &mut self,
        chunks: StoredChunks<'_>,
        visitor: &mut dyn Visitor,
    ) -> Result<(), Error> {
        let Self {
            querier,
            job,
            plan,
            ref mut cost,
            ..
        } = *self;
        match chunks {
            StoredChunks::LiveBatches(batches) => querier.walk_live(batches, visitor, cost).await,
            StoredChunks::LiveRuns(runs) => {
                Box::pin(querier.walk_runs((job, plan), runs, visitor, cost)).await
            }
            StoredChunks::Block {
                meta,
                part,
                id_ranges,
            } => {
                let tenant = &job.caller.tenant;
                let Some(mut candidates) = querier.candidates(job, plan, meta, part, cost).await
                else {
                    return Ok(());
                };
                if let Some(ranges) = plan.sampled_ranges(id_ranges) {
                    let rows = querier.rows_within(tenant, meta, part, &ranges, cost);
                    candidates.slice = Some(Box::pin(rows).await?);
                }
                querier
                    .walk_candidates(tenant, meta, (part, &candidates), visitor, cost)
                    .await
            }
        }
    }
}
