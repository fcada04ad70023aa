//! Skips blocks and row groups that lack a value which the query requires, using the sidecar's value index and the Bloom filters
//! of trace IDs. Whatever cannot be read rules nothing out.

use std::ops::Range;
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use vivace_block::BlockMeta;
use vivace_block_reader::{OpenBlock, RowGroup};
use vivace_columns::plan_rows;
use vivace_engine::{Required, SummaryLookup};
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, QueryJob};
use vivace_query_metrics::Sampling;
use vivace_sidecar::values::{INDEX, Lookup, ValueIndex};

use crate::Querier;
use crate::limits::{
    FIRST_PRUNED_BLOCKS, INDEX_PAGES_AT_ONCE, PRUNED_REQUEST_BYTES, PRUNED_TRACE_IDS,
    SIDECARS_AT_ONCE, UNSPLIT_GRANULES,
};
use crate::query::plan::{Evaluation, QueryPlan};
use crate::query::room::chunk_spans;
use crate::query::split::ids::Rows;
use crate::query::view::TenantView;
use crate::query::walk::PARTIAL_GAP_BYTES;
use crate::sidecar::Sidecar;
use crate::trace_index::filter_parts;

/// What the jobs of a query look up before they read anything else.
#[derive(Default)]
pub(in crate::query) struct Pruning {
    /// For jobs without traces apart, and with them.
    lookups: [Lookups; 2],
}

#[derive(Default)]
pub(in crate::query) struct Lookups {
    values: Option<Lookup>,
    /// For live data.
    pub summary: Option<SummaryLookup>,
    /// Ascending; only these traces can match.
    pub trace_ids: Option<Vec<TraceId>>,
}

impl Lookups {
    pub fn new(required: &Required) -> Self {
        let mut trace_ids = required.trace_ids();
        trace_ids.iter_mut().for_each(|ids| ids.sort_unstable());
        Self {
            values: Lookup::new(required),
            summary: SummaryLookup::new(required),
            trace_ids,
        }
    }
}

impl Pruning {
    /// Nothing is pruned for a restricted reader: what a query reads would show which values hidden spans have.
    pub fn new(evaluation: &Evaluation, is_masked: bool) -> Self {
        if is_masked {
            return Self::default();
        }
        let lookups = [false, true].map(|has_parts| Lookups::new(&required(evaluation, has_parts)));
        Self { lookups }
    }

    pub fn of(&self, job: &QueryJob) -> &Lookups {
        &self.lookups[usize::from(!job.excluded.is_empty())]
    }
}

fn required(evaluation: &Evaluation, has_parts: bool) -> Required {
    match evaluation {
        Evaluation::Search(search) => search.plan.required(has_parts),
        // A sample is drawn by position, which skipped spans would shift.
        Evaluation::Metrics(count) if count.metrics.sampling() != Sampling::None => {
            Required::NOTHING
        }
        Evaluation::Metrics(count) => {
            Required::any(count.plans.iter().map(|plan| plan.required(has_parts)))
        }
        Evaluation::Causes(causes) => causes.plan.required(has_parts),
        Evaluation::Tags(tags) => match &tags.filters {
            Some(filters) => Required::any(filters.iter().map(|filter| filter.required())),
            None => Required::NOTHING,
        },
    }
}

/// The rows of a job's row groups that may match. The default is all of them.
#[derive(Default)]
pub(crate) struct Candidates<'p> {
    /// Row groups and rows, ascending.
    rows: Option<Vec<(u32, Range<u32>)>>,
    trace_ids: Option<&'p [TraceId]>,
    /// Some granule has no match, so the first rows of another will hardly have enough of them.
    pub are_rare: bool,
    /// So few granules are left that a scan of them costs less than the projection of all.
    pub are_needles: bool,
    /// Of a `Source::Slice`: the only rows that belong to the job, ascending.
    pub slice: Option<Vec<Rows>>,
}

impl Candidates<'_> {
    pub fn of_slice(rows: Vec<Rows>) -> Self {
        Self {
            slice: Some(rows),
            ..Self::default()
        }
    }

    /// The widest gap that a read should bridge, given the store's. A job that reads very little can afford more concurrent requests.
    pub fn request_bytes(&self, of_store: u64) -> u64 {
        let is_few = |rows: &Vec<_>| rows.len() <= UNSPLIT_GRANULES;
        match self.are_rare && self.rows.as_ref().is_none_or(is_few) {
            true => of_store.min(PRUNED_REQUEST_BYTES),
            false if self.slice.is_some() => of_store.min(PARTIAL_GAP_BYTES),
            false => of_store,
        }
    }

    /// Whether some rows, counted from the start of the block, may match. `group_starts` has the first row of each row group.
    pub fn overlap_in_block(&self, group_starts: &[u32], rows: &Range<u32>) -> bool {
        let overlaps = |(group, own): &(u32, Range<u32>)| {
            group_starts.get(*group as usize).is_none_or(|first| {
                first.saturating_add(own.start) < rows.end
                    && rows.start < first.saturating_add(own.end)
            })
        };
        self.rows
            .as_ref()
            .is_none_or(|granules| granules.iter().any(overlaps))
    }

    /// Whether some rows of row group number `number` may match.
    fn overlap(&self, number: usize, group: &RowGroup, rows: &Range<u32>) -> bool {
        let overlaps = |candidates: &Vec<(u32, Range<u32>)>| {
            let first = candidates
                .partition_point(|(of, own)| (*of as usize, own.end) <= (number, rows.start));
            (candidates.get(first))
                .is_some_and(|(of, own)| *of as usize == number && own.start < rows.end)
        };
        self.rows.as_ref().is_none_or(overlaps)
            && self.trace_ids.is_none_or(|ids| group.may_have_any(ids))
    }
}

/// The row groups of part number `part` of `parts`, in a block that has `count`.
pub(in crate::query) fn row_groups_of((part, parts): (u32, u32), count: usize) -> Range<usize> {
    let border = |part: u64| (count as u64 * part / u64::from(parts.max(1))) as usize;
    border(part.into())..border(u64::from(part) + 1)
}

/// What the value index says of a part of a block.
struct Indexed {
    /// The granules that may match.
    rows: Vec<(u32, Range<u32>)>,
    /// Of the part.
    row_groups: usize,
    granules: usize,
    /// Of the pages that were looked at, cached or not.
    bytes: u64,
}

impl Querier {
    /// What a job has to read of its part of a block. None: nothing, not even the footer.
    pub(in crate::query) async fn candidates<'p>(
        &self,
        job: &QueryJob,
        plan: &'p QueryPlan,
        meta: &Arc<BlockMeta>,
        part: (u32, u32),
        cost: &mut Cost,
    ) -> Option<Candidates<'p>> {
        let (tenant, lookups) = (&job.caller.tenant, plan.pruning.of(job));
        let trace_ids = lookups.trace_ids.as_deref();
        if let Some(ids) = trace_ids
            && self.lacks_traces(tenant, meta, ids).await
        {
            self.count_pruned(1, row_groups_of(part, meta.total_records as usize).len());
            return None;
        }
        let indexed = match &lookups.values {
            Some(lookup) => {
                let ask = async |sidecar: &Sidecar<'_>| look_up(sidecar, lookup, part).await;
                // Boxed, so that other jobs stay small.
                Box::pin(self.with_sidecar(tenant, meta, cost, ask)).await
            }
            None => None,
        };
        cost.inspected_bytes += indexed.as_ref().map_or(0, |indexed| indexed.bytes);
        if let Some(indexed) = indexed.as_ref().filter(|indexed| indexed.rows.is_empty()) {
            self.count_pruned(1, indexed.row_groups);
            return None;
        }
        let is_sparse = |indexed: &Indexed| indexed.rows.len() < indexed.granules;
        Some(Candidates {
            are_rare: trace_ids.is_some() || indexed.as_ref().is_some_and(is_sparse),
            are_needles: indexed.as_ref().is_some_and(|indexed| {
                indexed.rows.len() <= UNSPLIT_GRANULES.min(indexed.granules / 4)
            }),
            rows: indexed.map(|indexed| indexed.rows),
            trace_ids,
            slice: None,
        })
    }

    /// The rows of the chunks of a row group that may match.
    pub(in crate::query) fn candidate_chunks(
        &self,
        open: &OpenBlock,
        number: usize,
        candidates: &Candidates<'_>,
    ) -> Vec<Range<u32>> {
        let group = &open.row_groups()[number];
        let mut chunks = plan_rows(open, number, chunk_spans());
        if let Some(slice) = &candidates.slice {
            let whole = std::mem::take(&mut chunks);
            for (_, rows) in slice.iter().filter(|(of, _)| *of == number) {
                let clip =
                    |chunk: &Range<u32>| chunk.start.max(rows.start)..chunk.end.min(rows.end);
                chunks.extend(whole.iter().map(clip).filter(|rows| !rows.is_empty()));
            }
        }
        let count = chunks.len();
        chunks.retain(|rows| candidates.overlap(number, group, rows));
        if chunks.is_empty() && count > 0 {
            self.count_pruned(0, 1);
        }
        chunks
    }

    async fn lacks_traces(
        &self,
        tenant: &Arc<str>,
        meta: &Arc<BlockMeta>,
        ids: &[TraceId],
    ) -> bool {
        if ids.len() > PRUNED_TRACE_IDS {
            return false;
        }
        for &id in ids {
            if !matches!(
                Box::pin(self.may_have(tenant, meta, id)).await,
                Ok(Some(false))
            ) {
                return false;
            }
        }
        true
    }

    /// A view without the blocks that, by a trace index, lack all traces that a query names. Their jobs would read the index on every
    /// querier. One block stays: a metrics query that has had no job has no series.
    pub(in crate::query) async fn with_named_traces(
        &self,
        job: &QueryJob,
        plan: &QueryPlan,
        view: &TenantView,
    ) -> Option<TenantView> {
        let ids = plan.pruning.of(job).trace_ids.as_ref();
        let mut ids = ids.filter(|ids| ids.len() <= PRUNED_TRACE_IDS)?.clone();
        ids.dedup();
        let mut cost = Cost::default();
        let indexed = self.indexed(&view.tenant, &view.blocks, &ids, filter_parts, &mut cost);
        let blocks = view.blocks.iter().zip(indexed.await).enumerate();
        let kept = blocks
            .filter(|(at, (_, own))| *at == 0 || own.as_ref().is_none_or(|own| !own.is_empty()));
        Some(view.with_blocks(kept.map(|(_, (meta, _))| Arc::clone(meta)).collect()))
    }

    /// For each of some blocks, whether so little of it can match that one job should take all of it. Missing entries are false.
    ///
    /// This reads the indexes of many more blocks at a time than their jobs would. It stops when the query turns out not to be selective:
    /// a search then ends after a few jobs.
    pub(in crate::query) async fn mostly_pruned(
        &self,
        job: &QueryJob,
        plan: &QueryPlan,
        mut blocks: &[Arc<BlockMeta>],
    ) -> Vec<bool> {
        let Lookups {
            values, trace_ids, ..
        } = plan.pruning.of(job);
        if (trace_ids.as_ref()).is_some_and(|ids| ids.len() <= UNSPLIT_GRANULES) {
            return vec![true; blocks.len()];
        }
        let Some(lookup) = values else {
            return Vec::new();
        };
        let ask = async |sidecar: &Sidecar<'_>| {
            let Indexed {
                rows, row_groups, ..
            } = look_up(sidecar, lookup, (0, 1)).await?;
            Some(rows.len() <= UNSPLIT_GRANULES.min(row_groups / 4))
        };
        let (mut pruned, mut count) = (Vec::new(), FIRST_PRUNED_BLOCKS);
        while !blocks.is_empty() {
            let some = blocks.split_off(..count.min(blocks.len()));
            let (tenant, mut cost) = (&job.caller.tenant, Cost::default());
            let answers = self.with_sidecars(tenant, some.unwrap_or_default(), &mut cost, &ask);
            let answers = answers.await;
            pruned.extend(answers.iter().map(|answer| *answer == Some(true)));
            if !answers.contains(&Some(true)) {
                break;
            }
            count = SIDECARS_AT_ONCE;
        }
        pruned
    }
}

/// Reads one page for each term and segment.
async fn look_up(sidecar: &Sidecar<'_>, lookup: &Lookup, part: (u32, u32)) -> Option<Indexed> {
    let index = sidecar.decoded::<ValueIndex>(INDEX).await?;
    let groups = row_groups_of(part, sidecar.directory().row_groups() as usize);
    let groups = groups.start as u32..groups.end as u32;
    let segments = index.segments().iter();
    let segments = segments.map(|segment| (segment, segment.within(&groups)));
    let segments: Vec<_> = segments.filter(|(_, within)| *within != 0).collect();
    let terms = lookup.terms();
    let mut bytes = 0;
    let answers = stream::iter(0..segments.len() * terms.len()).map(|number| {
        let (segment, within) = segments[number / terms.len()];
        let term = terms[number % terms.len()];
        let (section, range) = segment.page(term);
        bytes += range.end - range.start;
        async move {
            let page = sidecar.range(section, range).await;
            vivace_shards::breathe().await;
            let matching = page.and_then(|page| segment.matching(term, &page, within).ok());
            matching.unwrap_or(within)
        }
    });
    let answers: Vec<_> = answers.buffered(INDEX_PAGES_AT_ONCE).collect().await;
    let mut rows = Vec::new();
    for (number, (segment, within)) in segments.iter().enumerate() {
        let by_term = &answers[number * terms.len()..][..terms.len()];
        let granules = segment.granules(lookup.evaluate(by_term) & within);
        rows.extend(granules.map(|granule| (granule.row_group, granule.rows.clone())));
    }
    Some(Indexed {
        rows,
        row_groups: groups.len(),
        granules: segments
            .iter()
            .map(|(_, within)| within.count_ones() as usize)
            .sum(),
        bytes,
    })
}
