//! Copies the cells of one level of a chunk into a segment's columns, for owners in any order.

use vivace_columns::{AttributeTable, CellKind, Cells, Chunk, Column, Kinds, Level};
use vivace_pause::Pause;
use vivace_traceql::Intrinsic;

use super::cells::RunCells;
use super::column::{Columns, Translator};
use super::pages::{Group, Position};
use crate::projection::limits::{COMPARED_COLUMNS, FREQUENT_KEY_VALUES};
use crate::projection::name::{BUILT_IN, NESTED_SET_PARENT, Name};

const NONE: u32 = u32::MAX;
const HIDDEN: u32 = u32::MAX - 1;

/// Some owners of a chunk, and where they go.
pub(super) type Placed<'o> = (Position, &'o [u32]);

/// Returns the columns of a level that a chunk has outside its table of attributes.
pub(super) fn own_columns(chunk: &dyn Chunk, level: Level) -> Vec<Column> {
    let built_in = BUILT_IN.iter().filter_map(|name| match name {
        Name::Of(Column::Intrinsic(Intrinsic::ChildCount)) if !chunk.has_child_counts() => None,
        Name::Of(column) if column.level() == level => Some(column.clone()),
        _ => None,
    });
    built_in
        .chain(chunk.named(level).iter().flat_map(Column::of_field))
        .collect()
}

struct OwnColumn<'c> {
    number: u32,
    cells: &'c Cells,
    /// By owner: its cell, `NONE` or `HIDDEN`. Empty if each owner has a cell.
    positions: Vec<u32>,
    /// The bits of all cells, if they are equal.
    constant: Option<u64>,
    translator: Translator<'c>,
}

impl<'c> OwnColumn<'c> {
    fn new(number: u32, cells: &'c Cells) -> Option<Self> {
        let mut positions = Vec::new();
        if cells.at.is_some() || !cells.hidden.is_empty() {
            positions.resize(cells.owners as usize, NONE);
            for cell in 0..cells.len() {
                *positions.get_mut(cells.owner(cell) as usize)? = cell as u32;
            }
            for &owner in &cells.hidden {
                *positions.get_mut(owner as usize)? = HIDDEN;
            }
        }
        Some(Self {
            number,
            cells,
            positions,
            constant: cells
                .bits
                .first()
                .copied()
                .filter(|first| cells.bits.iter().all(|bits| bits == first)),
            translator: Translator::new(&cells.strings, &cells.elements),
        })
    }

    /// Returns an owner's cell as it is stored, if it has one.
    #[inline]
    fn cell(&mut self, columns: &mut Columns, group: Group, owner: u32) -> Option<(CellKind, u64)> {
        let cell = self.positions.get(owner as usize).copied().unwrap_or(owner);
        let Some(&bits) = self.cells.bits.get(cell as usize) else {
            return (cell == HIDDEN).then_some((CellKind::Nil, 0));
        };
        let kind = Some(self.cells.kind(cell as usize)).filter(|kind| *kind != CellKind::Nil)?;
        Some((
            kind,
            self.translator
                .value(columns, (self.number, group), kind, bits),
        ))
    }

    /// Fills `out` with the cells of some owners.
    fn gather(
        &mut self,
        columns: &mut Columns,
        (Position { group, first, .. }, owners): Placed<'_>,
        out: &mut RunCells,
    ) {
        let (bits, positions) = (&self.cells.bits[..], &self.positions[..]);
        let position = |owner: &u32| positions.get(*owner as usize).copied().unwrap_or(*owner);
        let (least, greatest) = match owners.first() {
            Some(_) if positions.is_empty() && bits.len() == self.cells.owners as usize => (0, 0),
            _ => owners
                .iter()
                .map(position)
                .fold((NONE, 0), |(least, greatest), cell| {
                    (least.min(cell), greatest.max(cell))
                }),
        };
        match self.cells.kinds {
            _ if least == NONE => {}
            Kinds::All(kind) if (greatest as usize) < bits.len() && kind != CellKind::Nil => {
                match self.constant {
                    Some(bits) => out.fill_constant(first, kind, bits, owners.len()),
                    None => out.fill(
                        first,
                        kind,
                        owners.iter().map(|owner| bits[position(owner) as usize]),
                    ),
                };
                self.translator
                    .apply(columns, (self.number, group), kind, out);
            }
            _ => {
                for (&owner, position) in owners.iter().zip(first..) {
                    if let Some((kind, value)) = self.cell(columns, group, owner) {
                        out.push(position, kind, value);
                    }
                }
            }
        }
    }
}

struct Table<'c> {
    table: &'c AttributeTable,
    /// The first attribute of each owner up to the last that has any, and the number of all.
    starts: Vec<u32>,
    /// By key: the number of its column.
    numbers: Vec<u32>,
    /// The column of keys that have none of their own, or `NONE`.
    others: u32,
    translator: Translator<'c>,
}

impl<'c> Table<'c> {
    fn new(table: &'c AttributeTable, columns: &mut Columns) -> Option<Self> {
        let mut starts = vec![0; table.owners.last().map_or(0, |last| *last as usize + 2)];
        for (end, &owner) in (1..).zip(&table.owners) {
            starts[owner as usize + 1] = end;
        }
        for owner in 1..starts.len() {
            starts[owner] = starts[owner].max(starts[owner - 1]);
        }
        let mut counts = vec![0; table.key_strings.len()];
        for &key in table
            .keys
            .iter()
            .chain(table.hidden.iter().map(|(_, key)| key))
        {
            *counts.get_mut(key as usize)? += 1;
        }
        let are_many = counts.len().max(columns.all.len()) > COMPARED_COLUMNS;
        let mut numbers = vec![NONE; counts.len()];
        for (key, count) in counts
            .into_iter()
            .enumerate()
            .filter(|(_, count)| *count > 0)
        {
            let name = Column::Attribute(
                table.level,
                str::from_utf8(table.key_strings.get(key as u64))
                    .ok()?
                    .into(),
            );
            numbers[key] =
                columns.number_of_key(Name::Of(name), are_many && count < FREQUENT_KEY_VALUES);
        }
        Some(Self {
            table,
            starts,
            numbers,
            others: columns.find(&Name::OtherKeys(table.level)).unwrap_or(NONE),
            translator: Translator::new(&table.strings, &table.elements),
        })
    }

    /// Appends the attributes of owners that all have the same keys and kinds in the same order, as most spans of a series do.
    /// Returns false for any others.
    fn append_uniform(
        &mut self,
        columns: &mut Columns,
        (Position { group, page, first }, owners): Placed<'_>,
        out: &mut RunCells,
    ) -> bool {
        let (table, starts) = (self.table, &self.starts[..]);
        let start = |owner: u32| {
            starts
                .get(owner as usize)
                .map_or(table.keys.len(), |start| *start as usize)
        };
        let firsts: Vec<usize> = owners.iter().map(|owner| start(*owner)).collect();
        // These reads then overlap with those of the keys.
        firsts
            .iter()
            .filter_map(|row| table.bits.get(*row))
            .for_each(vivace_model::prefetch);
        let count = start(owners[0] + 1) - firsts[0];
        let mut is_uniform = owners
            .iter()
            .zip(&firsts)
            .all(|(owner, first)| start(owner + 1) - first == count)
            && !owners.iter().any(|owner| {
                table
                    .hidden
                    .binary_search_by_key(owner, |(of, _)| *of)
                    .is_ok()
            });
        for offset in 0..count {
            let (keys, kinds) = (&table.keys[offset..], &table.kinds[offset..]);
            let (key, kind) = (keys[firsts[0]], kinds[firsts[0]]);
            // Without a branch for each owner, the loads overlap.
            is_uniform = is_uniform
                && self.numbers[key as usize] != self.others
                && firsts.iter().fold(true, |all, &row| {
                    all & (keys[row] == key) & (kinds[row] == kind)
                });
        }
        for offset in (0..count).filter(|_| is_uniform) {
            let (column, kind) = (
                self.numbers[table.keys[firsts[0] + offset] as usize],
                table.kinds[firsts[0] + offset],
            );
            out.fill(
                first,
                kind,
                firsts.iter().map(|row| table.bits[row + offset]),
            );
            self.translator.apply(columns, (column, group), kind, out);
            columns.all[column as usize].log.append(page, out);
        }
        is_uniform
    }

    /// Visits the column, kind and stored value of an owner's attributes. Hidden values come last, and may repeat a column.
    #[inline]
    fn for_each(
        &mut self,
        columns: &mut Columns,
        group: Group,
        owner: u32,
        mut visit: impl FnMut(u32, CellKind, u64),
    ) {
        let table = self.table;
        if let Some(&[start, end]) = self.starts.get(owner as usize..owner as usize + 2) {
            let rows = start as usize..end as usize;
            for ((&key, &kind), &bits) in table.keys[rows.clone()]
                .iter()
                .zip(&table.kinds[rows.clone()])
                .zip(&table.bits[rows])
            {
                let column = self.numbers[key as usize];
                let (kind, bits) = if column == self.others {
                    (CellKind::Nil, 0)
                } else {
                    (kind, bits)
                };
                visit(
                    column,
                    kind,
                    self.translator.value(columns, (column, group), kind, bits),
                );
            }
        }
        let hidden = &table.hidden[table.hidden.partition_point(|(of, _)| *of < owner)..];
        for (_, key) in hidden.iter().take_while(|(of, _)| *of == owner) {
            visit(self.numbers[*key as usize], CellKind::Nil, 0);
        }
    }
}

pub(super) struct LevelReader<'c> {
    own: Vec<OwnColumn<'c>>,
    table: Option<Table<'c>>,
    /// The cells of the owners that are being appended, with their columns; and by column, its position among these or `NONE`.
    buffers: Vec<(u32, RunCells)>,
    buffer_of: Vec<u32>,
}

impl<'c> LevelReader<'c> {
    /// The level's table and its `own_columns` must be loaded. None: a key is not UTF-8.
    pub fn new(chunk: &'c dyn Chunk, level: Level, columns: &mut Columns) -> Option<Self> {
        let mut own = Vec::new();
        for column in own_columns(chunk, level) {
            let cells = chunk.cells(&column)?;
            if !cells.is_empty() || !cells.hidden.is_empty() {
                own.push(OwnColumn::new(columns.number(Name::Of(column)), cells)?);
            }
        }
        let table = match chunk.table(level) {
            Some(table) => Some(Table::new(table, columns)?),
            None => None,
        };
        Some(Self {
            own,
            table,
            buffers: vec![Default::default()],
            buffer_of: vec![NONE; columns.all.len()],
        })
    }

    /// Appends bytes that are equal for two owners of a segment only if their cells are.
    pub fn fingerprint(
        &mut self,
        columns: &mut Columns,
        group: Group,
        owner: u32,
        out: &mut Vec<u8>,
    ) {
        let mut add = |column: u32, kind: CellKind, value: u64| {
            let cell = u128::from(column << 4 | kind as u32) << 64 | u128::from(value);
            out.extend_from_slice(&cell.to_le_bytes()[..12]);
        };
        for column in &mut self.own {
            if let Some((kind, value)) = column.cell(columns, group, owner) {
                add(column.number, kind, value);
            }
        }
        if let Some(table) = &mut self.table {
            table.for_each(columns, group, owner, add);
        }
    }

    /// Appends the cells of owners to their pages, column after column, so that each stays in the CPU's cache.
    pub async fn append(&mut self, columns: &mut Columns, all: &[Placed<'_>], pause: Pause) {
        let cells = &mut self.buffers[0].1;
        for column in &mut self.own {
            let (number, is_of_roots) = (
                column.number as usize,
                columns.all[column.number as usize].name == NESTED_SET_PARENT,
            );
            for &(position, mut owners) in all {
                if is_of_roots && !position.group.has_roots() {
                    columns.all[number].left_out.insert(position.group);
                    // One cell makes the page appear in the column.
                    owners = &owners[..usize::from(position.first == 0)];
                }
                column.gather(columns, (position, owners), cells);
                columns.all[number].log.append(position.page, cells);
            }
            pause().await;
        }
        for &placed in all.iter().filter(|(_, owners)| !owners.is_empty()) {
            self.append_table(columns, placed);
            pause().await;
        }
    }

    fn append_table(
        &mut self,
        columns: &mut Columns,
        placed @ (Position { group, page, first }, owners): Placed<'_>,
    ) {
        let Some(table) = &mut self.table else { return };
        if table.append_uniform(columns, placed, &mut self.buffers[0].1) {
            return;
        }
        let mut used = 0;
        for (&owner, position) in owners.iter().zip(first..) {
            table.for_each(columns, group, owner, |column, kind, value| {
                let buffer = &mut self.buffer_of[column as usize];
                if *buffer == NONE {
                    self.buffers
                        .resize_with(self.buffers.len().max(used + 1), Default::default);
                    (*buffer, self.buffers[used].0) = (used as u32, column);
                    used += 1;
                }
                self.buffers[*buffer as usize].1.push(position, kind, value);
            });
        }
        for (column, cells) in &mut self.buffers[..used] {
            columns.all[*column as usize].log.append(page, cells);
            self.buffer_of[*column as usize] = NONE;
        }
    }
}
