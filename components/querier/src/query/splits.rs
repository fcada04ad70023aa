//! Finds split traces in bounded memory: blocks are sorted by trace ID, so a cursor on each of them goes through a range of IDs.
//!
//! Each step reads the pages with the lowest IDs, whichever blocks they are of. All IDs below the first unread one can then be compared;
//! what is left over is at most a page of each block. Every page is read once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_block_reader::{OpenBlock, RowGroup};
use vivace_boxed::boxed;
use vivace_columns::in_both;
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, IdRange, JobOutput, Partial, Splits};
use vivace_shards::breathe;

use super::derived::Derived;
use super::ids::{Rows, add_page};
use super::overlap::{repeated, take_before};
use super::view::TenantView;
use crate::limits::{
    BLOCKS_AT_ONCE, ID_RUNS_AT_ONCE, SAMPLED_BLOCKS, SAMPLED_PAGES, SHARE_BYTES_PER_ID, STEP_IDS,
    STEP_IDS_PER_PART,
};
use crate::lookup::Querier;
use crate::{Error, FoundMemory, JobAnswer};

const ID_BYTES: usize = size_of::<TraceId>();

/// The unread pages of a block within a range.
struct Cursor {
    /// The block's position in the job.
    block: usize,
    /// With no other column than the IDs.
    open: OpenBlock,
    /// Each with a lower bound of its IDs.
    pages: VecDeque<(Rows, TraceId)>,
    /// The highest ID that has been read.
    last: TraceId,
}

impl Cursor {
    /// None: the block has nothing in the range.
    fn new(block: usize, open: &OpenBlock, range: &IdRange) -> Option<Self> {
        let touches = |ids: &IdRange| ids.start() <= range.end() && range.start() <= ids.end();
        let of_group = |(number, group): (usize, &RowGroup)| {
            let pages = group.id_pages();
            let pages = pages.filter(|(rows, ids)| !rows.is_empty() && touches(ids));
            Vec::from_iter(pages.map(|(rows, ids)| ((number, rows), *ids.start())))
        };
        let groups = open.row_groups().iter().enumerate();
        let pages: VecDeque<(Rows, TraceId)> = groups.flat_map(of_group).collect();
        let groups = pages.front()?.0.0..=pages.back()?.0.0;
        Some(Self {
            block,
            open: open.only_ids(&|group| groups.contains(&group)),
            pages,
            last: TraceId::default(),
        })
    }

    /// No unread ID is lower. None: all have been read.
    fn floor(&self) -> Option<TraceId> {
        self.pages.front().map(|(_, first)| self.last.max(*first))
    }

    fn memory_bytes(&self) -> usize {
        self.open.memory_bytes() + self.pages.capacity() * size_of::<(Rows, TraceId)>()
    }
}

/// Takes the pages with the lowest IDs, about `most` rows of them: for each cursor, what is to be read.
fn next_pages(cursors: &mut [Cursor], most: usize) -> Vec<Vec<Rows>> {
    let floors = cursors.iter().enumerate();
    let floors = floors.filter_map(|(at, cursor)| Some(Reverse((cursor.floor()?, at))));
    let mut lowest: BinaryHeap<_> = floors.collect();
    let (mut runs, mut rows) = (vec![Vec::new(); cursors.len()], 0);
    while rows < most
        && let Some(Reverse((floor, at))) = lowest.pop()
        && let Some((page, _)) = cursors[at].pages.pop_front()
    {
        rows += page.1.len();
        add_page(&mut runs[at], page);
        match cursors[at].floor() {
            Some(next) if next > floor => lowest.push(Reverse((next, at))),
            // Its pages have no bounds: where the next one begins is known when this one has been read.
            Some(_) => break,
            None => {}
        }
    }
    runs
}

/// Split traces, as they are found in ascending order.
struct Found {
    by_block: BTreeMap<u32, Vec<TraceId>>,
    /// IDs so far, and those of them that are parts of split traces.
    compared: usize,
    parts: usize,
    most: usize,
    memory: FoundMemory,
}

impl Found {
    /// How many IDs are worth reading next: those beyond the last split trace that there is room for are read again by the next job.
    fn wanted_ids(&self) -> usize {
        let room = self.most.saturating_sub(self.parts);
        let expected = room.saturating_mul(self.compared) / self.parts.max(1);
        expected.max(self.most)
    }

    /// Compares what some blocks, and others, have of the next IDs. Some: there is no room for the traces from this one on.
    async fn add(
        &mut self,
        blocks: &[(usize, &[TraceId])],
        others: &[TraceId],
    ) -> Result<Option<TraceId>, Error> {
        let lists = blocks.iter().map(|(_, ids)| *ids).chain([others]);
        let (mut split, _memory) = repeated(lists.collect(), &[]).await?;
        // Most split traces have two parts. A job finds at least one, so that the next gets further.
        let room = (self.most.saturating_sub(self.parts) / 2).max(usize::from(self.parts == 0));
        let next = split.get(room).copied();
        split.truncate(room);
        for (block, ids) in blocks {
            let own = self.by_block.entry(*block as u32).or_default();
            let before = own.len();
            own.extend(in_both(&split, ids).map(|(at, _)| split[at as usize]));
            self.parts += own.len() - before;
            self.compared += ids.len();
            breathe().await;
        }
        self.memory.is_now(self.parts * ID_BYTES)?;
        Ok(next)
    }
}

impl Querier {
    /// Cuts all trace IDs into at most `count` ranges, of which the blocks of a view have about equally many. IDs are not uniform, so
    /// this goes by the bounds of pages. Blocks that can't be read are left to the jobs.
    #[boxed]
    pub async fn id_ranges(&self, view: &TenantView, count: usize) -> Vec<IdRange> {
        let sampled = match count {
            0 | 1 => &[][..],
            _ => &view.blocks[..],
        };
        let step = (sampled.len() / SAMPLED_BLOCKS.max(2 * count)).max(1);
        let samples = stream::iter(sampled.iter().step_by(step)).map(async |meta| {
            let Ok(open) = self.opened(&view.tenant, meta, &mut Cost::default()).await else {
                return Vec::new();
            };
            let pages = open.known_ids().count().max(1);
            let step = pages.div_ceil(SAMPLED_PAGES.max(count));
            let rows = open.rows() / pages.div_ceil(step) as u64;
            Vec::from_iter(open.known_ids().step_by(step).map(|id| (id, rows)))
        });
        let mut samples: Vec<(TraceId, u64)> = samples.buffered(BLOCKS_AT_ONCE).concat().await;
        samples.sort_unstable();
        let total: u64 = samples.iter().map(|(_, rows)| rows).sum();
        let (mut ranges, mut first, mut before) = (Vec::new(), TraceId::default(), 0);
        for (id, rows) in samples {
            let is_full = before * count as u64 >= total * (ranges.len() as u64 + 1);
            if is_full && id > first && ranges.len() + 1 < count {
                ranges.push(first..=TraceId((u128::from_be_bytes(id.0) - 1).to_be_bytes()));
                first = id;
            }
            before += rows;
        }
        ranges.push(first..=TraceId([u8::MAX; 16]));
        ranges
    }

    /// Runs a job on `Source::Ids`.
    pub(super) async fn splits(
        &self,
        tenant: &Arc<str>,
        (range, blocks): (IdRange, &[Arc<BlockMeta>]),
        others: &[TraceId],
        most: u32,
    ) -> Result<JobAnswer, Error> {
        let ids = blocks.iter().map(|meta| meta.block_id).collect();
        let key = Derived::Splits(ids, range.clone(), most).of(tenant, Uuid::nil());
        let known = self.caches().derived::<Splits>(&key);
        let known = known.filter(|_| others.is_empty());
        self.count_cache("trace-overlap", known.is_some());
        let (mut cost, mut memory) = (Cost::default(), FoundMemory::default());
        let splits = match &known {
            Some(known) => Splits::clone(known),
            None => {
                let found = self.find_splits(tenant, (&range, blocks), others, most, &mut cost);
                found.await?
            }
        };
        let bytes = (splits.by_block.iter()).map(|one| size_of_val(one) + one.1.len() * ID_BYTES);
        let bytes: usize = bytes.sum();
        memory.grows(bytes)?;
        if known.is_none() && others.is_empty() {
            let bytes = bytes + blocks.len() * size_of::<Uuid>();
            (self.caches()).put_derived(key, Arc::new(splits.clone()), bytes);
        }
        let partial = Partial {
            found: JobOutput::Splits(splits),
            apart: Vec::new(),
            cost,
        };
        Ok(JobAnswer { partial, memory })
    }

    async fn find_splits(
        &self,
        tenant: &Arc<str>,
        (range, blocks): (&IdRange, &[Arc<BlockMeta>]),
        mut others: &[TraceId],
        most: u32,
        cost: &mut Cost,
    ) -> Result<Splits, Error> {
        let (mut cursors, _of_cursors) = self.cursors(tenant, blocks, range, cost).await?;
        let step = (vivace_shards::memory::limit() / SHARE_BYTES_PER_ID).min(STEP_IDS);
        let step = step.min(u64::from(most) * STEP_IDS_PER_PART) as usize;
        let mut found = Found {
            by_block: BTreeMap::new(),
            compared: 0,
            parts: 0,
            most: most as usize,
            memory: FoundMemory::default(),
        };
        // By cursor: read, and not compared yet.
        let mut held: Vec<Vec<TraceId>> = vec![Vec::new(); cursors.len()];
        let mut of_held = FoundMemory::default();
        let next = loop {
            let runs = next_pages(&mut cursors, step.min(found.wanted_ids()).max(1));
            let rows = |runs: &Vec<Rows>| runs.iter().map(|(_, rows)| rows.len()).sum::<usize>();
            let ids = held.iter().map(Vec::len).chain(runs.iter().map(rows));
            of_held.is_now(ids.sum::<usize>() * ID_BYTES)?;
            for (held, runs) in held.iter_mut().zip(&runs) {
                held.reserve_exact(rows(runs));
            }
            self.read_runs(tenant, blocks, (&cursors, runs), &mut held, cost)
                .await?;
            for (cursor, held) in cursors.iter_mut().zip(&held) {
                cursor.last = held.last().copied().unwrap_or(cursor.last);
            }
            let unread = cursors.iter().filter_map(Cursor::floor).min();
            let unread = unread.filter(|id| id <= range.end());
            let mut ready = Vec::new();
            for (cursor, held) in cursors.iter().zip(&held) {
                let mut ids = &held[..held.partition_point(|id| id <= range.end())];
                take_before(&mut ids, Some(*range.start()));
                let ids = take_before(&mut ids, unread);
                ready.extend((!ids.is_empty()).then_some((cursor.block, ids)));
            }
            let full = found.add(&ready, take_before(&mut others, unread)).await?;
            if full.is_some() || unread.is_none() {
                break full;
            }
            for held in &mut held {
                let mut left = &held[..];
                take_before(&mut left, unread);
                *held = left.to_vec();
            }
        };
        let by_block = found.by_block.into_iter().collect();
        Ok(Splits { by_block, next })
    }

    async fn cursors(
        &self,
        tenant: &Arc<str>,
        blocks: &[Arc<BlockMeta>],
        range: &IdRange,
        cost: &mut Cost,
    ) -> Result<(Vec<Cursor>, FoundMemory), Error> {
        let opened = stream::iter(0..blocks.len()).map(async |block| {
            let mut cost = Cost::default();
            let open = self.opened(tenant, &blocks[block], &mut cost).await?;
            Ok::<_, Error>((Cursor::new(block, &open, range), cost))
        });
        let mut opened = opened.buffered(BLOCKS_AT_ONCE);
        let (mut cursors, mut memory) = (Vec::new(), FoundMemory::default());
        while let Some((cursor, of_block)) = opened.try_next().await? {
            memory.grows(cursor.as_ref().map_or(0, Cursor::memory_bytes))?;
            cursors.extend(cursor);
            cost.add(of_block);
            breathe().await;
        }
        Ok((cursors, memory))
    }

    /// Appends the IDs of each cursor's runs to what is held for it.
    async fn read_runs(
        &self,
        tenant: &Arc<str>,
        blocks: &[Arc<BlockMeta>],
        (cursors, runs): (&[Cursor], Vec<Vec<Rows>>),
        held: &mut [Vec<TraceId>],
        cost: &mut Cost,
    ) -> Result<(), Error> {
        let runs = runs.into_iter().enumerate();
        let runs = runs.flat_map(|(at, runs)| runs.into_iter().map(move |rows| (at, rows)));
        let read = stream::iter(runs).map(async |(at, rows): (usize, Rows)| {
            let (Cursor { block, open, .. }, mut cost) = (&cursors[at], Cost::default());
            let ids = self.ids_of_rows(tenant, &blocks[*block], open, rows, &mut cost);
            let ids = ids.await?;
            Ok::<_, Error>((at, ids, cost))
        });
        let mut read = read.buffered(ID_RUNS_AT_ONCE);
        while let Some((at, ids, of_run)) = read.try_next().await? {
            held[at].extend(ids);
            cost.add(of_run);
        }
        Ok(())
    }
}
