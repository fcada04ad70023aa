//! Through a block, with the ids of the next rows known ahead.

use vivace_boxed::boxed;
use vivace_model::TraceId;

use super::Stretch;
use crate::chunk::{KeptColumn, wanted};
use crate::error::{Corrupt, Malformed, ReadError};
use crate::fetch::Fetched;
use crate::limits::{STRETCH_BYTES, STRETCH_FETCHED_BYTES, STRETCH_SLOTS};
use crate::open::{OpenBlock, RowGroup};
use crate::ranges::Ranges;
use crate::row::padded;
use crate::values::Budget;

/// `TraceID` is the first leaf in every format.
const TRACE_ID: usize = 0;

/// Of the limits, what a single block gets: larger stretches save no CPU.
const MOST_SHARE: f64 = 0.5;

/// Goes through a block in stretches of rows, none over the end of a row group.
pub struct Stretches<'a> {
    block: &'a OpenBlock,
    ranges: &'a dyn Ranges,
    /// Its part of the limits, which all blocks that are read side by side share.
    share: f64,
    /// Decompressed bytes of the largest leaf in the stretches of all these blocks.
    leaf_bytes: u64,
    group: usize,
    /// The next row.
    row: u32,
    /// Of the rows from the next one on.
    ids: Vec<TraceId>,
    last_id: Option<TraceId>,
    has_odd_ids: bool,
    fetched: Fetched,
    /// Rows before this one were fetched.
    fetched_to: u32,
    kept: Vec<KeptColumn>,
}

impl OpenBlock {
    /// All rows in the order of the file, which is that of their ids.
    pub fn stretches<'a>(&'a self, ranges: &'a dyn Ranges) -> Stretches<'a> {
        Stretches {
            block: self,
            ranges,
            share: MOST_SHARE,
            leaf_bytes: STRETCH_BYTES,
            group: 0,
            row: 0,
            ids: Vec::new(),
            last_id: None,
            has_odd_ids: false,
            fetched: Fetched::default(),
            fetched_to: 0,
            kept: Vec::new(),
        }
    }
}

impl Stretches<'_> {
    /// For one of several blocks that are read side by side, and have `all` bytes together: their stretches and what is fetched for
    /// them take the same memory however many they are.
    #[must_use]
    pub fn sharing(mut self, own: u64, all: u64) -> Self {
        self.share = (own as f64 / all.max(1) as f64).min(MOST_SHARE);
        self
    }

    /// For stretches whose largest leaf has fewer bytes than usual, decompressed.
    #[must_use]
    pub fn with_leaf_bytes(mut self, bytes: u64) -> Self {
        self.leaf_bytes = bytes.min(STRETCH_BYTES);
        self
    }

    fn share_of(&self, limit: u64) -> u64 {
        (limit as f64 * self.share) as u64
    }

    /// Ids of the next rows, as far as `look_ahead` went; none at the end.
    pub fn ids(&self) -> &[TraceId] {
        &self.ids
    }

    /// Whether an id was met that has not 16 bytes as it stands in the file: such rows can't be copied as they are.
    pub fn has_odd_ids(&self) -> bool {
        self.has_odd_ids
    }

    /// Whether there are rows behind those whose ids are known.
    pub fn goes_on(&self) -> bool {
        let known = self.row.saturating_add(self.ids.len() as u32);
        let groups = self.block.groups.get(self.group..).unwrap_or_default();
        let rows = groups.iter().map(|group| u64::from(group.rows));
        rows.sum::<u64>() > known.into()
    }

    /// How many rows make a good stretch.
    pub fn window(&self) -> u32 {
        let Some(group) = self.block.groups.get(self.group) else {
            return 1;
        };
        let range = group.range();
        let slots = group.chunks.iter().map(|chunk| chunk.slots).max();
        let part = |limit, all: u64| u64::from(group.rows) * self.share_of(limit) / all.max(1);
        let rows = part(STRETCH_SLOTS, slots.unwrap_or(0));
        let rows = rows.min(part(STRETCH_BYTES, range.end - range.start));
        let leaf = group.chunks.iter().map(|chunk| chunk.uncompressed).max();
        let rows = rows.min(part(self.leaf_bytes, leaf.unwrap_or(0).into()));
        u32::try_from(rows).unwrap_or(u32::MAX).max(1)
    }

    /// Reads the next rows, at most so many, and their ids.
    #[boxed]
    pub async fn look_ahead(&mut self, most: u32) -> Result<(), ReadError> {
        let block = self.block;
        let group = loop {
            let Some(group) = block.groups.get(self.group) else {
                return Ok(());
            };
            if self.row < group.rows {
                break group;
            }
            self.group += 1;
            (self.row, self.fetched_to) = (0, 0);
            self.fetched = Fetched::default();
            self.kept.clear();
        };
        let known = self.row + self.ids.len() as u32;
        let end = self.row.saturating_add(most).min(group.rows);
        if known < end {
            self.fetch(group, end).await?;
            self.read_ids(group, known, end)
                .map_err(|corrupt| block.corrupt(corrupt))?;
        }
        Ok(())
    }

    /// A small row group is read whole, of a large one the pages of as many rows as would be one, and the dictionaries that are
    /// not decoded yet.
    async fn fetch(&mut self, group: &RowGroup, end: u32) -> Result<(), ReadError> {
        if end <= self.fetched_to {
            return Ok(());
        }
        let whole = group.range();
        let bytes = (whole.end - whole.start).max(1);
        let (file, most) = (&self.block.file, self.share_of(STRETCH_FETCHED_BYTES));
        if bytes <= most {
            self.fetched_to = group.rows;
            return self.fetched.fetch(file, self.ranges, vec![whole]).await;
        }
        let rows = u64::from(group.rows) * most / bytes;
        let to = self.row.saturating_add(rows as u32).min(group.rows);
        self.fetched_to = to.max(end);
        let rows = self.row..self.fetched_to;
        let mut pages = Vec::new();
        let chunks = group.chunks.iter().enumerate();
        for (leaf, chunk) in chunks.filter(|(_, chunk)| !chunk.all_null()) {
            let before = pages.len();
            wanted(group, chunk, &rows, &mut pages);
            // Ids are read without what is kept.
            let is_decoded =
                leaf != TRACE_ID && self.kept.get(leaf).is_some_and(KeptColumn::has_dictionary);
            let first = group.pages(chunk).first();
            if is_decoded && first.is_some_and(|page| chunk.start < page.offset) {
                pages.remove(before);
            }
        }
        self.fetched.fetch_only(file, self.ranges, pages).await
    }

    fn read_ids(&mut self, group: &RowGroup, from: u32, to: u32) -> Result<(), Corrupt> {
        let mut budget = Budget::of_trace();
        let rows = from..to;
        let column = (self.block).row_column(group, TRACE_ID, rows, &self.fetched, &mut budget)?;
        for row in 0..(to - from) as usize {
            let bytes = column.bytes(row).unwrap_or_default();
            self.has_odd_ids |= bytes.len() != size_of::<TraceId>();
            let id = TraceId(padded(bytes));
            if self.last_id > Some(id) {
                let reason = "trace IDs are not in ascending order";
                let path = &self.block.leaves[TRACE_ID].path;
                return Err(Malformed::new(reason).in_column(path, column.offset));
            }
            self.last_id = Some(id);
            self.ids.push(id);
        }
        Ok(())
    }

    /// The next rows, whose ids must be known.
    pub fn stretch(&mut self, count: u32) -> Stretch<'_> {
        let group = self.block.groups.get(self.group);
        let count = count.min(self.ids.len() as u32);
        let rows = self.row..self.row + count;
        Stretch::new(self.block, group, rows, &self.fetched, &mut self.kept)
    }

    /// Goes on behind some of the rows whose ids are known.
    pub fn pass(&mut self, count: u32) {
        let count = count.min(self.ids.len() as u32);
        self.ids.drain(..count as usize);
        self.row += count;
    }
}
