//! Columns of a few traces of a large chunk, decoded from just the pages that hold them.

use std::ops::Range;
use std::sync::Arc;

use vivace_block::schema::Column as Leaf;

use super::GroupChunk;
use super::plan::Plan;
use crate::bitmap::Bitmap;
use crate::cells::{CellKind, Cells};
use crate::column::{Column, Level};
use crate::group::error::LoadError;
use crate::group::limits::{PAGE_SPANS, PICKED_SPANS, PICKED_TRACES};
use crate::group::parts::{PartName, Shared};
use crate::group::places::kinds_of;
use crate::recode::{Pool, Recoder};

/// A sparse column in the making, with strings of its own.
#[derive(Default)]
struct Picking {
    at: Vec<u32>,
    kinds: Vec<CellKind>,
    bits: Vec<u64>,
    hidden: Vec<u32>,
    pool: Pool,
}

/// The places of the owners of a range in an ascending list.
fn within(all: &[u32], owners: &Range<u32>) -> Range<usize> {
    let place = |owner| all.partition_point(|other| *other < owner);
    place(owners.start)..place(owners.end)
}

impl Picking {
    /// Ranges of owners ascend, also from one call to the next.
    fn add(&mut self, from: &Cells, bits_of: impl Fn(usize) -> Option<u64>, owners: &[Range<u32>]) {
        let count = owners.iter().map(Range::len).sum();
        let mut recoder = Recoder::new(&from.strings, &from.elements, count);
        for owners in owners {
            let cells = match &from.at {
                None => owners.start as usize..owners.end as usize,
                Some(at) => within(at, owners),
            };
            for cell in cells {
                let kind = from.kind(cell);
                if let Some(bits) = bits_of(cell).filter(|_| kind != CellKind::Nil) {
                    self.at.push(from.owner(cell));
                    self.kinds.push(kind);
                    self.bits.push(recoder.bits(kind, bits, &mut self.pool));
                }
            }
            let hidden = from.hidden.get(within(&from.hidden, owners));
            self.hidden.extend(hidden.unwrap_or_default());
        }
    }

    fn finish(self, level: Level, owners: u32) -> Cells {
        let (strings, elements) = self.pool.finish();
        Cells {
            level,
            owners,
            at: Some(self.at),
            kinds: kinds_of(self.kinds),
            bits: self.bits,
            elements,
            strings,
            hidden: self.hidden,
        }
    }
}

/// From the first of some traces to the last.
fn bounds(traces: &[u32]) -> Range<u32> {
    let ends = traces.first().zip(traces.last());
    ends.map_or(0..0, |(first, last)| *first..last + 1)
}

impl GroupChunk<'_> {
    /// The traces, if they are few enough and the chunk is large enough for picking.
    pub(super) fn few(&self, keep: &Bitmap) -> Option<Arc<[u32]>> {
        let shape = &self.layout.shape;
        if shape.spans() <= PAGE_SPANS {
            return None;
        }
        let traces: Vec<u32> = keep.iter().take(PICKED_TRACES + 1).collect();
        let spans = traces.iter().map(|trace| shape.spans_of(*trace).len());
        let is_few = (1..=PICKED_TRACES).contains(&traces.len());
        (is_few && spans.sum::<usize>() <= PICKED_SPANS).then(|| traces.into())
    }

    pub(super) async fn pick(
        &mut self,
        columns: &[Column],
        traces: Arc<[u32]>,
    ) -> Result<(), LoadError> {
        for column in columns {
            if let Some(source) = column.in_parent()
                && !self.has(column, &traces)
            {
                Box::pin(self.pick_of_parents(column, source, &traces)).await?;
            }
        }
        let mut plans: Vec<(&Column, Plan)> = Vec::new();
        for column in columns {
            let is_planned = plans.iter().any(|(planned, _)| *planned == column);
            if !is_planned
                && !self.has(column, &traces)
                && !self.pick_shared(column, &traces).await?
            {
                plans.push((column, self.plan(column)));
            }
        }
        if plans.is_empty() {
            return Ok(());
        }
        let all = bounds(&traces);
        self.fetch_for(&plans, &all).await?;
        // Generic attributes that a filter has decoded serve all pages at once.
        let is_decoded = |(column, plan): &(&Column, Plan)| {
            let attributes = self.level_attributes(column.level());
            matches!(plan, Plan::Attribute { .. }) && attributes.is_some_and(|one| one.covers(&all))
        };
        let (decoded, others): (Vec<_>, Vec<_>) = plans.into_iter().partition(is_decoded);
        self.pick_runs(decoded, &traces, &[&traces[..]]).await?;
        let by_page = self.by_page(&traces);
        self.pick_runs(others, &traces, &by_page).await
    }

    fn has(&self, column: &Column, traces: &[u32]) -> bool {
        let has_all =
            |known: &Arc<[u32]>| traces.iter().all(|one| known.binary_search(one).is_ok());
        self.columns.contains_key(column) && self.picked.get(column).is_none_or(has_all)
    }

    /// Takes the cells from what another query has decoded. True: they are there now.
    async fn pick_shared(
        &mut self,
        column: &Column,
        traces: &Arc<[u32]>,
    ) -> Result<bool, LoadError> {
        let shared = self.take(&PartName::Picked(column.clone(), traces.clone()));
        let Some(shared) = shared.or_else(|| self.take(&PartName::Cells(column.clone()))) else {
            return Ok(false);
        };
        let level = column.level();
        self.load_members(level).await?;
        let cells = match shared {
            Shared::Cells(cells) | Shared::Picked(cells, _) => cells,
            Shared::Packed(packed) => {
                let (mut picking, owners) = (Picking::default(), self.owners(level, traces));
                picking.add(&packed.rest, |cell| packed.bits(cell), &owners);
                Arc::new(picking.finish(level, packed.rest.owners))
            }
            _ => return Ok(false),
        };
        let leaf = self.leaf_for_errors(column);
        self.source.share(leaf, cells.memory_bytes())?;
        self.columns.insert(column.clone(), cells);
        self.picked.insert(column.clone(), traces.clone());
        Ok(true)
    }

    fn owners(&self, level: Level, traces: &[u32]) -> Vec<Range<u32>> {
        let of_trace = |&trace: &u32| self.extent(level, &(trace..trace + 1)).owners;
        traces.iter().map(of_trace).collect()
    }

    /// Runs of traces whose spans lie in one page.
    fn by_page<'t>(&self, traces: &'t [u32]) -> Vec<&'t [u32]> {
        let pages = self.find(Leaf::SpanId).map(|leaf| self.source.pages(leaf));
        let (pages, first) = (pages.unwrap_or_default(), self.source.rows.start);
        let page = |trace: &u32| pages.partition_point(|page| page.first_row <= first + trace);
        traces.chunk_by(|a, b| page(a) == page(b)).collect()
    }

    /// Run by run, so that columns of generic attributes share what is decoded.
    async fn pick_runs(
        &mut self,
        plans: Vec<(&Column, Plan)>,
        traces: &Arc<[u32]>,
        runs: &[&[u32]],
    ) -> Result<(), LoadError> {
        let mut pickings: Vec<Picking> = plans.iter().map(|_| Picking::default()).collect();
        for run in runs {
            for ((column, plan), picking) in plans.iter().zip(&mut pickings) {
                let level = column.level();
                self.load_members(level).await?;
                let mut extent = self.extent(level, &bounds(run));
                extent.is_padded = false;
                let cells = self.make(plan.clone(), &extent).await?;
                let bits_of = |cell: usize| cells.bits.get(cell).copied();
                picking.add(&cells, bits_of, &self.owners(level, run));
                self.source.settle();
                (self.source.pause)().await;
            }
        }
        for ((column, plan), picking) in plans.into_iter().zip(pickings) {
            let (level, all, mark) = (column.level(), bounds(traces), self.source.mark());
            self.look_at(column, &plan, &all);
            let cells = Arc::new(picking.finish(level, self.extent(level, &all).total));
            let bytes = cells.memory_bytes() + cells.strings.memory_bytes();
            self.source.hold(self.leaf_for_errors(column), bytes)?;
            let name = PartName::Picked(column.clone(), traces.clone());
            self.share(name, Shared::Picked(cells.clone(), traces.len()), mark);
            self.columns.insert(column.clone(), cells);
            self.picked.insert(column.clone(), traces.clone());
        }
        Ok(())
    }
}
