//! Cuts a view into the units of a query's jobs.

use std::sync::Arc;

use vivace_block::BlockMeta;
use vivace_boxed::boxed;
use vivace_protocol::internal::QueryJob;

use super::view::{ScanUnit, TenantView};
use crate::Error;
use crate::limits::{SPLIT_BLOCK_BYTES, UNITS_PER_WORKER};
use crate::lookup::Querier;

impl Querier {
    /// Units of about `target_bytes`, newest first. If these are too few to keep `workers` busy until the end, large blocks are split
    /// further. A block whose sidecar answers the query, or rules out nearly all of it, is one unit.
    #[boxed]
    pub async fn units(
        &self,
        job: &Arc<QueryJob>,
        view: &TenantView,
        target_bytes: u64,
        workers: usize,
    ) -> Result<Vec<ScanUnit>, Error> {
        let plan = self.plan(job)?;
        let named = self.with_named_traces(job, &plan, view).await;
        let view = named.as_ref().unwrap_or(view);
        let by_size = |meta: &BlockMeta| meta.size.div_ceil(target_bytes.max(1));
        // A power of two, so that the jobs of similar views are equal and the result cache finds them.
        let share = view.block_bytes() / (workers.max(1) as u64 * UNITS_PER_WORKER);
        let share = 1_u64 << share.max(SPLIT_BLOCK_BYTES).ilog2();
        // Parts are ranges of row groups: more parts than row groups would be empty. Not every meta has their number.
        let parts = |meta: &BlockMeta| match workers {
            2.. => by_size(meta).max(u64::from(meta.total_records).min(meta.size / share)),
            _ => by_size(meta),
        };
        let split = view.blocks.iter().filter(|meta| parts(meta) > 1);
        let split: Vec<_> = split.cloned().collect();
        let answered = self.answered_by_sidecar(job, &split).await?;
        let pruned = self.mostly_pruned(job, &plan, &split).await;
        let is_set = |flags: &[bool], at: usize| flags.get(at) == Some(&true);
        let mut answered = (0..).map(|at| is_set(&answered, at) || is_set(&pruned, at));
        Ok(view.units_of(|meta| match parts(meta) {
            2.. if answered.next() == Some(true) => 1,
            parts => parts,
        }))
    }

    /// For each of some blocks, whether its sidecar answers a query for the whole block. Missing entries are false.
    async fn answered_by_sidecar(
        &self,
        job: &Arc<QueryJob>,
        blocks: &[Arc<BlockMeta>],
    ) -> Result<Vec<bool>, Error> {
        let plan = self.plan(job)?;
        Ok(match &plan.kind {
            super::plan::Kind::Metrics(metrics) => {
                match super::rollup::RollupQuery::new(job, metrics, plan.mask.as_ref()) {
                    Some(query) => self.have_rollups(&query, blocks).await,
                    None => Vec::new(),
                }
            }
            super::plan::Kind::Tags(tags) => self.answered_by_tag_sections(job, tags, blocks).await,
            super::plan::Kind::Search(_) | super::plan::Kind::Causes(_) => Vec::new(),
        })
    }
}
