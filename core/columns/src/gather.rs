//! Makes a column out of the cells of others.

use crate::cells::{CellKind, Cells, Kinds};
use crate::column::Level;
use crate::recode::{Pool, Recoder};

/// A sparse column gets a table of its cells if at least one in so many of its owners is looked up.
pub(crate) const OWNERS_PER_LOOKUP: usize = 32;

impl Cells {
    /// Returns a column whose owner `n` has the value of `sources[n]`, or none if there is no such owner.
    pub fn gather(&self, level: Level, sources: &[u32]) -> Self {
        let mut gathered = Self {
            strings: self.strings.clone(),
            elements: self.elements.clone(),
            ..Self::nil(level, sources.len() as u32)
        };
        if self.is_empty() && self.hidden.is_empty() {
            return gathered;
        }
        if let (None, Kinds::All(kind)) = (&self.at, &self.kinds)
            && *kind != CellKind::Nil
            && sources.iter().copied().max() < Some(self.len() as u32)
        {
            gathered.bits = sources
                .iter()
                .map(|source| self.bits[*source as usize])
                .collect();
            (gathered.at, gathered.kinds) = (None, Kinds::All(*kind));
            return gathered;
        }
        let is_worth_a_table = sources.len() * OWNERS_PER_LOOKUP >= self.owners as usize;
        let cell_of_owner = self.at.as_ref().filter(|_| is_worth_a_table).map(|at| {
            let mut table = vec![u32::MAX; at.last().map_or(0, |last| *last as usize + 1)];
            (0..)
                .zip(at)
                .for_each(|(cell, owner)| table[*owner as usize] = cell);
            table
        });
        let expected = if self.at.is_none() {
            sources.len()
        } else {
            sources.len().min(self.len())
        };
        let (mut at, mut kinds) = (Vec::with_capacity(expected), Vec::with_capacity(expected));
        gathered.bits.reserve_exact(expected);
        for (owner, &source) in (0..).zip(sources) {
            let cell = match &cell_of_owner {
                Some(table) => table.get(source as usize).map(|cell| *cell as usize),
                None => self.cell_of(source),
            };
            if let Some(cell) =
                cell.filter(|&cell| cell < self.len() && self.kind(cell) != CellKind::Nil)
            {
                at.push(owner);
                kinds.push(self.kind(cell));
                gathered.bits.push(self.bits[cell]);
            } else if self.hidden.binary_search(&source).is_ok() {
                gathered.hidden.push(owner);
            }
        }
        gathered.at = (at.len() < sources.len()).then_some(at);
        gathered.kinds = crate::group::kinds_of(kinds);
        gathered
    }
}

/// Joins columns with different dictionaries into one, as a source for [`Cells::gather`].
#[derive(Default)]
pub struct ConcatenatedCells {
    kinds: Vec<CellKind>,
    bits: Vec<u64>,
    hidden: Vec<u32>,
    pool: Pool,
}

impl ConcatenatedCells {
    pub fn with_capacity(owners: usize) -> Self {
        Self {
            kinds: Vec::with_capacity(owners),
            bits: Vec::with_capacity(owners),
            ..Self::default()
        }
    }

    /// Appends all owners of a column.
    pub fn append(&mut self, cells: &Cells) {
        let (first, end) = (self.bits.len(), self.bits.len() + cells.owners as usize);
        self.kinds.resize(end, CellKind::Nil);
        self.bits.resize(end, 0);
        self.hidden
            .extend(cells.hidden.iter().map(|owner| first as u32 + owner));
        let mut recoder = Recoder::new(&cells.strings, &cells.elements, cells.len());
        for (cell, &bits) in cells.bits.iter().enumerate() {
            let (owner, kind) = (first + cells.owner(cell) as usize, cells.kind(cell));
            (self.kinds[owner], self.bits[owner]) =
                (kind, recoder.bits(kind, bits, &mut self.pool));
        }
    }

    /// Every owner has a cell, which may be nil.
    pub fn finish(self, level: Level) -> Cells {
        let (strings, elements) = self.pool.finish();
        Cells {
            level,
            owners: self.bits.len() as u32,
            at: None,
            kinds: crate::group::kinds_of(self.kinds),
            bits: self.bits,
            elements,
            strings,
            hidden: self.hidden,
        }
    }
}
