//! Collects the cells of a segment's columns. They stay packed until the segment ends, so a constant costs nothing for each span.

use std::collections::BTreeSet;

use foldhash::HashMap;
use vivace_columns::{CellKind, Pool, Strings, elements_of};

use super::cells::RunCells;
use super::pages::{Group, SortedPages};
use crate::lanes::{put, take};
use crate::projection::limits::{COLUMNS, LONG_VALUE_BYTES};
use crate::projection::name::Name;
use crate::projection::run::Run;

/// The strings of a larger dictionary are not in the CPU's cache.
const PREFETCHED_DICTIONARY_LEN: usize = 4096;

/// Runs in the order in which they came. A page has one for each chunk of the block.
#[derive(Default)]
pub(super) struct RunLog {
    headers: Vec<u8>,
    data: Vec<u8>,
}

/// The stored number of a run's page, and where its header and its data are in the log.
pub(super) type Logged = (u32, u32, u32);

/// Makes room for more bytes with less slack than doubling leaves.
fn reserve(bytes: &mut Vec<u8>, more: usize) {
    if bytes.capacity() - bytes.len() < more {
        bytes.reserve_exact(more + bytes.len() / 4);
    }
}

impl RunLog {
    /// Moves cells to the log.
    pub fn append(&mut self, page: u32, cells: &mut RunCells) {
        if !cells.values.is_empty() {
            if !self.data.is_empty() {
                reserve(&mut self.data, cells.values.len() * 4 + 8);
            }
            reserve(&mut self.headers, 32);
            put(&mut self.headers, page.into());
            cells
                .pack(&mut self.data)
                .write(0, u32::MAX, &mut self.headers);
        }
    }

    fn parse(input: &mut &[u8]) -> Option<(usize, Run)> {
        let (page, flags) = (take(input).ok()?, *input.split_off_first()?);
        Some((page as usize, Run::parse(flags, u32::MAX, input).ok()?))
    }

    /// Returns all runs in the order of their pages.
    pub fn sorted(&self, pages: &SortedPages) -> Option<Vec<Logged>> {
        let (input, mut data, mut all) = (&mut &self.headers[..], 0, Vec::new());
        while !input.is_empty() {
            let header = self.headers.len() - input.len();
            let (page, run) = Self::parse(input)?;
            all.push((pages.numbers[page], header as u32, data));
            data += run.bytes() as u32;
        }
        all.sort_unstable();
        Some(all)
    }

    /// Replaces `cells` with those of some runs.
    pub fn read(&self, runs: &[Logged], cells: &mut RunCells) -> Option<()> {
        cells.clear();
        for &(_, header, data) in runs {
            let (_, run) = Self::parse(&mut &self.headers[header as usize..])?;
            cells.append(&run, &self.data[data as usize..]);
        }
        Some(())
    }

    pub fn memory_bytes(&self) -> usize {
        self.headers.capacity() + self.data.capacity()
    }
}

pub(super) struct ColumnBuilder {
    pub name: Name,
    pub log: RunLog,
    pub strings: Pool,
    /// Each is the code of its kind, and its words as little-endian bytes.
    pub arrays: Pool,
    pub left_out: BTreeSet<Group>,
    /// One entry leaves it out from its first page to its last: it has so few values in each that more would cost as much as they.
    pub is_dropped: bool,
    long_bytes: usize,
}

/// Returns the number of a value, or None if it is new and long, and such values have used up their allowance.
fn intern(pool: &mut Pool, value: &[u8], long_bytes: &mut usize, allowance: usize) -> Option<u32> {
    if value.len() > LONG_VALUE_BYTES {
        if let Some(number) = pool.find(value) {
            return Some(number);
        }
        *long_bytes = Some(*long_bytes + value.len()).filter(|bytes| *bytes <= allowance)?;
    }
    Some(pool.number(value))
}

/// The columns of a segment.
#[derive(Default)]
pub(super) struct Columns {
    pub all: Vec<ColumnBuilder>,
    numbers: HashMap<Name, u32>,
    /// The bytes that long values may take in each column.
    pub long_allowance: usize,
    array: Vec<u8>,
}

impl Columns {
    /// Returns the number of a column.
    pub fn number(&mut self, name: Name) -> u32 {
        *self.numbers.entry(name).or_insert_with_key(|name| {
            self.all.push(ColumnBuilder {
                name: name.clone(),
                log: RunLog::default(),
                strings: Pool::default(),
                arrays: Pool::default(),
                left_out: BTreeSet::new(),
                is_dropped: false,
                long_bytes: 0,
            });
            self.all.len() as u32 - 1
        })
    }

    /// Returns the column of an attribute, or that of `Name::OtherKeys` if it is new and rare. The choice holds for the segment.
    pub fn number_of_key(&mut self, name: Name, is_rare: bool) -> u32 {
        if (is_rare || self.all.len() >= COLUMNS) && !self.numbers.contains_key(&name) {
            let others = self.number(Name::OtherKeys(name.level()));
            return *self.numbers.entry(name).or_insert(others);
        }
        self.number(name)
    }

    pub fn find(&self, name: &Name) -> Option<u32> {
        self.numbers.get(name).copied()
    }

    pub fn memory_bytes(&self) -> usize {
        /// A name and its entry in `numbers`; the end of a value and its entry in a hash table.
        const NAME_BYTES: usize = 96;
        const VALUE_BYTES: usize = 16;
        // The unused capacity of a large buffer is not resident.
        let used = |pool: &Pool| {
            pool.strings().concatenated().0.len() + pool.strings().len() * VALUE_BYTES
        };
        let columns = self.all.iter().map(|one| {
            size_of::<ColumnBuilder>()
                + one.log.memory_bytes()
                + used(&one.strings)
                + used(&one.arrays)
        });
        columns.sum::<usize>() + self.numbers.len() * NAME_BYTES
    }
}

/// Translates the cells of one column or table of a chunk into values of the segment's columns.
pub(super) struct Translator<'c> {
    strings: &'c Strings,
    elements: &'c [u64],
    /// By string: the column that had it last, plus 1, and its number there.
    known: Vec<(u32, u32)>,
}

impl<'c> Translator<'c> {
    pub fn new(strings: &'c Strings, elements: &'c [u64]) -> Self {
        Self {
            strings,
            elements,
            known: vec![(0, 0); strings.len()],
        }
    }

    /// Returns the stored value of a cell. If it is too costly, the column is left out for the group, and the value means nothing.
    #[inline(always)]
    pub fn value(
        &mut self,
        columns: &mut Columns,
        (column, group): (u32, Group),
        kind: CellKind,
        bits: u64,
    ) -> u64 {
        match kind {
            CellKind::String => match self.known.get(bits as usize) {
                Some(&(of, number)) if of == column + 1 => number.into(),
                _ => self.string(columns, (column, group), bits),
            },
            _ if kind.is_array() => self.array(columns, (column, group), kind, bits),
            _ => bits,
        }
    }

    /// Replaces the bits of cells of one kind with their stored values.
    pub fn apply(
        &mut self,
        columns: &mut Columns,
        of: (u32, Group),
        kind: CellKind,
        cells: &mut RunCells,
    ) {
        cells.collapse_constant();
        if kind == CellKind::String && self.known.len() > PREFETCHED_DICTIONARY_LEN {
            for &bits in &cells.values {
                if self
                    .known
                    .get(bits as usize)
                    .is_some_and(|known| known.0 == 0)
                {
                    vivace_model::prefetch_bytes(self.strings.get(bits));
                }
            }
        }
        if kind == CellKind::String || kind.is_array() {
            cells
                .values
                .iter_mut()
                .for_each(|bits| *bits = self.value(columns, of, kind, *bits));
        }
    }

    #[inline(never)]
    fn string(&mut self, columns: &mut Columns, (column, group): (u32, Group), bits: u64) -> u64 {
        let builder = &mut columns.all[column as usize];
        if !builder.left_out.contains(&group)
            && let Some(number) = intern(
                &mut builder.strings,
                self.strings.get(bits),
                &mut builder.long_bytes,
                columns.long_allowance,
            )
        {
            if let Some(known) = self.known.get_mut(bits as usize) {
                *known = (column + 1, number);
            }
            return number.into();
        }
        builder.left_out.insert(group);
        0
    }

    #[inline(never)]
    fn array(
        &mut self,
        columns: &mut Columns,
        (column, group): (u32, Group),
        kind: CellKind,
        bits: u64,
    ) -> u64 {
        if columns.all[column as usize].left_out.contains(&group) {
            return 0;
        }
        columns.array.clear();
        columns.array.push(kind as u8);
        for (element_kind, bits) in elements_of(kind, vivace_columns::words_of(self.elements, bits))
        {
            if kind == CellKind::Several {
                columns.array.extend((element_kind as u64).to_le_bytes());
            }
            let value = self.value(columns, (column, group), element_kind, bits);
            columns.array.extend(value.to_le_bytes());
        }
        let builder = &mut columns.all[column as usize];
        let number = intern(
            &mut builder.arrays,
            &columns.array,
            &mut builder.long_bytes,
            columns.long_allowance,
        );
        builder.left_out.extend(number.is_none().then_some(group));
        number.unwrap_or(0).into()
    }
}
