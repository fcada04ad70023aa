//! Values of a column, or all attributes of a level, by owners in the order in which these were taken.

use std::ops::Range;

use vivace_pause::Pacer;

use crate::batch::pause::parts;
use crate::cells::{CellKind, Cells, Kinds};
use crate::column::Level;
use crate::group::kinds_of;
use crate::recode::{Pool, Recoder};
use crate::shape::leading;
use crate::table::AttributeTable;

#[derive(Default)]
pub(super) struct Values {
    /// By owner: where its values end.
    ends: Vec<u32>,
    /// Nil: a value that queries can't see.
    kinds: Vec<CellKind>,
    bits: Vec<u64>,
    pool: Pool,
    /// Of tables.
    keys: Vec<u32>,
    pub key_pool: Pool,
}

/// Finds owners in an ascending list; quickly if they come in order.
#[derive(Default)]
struct Cursor(usize);

impl Cursor {
    #[inline]
    fn find(&mut self, all: &[u32], owner: u32) -> Range<usize> {
        if self.0 > 0 && all[self.0 - 1] >= owner {
            self.0 = 0;
        }
        let start = self.0 + leading(&all[self.0..], |other| *other < owner);
        self.0 = start
            + all[start..]
                .iter()
                .take_while(|other| **other == owner)
                .count();
        start..self.0
    }
}

/// A column of a chunk that values are taken from.
pub(super) struct FromCells<'c> {
    cells: &'c Cells,
    recoder: Recoder<'c>,
    cursor: Cursor,
}

impl<'c> FromCells<'c> {
    pub fn new(cells: &'c Cells, spans: usize) -> Self {
        Self {
            cells,
            recoder: Recoder::new(&cells.strings, &cells.elements, spans),
            cursor: Cursor::default(),
        }
    }

    /// False: the owner has no value.
    #[inline]
    fn take(&mut self, owner: u32, into: &mut Values) -> bool {
        let cell = match &self.cells.at {
            None => self.cells.cell_of(owner),
            Some(at) => self.cursor.find(at, owner).next(),
        };
        match cell.map(|cell| (self.cells.kind(cell), self.cells.bits[cell])) {
            None | Some((CellKind::Nil, _)) => false,
            Some((kind, bits)) => {
                into.kinds.push(kind);
                into.bits
                    .push(self.recoder.bits(kind, bits, &mut into.pool));
                true
            }
        }
    }
}

/// The same for all attributes of a level.
pub(super) struct FromTable<'c> {
    table: &'c AttributeTable,
    keys: Recoder<'c>,
    values: Recoder<'c>,
    cursor: Cursor,
    /// Those with columns of their own, each with the new number of its key.
    named: Vec<(u32, FromCells<'c>)>,
}

impl<'c> FromTable<'c> {
    pub fn new(table: &'c AttributeTable, named: Vec<(u32, FromCells<'c>)>, spans: usize) -> Self {
        Self {
            table,
            keys: Recoder::new(&table.key_strings, &[], spans),
            values: Recoder::new(&table.strings, &table.elements, spans),
            cursor: Cursor::default(),
            named,
        }
    }
}

impl Values {
    pub fn take_cells(&mut self, from: &mut FromCells<'_>, owners: &[u32]) {
        let cells = from.cells;
        let have_cells =
            cells.at.is_none() && owners.iter().all(|owner| (*owner as usize) < cells.len());
        // As names and services are.
        if have_cells && matches!(cells.kinds, Kinds::All(CellKind::String)) {
            let number = |owner: &u32| {
                from.recoder
                    .string(cells.bits[*owner as usize], &mut self.pool)
            };
            self.bits.extend(owners.iter().map(number).map(u64::from));
            self.ends
                .extend(self.kinds.len() as u32 + 1..self.bits.len() as u32 + 1);
            self.kinds.resize(self.bits.len(), CellKind::String);
            return;
        }
        for &owner in owners {
            if !from.take(owner, self) && from.cells.hidden.binary_search(&owner).is_ok() {
                self.kinds.push(CellKind::Nil);
                self.bits.push(0);
            }
            self.ends.push(self.bits.len() as u32);
        }
    }

    pub fn take_table(&mut self, from: &mut FromTable<'_>, owners: &[u32]) {
        let table = from.table;
        for &owner in owners {
            for row in from.cursor.find(&table.owners, owner) {
                self.keys
                    .push(from.keys.string(table.keys[row].into(), &mut self.key_pool));
                self.kinds.push(table.kinds[row]);
                self.bits.push(
                    from.values
                        .bits(table.kinds[row], table.bits[row], &mut self.pool),
                );
            }
            for (key, named) in &mut from.named {
                if named.take(owner, self) {
                    self.keys.push(*key);
                }
            }
            self.ends.push(self.bits.len() as u32);
        }
    }

    pub fn memory_bytes(&self) -> usize {
        let numbers = (self.ends.capacity() + self.keys.capacity()) * 4 + self.bits.capacity() * 8;
        numbers + self.kinds.capacity() + self.pool.memory_bytes() + self.key_pool.memory_bytes()
    }

    /// `order` has the owners that stay, in their new order; None: all stay where they are.
    pub async fn into_table(
        self,
        level: Level,
        order: Option<&[u32]>,
        pause: &mut Pacer,
    ) -> AttributeTable {
        let (strings, elements) = self.pool.finish();
        let mut table = AttributeTable {
            hidden: Vec::new(),
            level,
            owners: Vec::with_capacity(self.bits.len()),
            keys: Vec::new(),
            key_strings: self.key_pool.finish().0,
            kinds: Vec::new(),
            bits: Vec::new(),
            elements,
            strings,
        };
        let Some(order) = order else {
            for (owner, &end) in (0..).zip(&self.ends) {
                table.owners.resize(end as usize, owner);
            }
            (table.keys, table.kinds, table.bits) = (self.keys, self.kinds, self.bits);
            return table;
        };
        table.keys.reserve_exact(self.keys.len());
        table.kinds.reserve_exact(self.kinds.len());
        table.bits.reserve_exact(self.bits.len());
        let end_before = |old: u32| {
            self.ends
                .get((old as usize).wrapping_sub(1))
                .map_or(0, |end| *end as usize)
        };
        for part in parts(order.len()) {
            for (owner, &old) in (part.start as u32..).zip(&order[part.clone()]) {
                for row in end_before(old)..end_before(old + 1) {
                    table.owners.push(owner);
                    table.keys.extend(self.keys.get(row));
                    table.kinds.push(self.kinds[row]);
                    table.bits.push(self.bits[row]);
                }
            }
            pause.after(part.len()).await;
        }
        table
    }

    /// The same for a column.
    pub async fn into_cells(self, level: Level, order: Option<&[u32]>, pause: &mut Pacer) -> Cells {
        let count = order.map_or(self.ends.len(), <[u32]>::len);
        let AttributeTable {
            mut owners,
            mut kinds,
            mut bits,
            elements,
            strings,
            ..
        } = self.into_table(level, order, pause).await;
        let mut hidden = Vec::new();
        if kinds.contains(&CellKind::Nil) {
            let are_hidden = || kinds.iter().map(|kind| *kind == CellKind::Nil);
            let (mut of_owners, mut of_bits) = (are_hidden(), are_hidden());
            hidden.extend(owners.extract_if(.., |_| of_owners.next() == Some(true)));
            bits.retain(|_| of_bits.next() == Some(false));
            kinds.retain(|kind| *kind != CellKind::Nil);
        }
        Cells {
            level,
            owners: count as u32,
            at: (owners.len() < count).then_some(owners),
            kinds: kinds_of(kinds),
            bits,
            elements,
            strings,
            hidden,
        }
    }
}
