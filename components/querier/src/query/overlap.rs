//! Traces that have spans in more than one place.

use std::collections::HashMap;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use uuid::Uuid;
use vivace_block::schema::Column;
use vivace_block::{BlockMeta, Format};
use vivace_block_reader::{Budget, Fetched, OpenBlock, Part, ReadError, Values, Wanted};
use vivace_boxed::boxed;
use vivace_columns::{Chunk as _, ChunkMemory, GroupChunk, NoParts, in_both, plan_rows, spans_in};
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, Gaps, TraceSet};

use super::derived::Derived;
use super::room::chunk_spans;
use super::view::TenantView;
use super::walk::DataRanges;
use crate::Error;
use crate::FoundMemory;
use crate::limits::{
    BLOCKS_AT_ONCE, CHUNK_BYTES, IDS_PER_PLACE, IDS_PER_RANGE, OVERLAP_NEW_BLOCKS,
};
use crate::lookup::Querier;

/// Traces with spans in several batches or blocks of a view.
#[derive(Debug, Default)]
pub struct Overlap {
    pub traces: TraceSet,
    /// Of the traces.
    pub memory: FoundMemory,
}

/// What a trace takes in the set.
const SEEN_TRACE_BYTES: usize = 32;

impl Querier {
    /// Finds the traces of a view that lie in several places. `elsewhere` are those that other processes have, each list ascending, with a trace
    /// as often as it has places there. The ids of blocks are cached, and so is the overlap among them.
    #[boxed]
    pub async fn overlap(
        &self,
        view: &TenantView,
        elsewhere: &[Vec<TraceId>],
        cost: &mut Cost,
    ) -> Result<Overlap, Error> {
        self.overlap_with(view, elsewhere, cost, Err).await
    }

    /// The same for a query whose answer may be partial: damaged blocks are skipped and added to `gaps`.
    #[boxed]
    pub async fn overlap_of_readable(
        &self,
        view: &TenantView,
        elsewhere: &[Vec<TraceId>],
        gaps: &mut Gaps,
    ) -> Result<Overlap, Error> {
        let skip = |error: Error| error.into_gap(gaps).map(drop);
        self.overlap_with(view, elsewhere, &mut Cost::default(), skip)
            .await
    }

    /// `skip` decides whether a block that can't be read ends the work.
    async fn overlap_with(
        &self,
        view: &TenantView,
        elsewhere: &[Vec<TraceId>],
        cost: &mut Cost,
        mut skip: impl FnMut(Error) -> Result<(), Error>,
    ) -> Result<Overlap, Error> {
        let (tenant, blocks) = (&view.tenant, &view.blocks[..]);
        let has_live = !view.live.is_empty() || !elsewhere.is_empty();
        // One block alone has each trace once.
        if blocks.len() <= 1 && !has_live {
            return Ok(Overlap::default());
        }
        let key = |blocks: &[Arc<BlockMeta>]| {
            let ids = blocks.iter().map(|meta| meta.block_id);
            Derived::Overlap(ids.collect()).of(tenant, Uuid::nil())
        };
        // New blocks come first, so an earlier view is likely to be a suffix of this one.
        let known = (0..blocks.len().min(OVERLAP_NEW_BLOCKS + 1)).find_map(|new| {
            let known = self.caches().derived::<TraceSet>(&key(&blocks[new..]))?;
            Some((new, known))
        });
        let (new, known) = known.unwrap_or((blocks.len(), Arc::default()));
        self.count_cache("trace-overlap", new == 0);
        let mut overlap = Overlap::default();
        overlap.memory.grows(known.len() * SEEN_TRACE_BYTES)?;
        overlap.traces = TraceSet::clone(&known);
        if new == 0 && !has_live {
            return Ok(overlap);
        }
        let (mut places, mut of_places) = (Vec::new(), FoundMemory::default());
        let mut is_complete = true;
        let mut lists = stream::iter(blocks)
            .map(async |meta| {
                let mut cost = Cost::default();
                (self.block_ids(tenant, meta, &mut cost).await, cost)
            })
            .buffered(BLOCKS_AT_ONCE);
        while let Some((ids, of_block)) = lists.next().await {
            cost.add(of_block);
            let ids = ids.or_else(|error| {
                is_complete = false;
                skip(error).map(|()| Arc::default())
            })?;
            of_places.grows(size_of_val(&ids[..]))?;
            places.push(ids);
        }
        let stored: Vec<&[TraceId]> = places.iter().map(|ids| &ids[..]).collect();
        if new > 0 {
            let (new, old) = stored.split_at(new);
            overlap.add_repeated(new.to_vec(), old).await?;
            if is_complete {
                let bytes =
                    (overlap.traces.len() * SEEN_TRACE_BYTES) + blocks.len() * size_of::<Uuid>();
                let traces = Arc::new(overlap.traces.clone());
                self.caches().put_derived(key(blocks), traces, bytes);
            }
        }
        let mut live: Vec<Vec<TraceId>> = Vec::new();
        for batch in view.live.iter() {
            let ids = batch.view().trace_ids();
            of_places.grows(ids.len() * size_of::<TraceId>())?;
            live.push(ids.iter().map(TraceId).collect());
            vivace_shards::breathe().await;
        }
        let live = live.iter().chain(elsewhere).map(|ids| &ids[..]);
        overlap.add_repeated(live.collect(), &stored).await?;
        Ok(overlap)
    }

    /// All trace ids of a block, ascending.
    #[boxed]
    pub async fn block_ids(
        &self,
        tenant: &Arc<str>,
        meta: &Arc<BlockMeta>,
        cost: &mut Cost,
    ) -> Result<Arc<[TraceId]>, Error> {
        let key = (Arc::clone(tenant), meta.block_id);
        let mut missed = false;
        let ids = self
            .caches()
            .ids
            .get_or_insert_async(&key, async {
                missed = true;
                self.read_ids(tenant, meta, cost).await
            })
            .await;
        self.count_cache("trace-id-index", !missed);
        self.judged(meta, ids).await
    }

    async fn read_ids(
        &self,
        tenant: &Arc<str>,
        meta: &Arc<BlockMeta>,
        cost: &mut Cost,
    ) -> Result<Arc<[TraceId]>, Error> {
        let rows = self.rows(tenant, meta);
        let open = self.open_block(tenant, meta, &rows).await?;
        let mut ids = Vec::with_capacity(usize::try_from(open.rows()).unwrap_or(0));
        for group in 0..open.row_groups().len() {
            for range in plan_rows(&open, group, chunk_spans()) {
                let plain = plain_ids(&open, group, range.clone(), &rows).await;
                rows.read_into(None);
                if let Some(plain) = plain.map_err(|error| self.block_error(meta, error.into()))? {
                    cost.inspected_bytes += size_of_val(&plain[..]) as u64;
                    ids.extend(plain);
                    vivace_shards::breathe().await;
                    continue;
                }
                let room = self.gate().enter(spans_in(&open, group, &range)).await;
                rows.read_into(Some(Rc::clone(&room)));
                let memory = ChunkMemory {
                    limit: CHUNK_BYTES,
                    room,
                    parts: Box::new(NoParts),
                };
                let (block, pause) = (Arc::clone(&open), vivace_shards::breathe);
                let chunk = GroupChunk::open(block, group, range, &rows, memory, pause).await;
                let mut chunk = chunk.map_err(|error| self.block_error(meta, error))?;
                let loaded = chunk.load_trace_ids().await;
                loaded.map_err(|error| self.block_error(meta, error))?;
                ids.extend_from_slice(chunk.trace_ids().unwrap_or_default());
                cost.inspected_bytes += chunk.bytes_read();
                drop(chunk);
                rows.read_into(None);
                vivace_shards::breathe().await;
            }
        }
        Ok(ids.into())
    }
}

/// The IDs of some rows, without decoding the layout of their spans as a chunk would. None: they are not stored as 16 plain bytes each.
async fn plain_ids(
    open: &OpenBlock,
    group: usize,
    rows: Range<u32>,
    ranges: &DataRanges<'_>,
) -> Result<Option<Vec<TraceId>>, ReadError> {
    let leaf = open.find(Part::Column(Column::TraceId));
    let leaf = leaf.filter(|_| open.format() != Format::VParquet3);
    let (Some(leaf), Some(group)) = (leaf, open.row_groups().get(group)) else {
        return Ok(None);
    };
    let (mut fetched, mut budget) = (Fetched::default(), Budget::new(CHUNK_BYTES));
    open.fetch(group, &[leaf], rows.clone(), ranges, &mut fetched)
        .await?;
    let Some(column) = open.column(group, leaf, &fetched) else {
        return Ok(None);
    };
    let count = rows.len();
    let page = column.read_wanted(rows, Wanted::VALUES, &mut budget, vivace_shards::breathe);
    Ok(match page.await.map(|page| page.values) {
        Ok(Values::Bytes(ids)) if ids.len() == count => {
            let ids = ids.iter().map(|id| id.try_into().ok().map(TraceId));
            ids.collect()
        }
        _ => None,
    })
}

impl Overlap {
    /// Adds the ids that `lists` have more than once, or that `others` have too; all ascending. The work grows with `lists`, not with
    /// `others`. Ids are counted range by range, in a table that stays in the CPU's cache.
    async fn add_repeated(
        &mut self,
        mut lists: Vec<&[TraceId]>,
        others: &[&[TraceId]],
    ) -> Result<(), Error> {
        /// Ids that are looked at for each border between two ranges.
        const SAMPLES: usize = 8;
        let step = IDS_PER_RANGE.max(lists.len() * IDS_PER_PLACE) / SAMPLES;
        let all = lists.iter().copied().flatten();
        let mut samples: Vec<TraceId> = all.step_by(step).copied().collect();
        samples.sort_unstable();
        let borders = samples.into_iter().step_by(SAMPLES).skip(1).map(Some);
        let mut counts: HashMap<TraceId, u32, foldhash::fast::RandomState> = HashMap::default();
        let (mut ids, mut single) = (Vec::new(), Vec::new());
        for border in borders.chain([None]) {
            for list in &mut lists {
                let count = list.partition_point(|id| border.is_none_or(|border| *id < border));
                for &id in list.split_off(..count).unwrap_or_default() {
                    *counts.entry(id).or_default() += 1;
                }
                vivace_shards::breathe().await;
            }
            single.clear();
            for (id, count) in counts.drain() {
                match count {
                    2.. => ids.push(id),
                    _ if others.is_empty() => {}
                    _ => single.push(id),
                }
            }
            single.sort_unstable();
            for other in others {
                ids.extend(in_both(&single, other).map(|(at, _)| single[at as usize]));
                vivace_shards::breathe().await;
            }
            let bytes = (self.traces.len() + ids.len()) * SEEN_TRACE_BYTES;
            self.memory.is_now(bytes + size_of_val(&ids[..]))?;
        }
        // Growing is one long step.
        self.traces.reserve(ids.len());
        for some in ids.chunks(IDS_PER_RANGE) {
            self.traces.extend(some);
            vivace_shards::breathe().await;
        }
        self.memory.is_now(self.traces.len() * SEEN_TRACE_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use vivace_shards::sim::Sim;

    use super::*;

    #[test]
    fn repeated_ids_are_found_in_every_range() {
        const END: u128 = 100_000;
        const STEPS: [usize; 4] = [2, 3, 7, 50_021];
        let sim = Sim::new(1);
        sim.start(Sim::MAIN, || async {
            let id = |number: u128| TraceId(number.to_be_bytes());
            let lists = STEPS.map(|step| (0..END).step_by(step).map(id).collect::<Vec<_>>());
            let twice = [id(1), id(1)];
            let (mut all, mut later) = (Overlap::default(), Overlap::default());
            let lists: Vec<_> = lists
                .iter()
                .map(|ids| &ids[..])
                .chain([&twice[..], &[]])
                .collect();
            all.add_repeated(lists.clone(), &[]).await?;
            later.add_repeated(lists[..2].to_vec(), &[]).await?;
            later.add_repeated(lists[2..].to_vec(), &lists[..2]).await?;
            assert!(all.traces == later.traces);
            let places = |number: u128| {
                STEPS
                    .iter()
                    .filter(|step| number.is_multiple_of(**step as u128))
                    .count()
            };
            let expected = (0..END).filter(|number| *number == 1 || places(*number) > 1);
            assert!(all.traces == expected.map(id).collect::<TraceSet>());
            Ok(())
        });
        sim.run_until_ended(Sim::MAIN).unwrap();
    }
}
