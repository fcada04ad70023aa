//! Hashes the values of chunks.

use vivace_columns::{
    AttributeTable, CellKind, Cells, Chunk, Column, Level, LoadError, Strings, elements_of,
};
use vivace_pause::Pause;

use super::filter::page_of;
use super::limits::VALUES_PER_PAUSE;
use super::term::{INTRINSICS, Key, Term};
use crate::distinct::{RecentCells, column_slots};

/// Terms are collected in ranges of hashes, each of which is sorted without a pause. Divides `BUCKETS`.
pub(super) const RANGES: usize = 16;

const LEVELS: [Level; 5] = [
    Level::Resource,
    Level::Scope,
    Level::Span,
    Level::Event,
    Level::Link,
];

/// The terms of the current granule, unsorted and with duplicates.
#[derive(Default)]
pub(super) struct Collector {
    pub ranges: [Vec<Term>; RANGES],
}

/// What the bits of cells refer to.
struct Source<'c> {
    strings: &'c Strings,
    /// By key number.
    keys: Vec<Key>,
    /// By key number: its own term was added.
    is_present: Vec<bool>,
    recent: RecentCells,
}

impl<'c> Source<'c> {
    fn new(strings: &'c Strings, keys: Vec<Key>, cells: usize) -> Self {
        Self {
            strings,
            is_present: vec![false; keys.len()],
            keys,
            recent: RecentCells::new(cells),
        }
    }
}

impl Collector {
    pub fn len(&self) -> usize {
        self.ranges.iter().map(Vec::len).sum()
    }

    pub fn memory_bytes(&self) -> usize {
        let terms: usize = self.ranges.iter().map(Vec::capacity).sum();
        terms * size_of::<Term>()
    }

    /// Adds everything that is indexed: generic attributes, attributes with columns of their own, and intrinsics.
    pub async fn add_chunk(
        &mut self,
        chunk: &mut dyn Chunk,
        pause: Pause,
    ) -> Result<(), LoadError> {
        let mut columns = Vec::from(INTRINSICS.map(Column::Intrinsic));
        for level in LEVELS {
            chunk.load_table(level, None).await?;
            if let Some(table) = chunk.table(level) {
                self.add_table(table, pause).await;
            }
            columns.extend(chunk.named(level).iter().flat_map(Column::of_field));
        }
        chunk.load(&columns, None).await?;
        for column in &columns {
            if let (Some(key), Some(cells)) = (Key::of_column(column), chunk.cells(column)) {
                self.add_cells(key, cells, pause).await;
            }
        }
        Ok(())
    }

    async fn add_table(&mut self, table: &AttributeTable, pause: Pause) {
        let names = (0..table.key_strings.len() as u64).map(|key| table.key_strings.get(key));
        let keys = names.map(|name| Key::of_attribute(table.level, name));
        let mut source = Source::new(&table.strings, keys.collect(), table.bits.len());
        let steps = (table.keys.chunks(VALUES_PER_PAUSE))
            .zip(table.kinds.chunks(VALUES_PER_PAUSE))
            .zip(table.bits.chunks(VALUES_PER_PAUSE));
        for ((keys, kinds), bits) in steps {
            let cells = keys
                .iter()
                .zip(kinds)
                .zip(bits)
                .map(|((&key, &kind), &bits)| (key, kind, bits));
            for at in source.recent.filter(cells, |_| true) {
                let (key, kind, bits) = (keys[at as usize], kinds[at as usize], bits[at as usize]);
                self.add(&mut source, key, (kind, bits), || table.array(bits));
            }
            pause().await;
        }
    }

    async fn add_cells(&mut self, key: Key, cells: &Cells, pause: Pause) {
        let mut source = Source::new(&cells.strings, Vec::from([key]), column_slots(cells));
        for (step, bits) in cells.bits.chunks(VALUES_PER_PAUSE).enumerate() {
            let cell = |at: usize| (0, cells.kind(step * VALUES_PER_PAUSE + at), bits[at]);
            for at in source.recent.filter((0..bits.len()).map(cell), |_| true) {
                let (_, kind, bits) = cell(at as usize);
                self.add(&mut source, 0, (kind, bits), || cells.array(bits));
            }
            pause().await;
        }
    }

    #[inline]
    fn add<'c>(
        &mut self,
        source: &mut Source<'c>,
        key: u32,
        (kind, bits): (CellKind, u64),
        array: impl FnOnce() -> &'c [u64],
    ) {
        self.add_new(source, key, kind, bits);
        if kind.is_array() {
            for (kind, bits) in elements_of(kind, array()) {
                if source.recent.insert((key, kind, bits)) {
                    self.add_new(source, key, kind, bits);
                }
            }
        }
    }

    fn add_new(&mut self, source: &mut Source<'_>, number: u32, kind: CellKind, bits: u64) {
        let number = number as usize;
        let Some(&key) = source.keys.get(number).filter(|_| kind != CellKind::Nil) else {
            return;
        };
        if !std::mem::replace(&mut source.is_present[number], true) {
            self.push(key.present());
        }
        self.push(match kind {
            CellKind::String => key.text(source.strings.get(bits)),
            CellKind::Int | CellKind::Duration => key.int(bits.cast_signed()),
            CellKind::Float => key.float(f64::from_bits(bits)),
            CellKind::Bool => key.bool(bits != 0),
            CellKind::SpanId => key.text(&hex(bits)),
            _ => return,
        });
    }

    fn push(&mut self, term: Term) {
        self.ranges[page_of(term, RANGES)].push(term);
    }
}

/// A span ID as queries write it.
fn hex(id: u64) -> [u8; 16] {
    std::array::from_fn(|digit| b"0123456789abcdef"[(id >> (60 - 4 * digit) & 15) as usize])
}
