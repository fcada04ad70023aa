//! Rows leaf by leaf, for those who copy them into another block.
//!
//! Leaves that hang at one place of the tree have the same slots, so these are given once, and of a leaf only which slots have
//! values. All levels are compared on the way: what disagrees is an error, never another row.

mod column;
mod slots;
mod stretches;

use std::ops::Range;
use std::sync::Arc;

use vivace_boxed::boxed;
use vivace_model::SpanBatch;
use vivace_pause::Pause;

use crate::chunk::{ColumnReader, KeptColumn};
use crate::error::{Corrupt, Malformed};
use crate::fetch::Fetched;
use crate::limits::RETURNED_BYTES;
use crate::open::{OpenBlock, RowGroup};
use crate::page::{Beside, KnownPage, learn};
use crate::row::{Assembler, Group, RowColumn, RowColumns};
use crate::values::Budget;

pub use column::Column;
pub use slots::Slots;
pub use stretches::Stretches;

/// Some rows of a row group. Rows are counted from the first of them.
///
/// A leaf is decoded when it is asked for: ask for one after the other and let each go, and no more than one is in memory.
pub struct Stretch<'a> {
    block: &'a OpenBlock,
    /// None: the block has no more rows.
    group: Option<&'a RowGroup>,
    rows: Range<u32>,
    fetched: &'a Fetched,
    /// By leaf.
    kept: &'a mut Vec<KeptColumn>,
    /// By group.
    slots: [Option<Arc<Slots>>; Group::ALL.len()],
    /// Pages whose levels are those of the slots.
    known: [Vec<KnownPage>; Group::ALL.len()],
    /// Those that were decoded and not taken.
    columns: RowColumns,
    /// Those that were taken and given back.
    returned: Vec<Option<Column>>,
}

impl<'a> Stretch<'a> {
    fn new(
        block: &'a OpenBlock,
        group: Option<&'a RowGroup>,
        rows: Range<u32>,
        fetched: &'a Fetched,
        kept: &'a mut Vec<KeptColumn>,
    ) -> Self {
        kept.resize_with(block.leaves.len(), KeptColumn::default);
        Self {
            block,
            group,
            rows,
            fetched,
            kept,
            slots: Default::default(),
            known: Default::default(),
            columns: block.leaves.iter().map(|_| None).collect(),
            returned: Vec::new(),
        }
    }

    /// tenant/block/object, for messages.
    pub fn file(&self) -> &Arc<str> {
        &self.block.file
    }

    pub fn rows(&self) -> usize {
        self.rows.len()
    }

    /// The slots that leaves of a group have.
    pub async fn slots(&mut self, group: Group, pause: Pause) -> Result<Arc<Slots>, Corrupt> {
        if let Some(known) = &self.slots[group.place()] {
            return Ok(known.clone());
        }
        let above = std::iter::successors(Some(group), |group| group.parent());
        let above: Vec<Group> = above.collect();
        let mut found = Arc::new(Slots::of_rows(self.rows.len()));
        // From the row down; what it has once has these slots.
        for group in above.into_iter().rev().skip(1) {
            found = match &self.slots[group.place()] {
                Some(known) => known.clone(),
                None => Arc::new(self.slots_below(group, &found, pause).await?),
            };
            self.slots[group.place()] = Some(found.clone());
        }
        Ok(found)
    }

    /// They follow from the first leaf that each owner has; of a chunk without owners from the group above alone.
    async fn slots_below(
        &mut self,
        group: Group,
        parent: &Slots,
        pause: Pause,
    ) -> Result<Slots, Corrupt> {
        let mut leaves = self.block.leaves.iter();
        let required =
            leaves.position(|leaf| leaf.part.group() == group && leaf.max_def == group.level());
        let Some(leaf) = required.filter(|leaf| !self.is_absent(*leaf)) else {
            return Ok(parent.without_owners());
        };
        let column = self.read(leaf, pause).await?;
        let slots = parent.below(group.level(), &column.page);
        let slots = slots.ok_or_else(|| self.disagree(leaf))?;
        self.columns[leaf] = Some(column);
        Ok(slots)
    }

    /// What a leaf has of the rows. None: no value.
    pub async fn column(&mut self, leaf: usize, pause: Pause) -> Result<Option<Column>, Corrupt> {
        let Some(shape) = self.block.leaves.get(leaf) else {
            return Ok(None);
        };
        if let Some(column) = self.returned.get_mut(leaf).and_then(Option::take) {
            return Ok(Some(column));
        }
        let group = shape.part.group();
        let slots = self.slots(group, pause).await?;
        let is_required = shape.max_def == group.level();
        if self.is_absent(leaf) && !(is_required && slots.has_owners()) {
            return Ok(None);
        }
        let column = self.read(leaf, pause).await?;
        pause().await;
        let presence = match is_required {
            true => slots.is_same(&column.page).then(Default::default),
            false => slots.presence(&column.page, shape.max_rep > group.level()),
        };
        let presence = presence.ok_or_else(|| self.disagree(leaf))?;
        let at = column.offset;
        Column::new(presence, column.page.values, column.dictionary)
            .map_err(|error| error.in_column(&shape.path, at))
    }

    /// Gives back what `column` gave, for the next time; what takes more than `limits::RETURNED_BYTES` is decoded again.
    pub fn give_back(&mut self, leaf: usize, column: Column) {
        if column.values.memory_bytes() <= RETURNED_BYTES {
            let leaves = self.block.leaves.len();
            self.returned.resize_with(leaves, || None);
            self.returned[leaf] = Some(column);
        }
    }

    /// Adds the traces of some of the rows (ascending) to `out`. What is decoded for it is there for `column` as well.
    /// False: it takes more than `most` bytes, fewer rows may not. One row may take as much as any trace.
    #[boxed]
    pub async fn traces(
        &mut self,
        rows: &[u32],
        most: usize,
        out: &mut Vec<SpanBatch>,
        pause: Pause,
    ) -> Result<bool, Corrupt> {
        let mut budget = match self.rows.len() {
            1 => Budget::of_trace(),
            _ => Budget::new(most),
        };
        for leaf in 0..self.block.leaves.len() {
            if !self.block.places.needed[leaf] {
                continue;
            }
            let group = self.block.leaves[leaf].part.group();
            self.slots(group, pause).await?;
            if self.columns[leaf].is_some() {
                continue;
            }
            let column = self.decode(leaf, &mut budget, pause).await;
            if budget.is_exceeded() && self.rows.len() > 1 {
                return Ok(false);
            }
            self.columns[leaf] = Some(column?);
            pause().await;
        }
        let mut assembler = Assembler::new(self.block, &self.columns);
        let mut wanted = rows.iter().peekable();
        for row in 0..self.rows.len() as u32 {
            match wanted.next_if(|wanted| **wanted == row) {
                Some(_) => assembler.add_trace(pause).await?,
                None => assembler.skip_trace(),
            }
        }
        out.extend(assembler.batch());
        assembler.finish()?;
        Ok(true)
    }

    /// None of the rows will be copied: what was decoded is let go, and the columns have nothing.
    pub fn pass(&mut self) {
        self.rows.end = self.rows.start;
        self.columns.iter_mut().for_each(|column| *column = None);
        self.returned.clear();
        self.slots = Default::default();
        self.known = Default::default();
    }

    fn is_absent(&self, leaf: usize) -> bool {
        let chunk = self.group.and_then(|group| group.chunks.get(leaf));
        self.rows.is_empty() || chunk.is_none_or(|chunk| chunk.all_null())
    }

    async fn read(&mut self, leaf: usize, pause: Pause) -> Result<RowColumn, Corrupt> {
        match self.columns[leaf].take() {
            Some(column) => Ok(column),
            None => self.decode(leaf, &mut Budget::of_trace(), pause).await,
        }
    }

    async fn decode(
        &mut self,
        leaf: usize,
        budget: &mut Budget,
        pause: Pause,
    ) -> Result<RowColumn, Corrupt> {
        let absent = || Malformed::new("column is missing from the row group").at(0);
        let group = self.group.ok_or_else(absent)?;
        let chunk = group.chunks.get(leaf).ok_or_else(absent)?;
        let shape = &self.block.leaves[leaf];
        if chunk.all_null() {
            return Ok(RowColumn::absent(shape, chunk));
        }
        let reader = ColumnReader::new(shape, group, chunk, self.fetched);
        let reader = reader.going_on(self.kept[leaf].lend());
        let place = shape.part.group().place();
        let (slots, known) = (&self.slots[place], &mut self.known[place]);
        let mut noted = Vec::new();
        let beside = Beside {
            rep_levels: slots.as_ref().map_or(&[], |slots| &slots.rep_levels),
            def_levels: slots.as_ref().map_or(&[], |slots| &slots.def_levels),
            pages: known,
            noted: Some(&mut noted),
        };
        reader.read_dictionary(pause).await?;
        let rows = self.rows.clone();
        let page = reader.read_beside(rows, beside, budget, pause).await?;
        match slots {
            // The slots are made of this leaf.
            None => *known = noted,
            Some(slots) => {
                let levels = (&slots.rep_levels[..], &slots.def_levels[..]);
                learn(known, noted, &page, levels);
            }
        }
        let dictionary = reader.dictionary()?;
        if self.rows.end < group.rows {
            self.kept[leaf] = reader.kept();
        }
        Ok(RowColumn {
            page,
            dictionary,
            offset: chunk.start,
            is_absent: false,
        })
    }

    fn disagree(&self, leaf: usize) -> Corrupt {
        let chunk = self.group.and_then(|group| group.chunks.get(leaf));
        let reason = "levels are inconsistent with sibling columns";
        let offset = chunk.map_or(0, |chunk| chunk.start);
        Malformed::new(reason).in_column(&self.block.leaves[leaf].path, offset)
    }
}
