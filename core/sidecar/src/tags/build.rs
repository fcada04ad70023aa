//! Collects the names and values of a block.

use std::sync::Arc;

use foldhash::HashMap;
use vivace_block::WellKnown;
use vivace_block_reader::{OpenBlock, Ranges};
use vivace_columns::{CellKind, Chunk, Column, Level, LoadError, Strings, elements_of, spans_in};
use vivace_engine::{Tag, number_tag, text_tag};
use vivace_pause::Pause;
use vivace_sort::ColdSort;
use vivace_traceql::Intrinsic;

use super::encoding::{INTRINSICS, LEVELS, compress, field_record, name_records};
use super::limits::{
    self, BYTES_PER_SPAN, COLLECTED_BYTES, ENTRY_BYTES, FIELD_BYTES_PER_VALUE, FIELD_VALUES,
    FIELD_VALUES_LEAST, INLINE_BYTES, NAME_BYTES, SPANS_PER_VALUE, VALUES_PER_PAUSE,
};
use super::{NAMES, Names, VALUES, is_service_name};
use crate::distinct::{Cell, RecentCells, column_slots};
use crate::section::{ChunkAt, Failure, SectionBuilder};
use crate::writer::Sections;

/// Builds [`NAMES`] and [`VALUES`].
#[derive(Default)]
pub struct TagsBuilder {
    names: Names,
    name_count: usize,
    name_bytes: usize,
    /// Positions in `fields`.
    numbers: HashMap<Column, usize>,
    /// None: the field has too many values.
    fields: Vec<Option<Distinct>>,
    /// Of `fields`.
    bytes: usize,
    /// Of the block.
    spans: u64,
    row_group: u32,
}

/// The values of a field, each with its first row group.
#[derive(Default)]
struct Distinct {
    texts: HashMap<Box<[u8]>, u32>,
    numbers: HashMap<(CellKind, u64), u32>,
    text_bytes: usize,
}

impl Distinct {
    fn len(&self) -> usize {
        self.texts.len() + self.numbers.len()
    }

    fn sorted(self) -> Vec<(u32, Tag)> {
        let texts = self.texts.iter();
        let texts = texts.filter_map(|(text, first)| Some((*first, text_tag(text)?)));
        let numbers = self.numbers.iter();
        let numbers =
            numbers.filter_map(|(&(kind, bits), first)| Some((*first, number_tag(kind, bits)?)));
        let mut all: Vec<_> = texts.chain(numbers).collect();
        all.sort_unstable();
        all
    }
}

impl TagsBuilder {
    fn has_too_many_names(&self) -> bool {
        self.name_count > limits::NAMES || self.name_bytes > NAME_BYTES
    }

    fn add_name(&mut self, level: Level, name: &str) {
        let is_full = self.has_too_many_names();
        let names = &mut self.names.levels[level as usize];
        if !is_full && !names.contains_key(name) {
            names.insert(name.into(), self.row_group);
            self.name_count += 1;
            self.name_bytes += name.len();
        }
    }

    /// The position of a field whose values are still collected.
    fn field(&mut self, column: Column) -> Option<usize> {
        let number = *self.numbers.entry(column).or_insert_with(|| {
            self.fields.push(Some(Distinct::default()));
            self.fields.len() - 1
        });
        self.fields[number].is_some().then_some(number)
    }

    /// Adds a value, or the elements of an array, which are `words`. False: the field has too many values.
    #[inline(never)]
    fn add(
        &mut self,
        field: usize,
        (key, kind, bits): Cell,
        (words, strings): (&[u64], &Strings),
        recent: &mut RecentCells,
    ) -> bool {
        if !kind.is_array() {
            self.add_scalar(field, kind, bits, strings);
        }
        for (kind, bits) in elements_of(kind, words) {
            if recent.insert((key, kind, bits)) {
                self.add_scalar(field, kind, bits, strings);
            }
        }
        self.fields[field].is_some()
    }

    fn add_scalar(&mut self, field: usize, kind: CellKind, bits: u64, strings: &Strings) {
        let Some(Some(distinct)) = self.fields.get_mut(field) else {
            return;
        };
        let text_bytes = match kind {
            CellKind::Nil => return,
            CellKind::String => {
                let text = strings.get(bits);
                if distinct.texts.contains_key(text) {
                    return;
                }
                distinct.texts.insert(text.into(), self.row_group);
                text.len()
            }
            _ if distinct.numbers.contains_key(&(kind, bits)) => return,
            _ => {
                distinct.numbers.insert((kind, bits), self.row_group);
                0
            }
        };
        distinct.text_bytes += text_bytes;
        self.bytes += text_bytes + ENTRY_BYTES;
        let most = (self.spans / SPANS_PER_VALUE) as usize;
        let most = most.clamp(FIELD_VALUES_LEAST, FIELD_VALUES);
        if distinct.len() > most || distinct.text_bytes > most * FIELD_BYTES_PER_VALUE {
            self.give_up(field);
        } else if self.bytes > COLLECTED_BYTES {
            self.give_up_largest();
        }
    }

    fn give_up(&mut self, field: usize) {
        if let Some(distinct) = self.fields[field].take() {
            self.bytes -= distinct.text_bytes + distinct.len() * ENTRY_BYTES;
        }
    }

    /// Frees a quarter of the memory.
    #[cold]
    fn give_up_largest(&mut self) {
        let mut fields: Vec<usize> = (0..self.fields.len()).collect();
        let bytes = |one: &Distinct| one.text_bytes + one.len() * ENTRY_BYTES;
        fields.cold_sort_by_key(|&field| self.fields[field].as_ref().map(bytes));
        while self.bytes > COLLECTED_BYTES / 4 * 3
            && let Some(field) = fields.pop()
        {
            self.give_up(field);
        }
    }

    async fn add_columns(
        &mut self,
        chunk: &mut dyn Chunk,
        mut columns: Vec<Column>,
        pause: Pause,
    ) -> Result<(), LoadError> {
        columns.retain(|column| self.field(column.clone()).is_some());
        chunk.load(&columns, None).await?;
        for column in columns {
            let (Some(cells), Some(field)) = (chunk.cells(&column), self.field(column)) else {
                continue;
            };
            let recent = &mut RecentCells::new(column_slots(cells));
            for (cell, &bits) in cells.bits.iter().enumerate() {
                let kind = cells.kind(cell);
                if recent.insert((0, kind, bits))
                    && !self.add(
                        field,
                        (0, kind, bits),
                        (cells.array(bits), &cells.strings),
                        recent,
                    )
                {
                    break;
                }
            }
            pause().await;
        }
        Ok(())
    }

    /// Attributes without a column of their own.
    async fn add_table(&mut self, chunk: &dyn Chunk, level: Level, pause: Pause) {
        let Some(table) = chunk.table(level) else {
            return;
        };
        let field_of = |key: u64| {
            // No query can name a key that is not UTF-8.
            let key = str::from_utf8(table.key_strings.get(key)).ok()?;
            let is_name = self.names.may_have(level, key);
            is_name.then(|| self.field(Column::Attribute(level, key.into())))?
        };
        let mut fields: Vec<_> = (0..table.key_strings.len() as u64).map(field_of).collect();
        let recent = &mut RecentCells::new(table.bits.len());
        let steps = (table.keys.chunks(VALUES_PER_PAUSE))
            .zip(table.kinds.chunks(VALUES_PER_PAUSE))
            .zip(table.bits.chunks(VALUES_PER_PAUSE));
        for ((keys, kinds), bits) in steps {
            let cells = keys
                .iter()
                .zip(kinds)
                .zip(bits)
                .map(|((&key, &kind), &bits)| (key, kind, bits));
            for at in recent.filter(cells, |key| {
                fields.get(key as usize).is_some_and(Option::is_some)
            }) {
                let (key, kind, bits) = (keys[at as usize], kinds[at as usize], bits[at as usize]);
                if let Some(&Some(field)) = fields.get(key as usize)
                    && !self.add(
                        field,
                        (key, kind, bits),
                        (table.array(bits), &table.strings),
                        recent,
                    )
                {
                    fields[key as usize] = None;
                }
            }
            pause().await;
        }
    }

    /// The record of each low-cardinality field: those that are asked for most come first, then the smallest.
    async fn records(&mut self, pause: Pause) -> Vec<Vec<u8>> {
        let mut records = Vec::new();
        for (column, field) in std::mem::take(&mut self.numbers) {
            let Some(distinct) = self.fields[field].take() else {
                continue;
            };
            let rank = match &column {
                Column::Attribute(level, key) if is_service_name(*level, key) => 0,
                Column::Intrinsic(Intrinsic::Name) => 1,
                _ => 2,
            };
            let record = field_record(&column, &distinct.sorted());
            records.extend(record.map(|record| (rank, record.len(), record)));
            pause().await;
        }
        records.sort_unstable();
        records.into_iter().map(|(_, _, record)| record).collect()
    }
}

impl SectionBuilder for TagsBuilder {
    async fn start_row_group(
        &mut self,
        block: &Arc<OpenBlock>,
        row_group: usize,
        _: &dyn Ranges,
        _: Pause,
    ) -> Result<(), Failure> {
        self.row_group = row_group as u32;
        if row_group == 0 {
            let groups = block.row_groups().iter().enumerate();
            let spans = groups.map(|(number, group)| spans_in(block, number, &(0..group.rows)));
            self.spans = spans.sum();
        }
        Ok(())
    }

    async fn chunk(
        &mut self,
        _: &ChunkAt,
        chunk: &mut dyn Chunk,
        _: &mut Sections,
        pause: Pause,
    ) -> Result<(), Failure> {
        let service = Column::Attribute(Level::Resource, WellKnown::ServiceName.attribute().into());
        let mut columns = Vec::from(INTRINSICS.map(Column::Intrinsic));
        columns.push(service.clone());
        for level in LEVELS {
            if self.has_too_many_names() {
                return Ok(());
            }
            let keys = chunk.keys(level).await?;
            keys.iter().for_each(|key| self.add_name(level, key));
            let named = chunk.named(level);
            let named: Vec<Column> = named.iter().flat_map(Column::of_field).collect();
            let mut needs_table = false;
            for key in keys.iter().take(limits::NAMES) {
                let column = Column::Attribute(level, (**key).into());
                if !named.contains(&column) {
                    let field = self.numbers.get(&column);
                    needs_table |= field.is_none_or(|&field| self.fields[field].is_some());
                } else if column != service {
                    columns.push(column);
                }
            }
            if needs_table {
                chunk.load_table(level, None).await?;
                self.add_table(chunk, level, pause).await;
            }
        }
        Ok(self.add_columns(chunk, columns, pause).await?)
    }

    async fn finish(mut self, out: &mut Sections, pause: Pause) {
        if self.has_too_many_names() {
            return;
        }
        match compress(&name_records(&self.names)) {
            Some(names) if names.len() <= INLINE_BYTES => out.push_inline(NAMES, &names),
            Some(names) => out.push(NAMES, &names),
            None => {}
        }
        let most = ((self.spans * BYTES_PER_SPAN) as usize).min(limits::SECTION_BYTES);
        let (mut inline, mut other) = (Vec::new(), Vec::new());
        for record in self.records(pause).await {
            if inline.len() + record.len() <= INLINE_BYTES {
                inline.extend(record);
            } else if other.len() + record.len() <= most {
                other.extend(record);
            }
        }
        if let Some(section) = compress(&inline) {
            out.push_inline(VALUES[0], &section);
        }
        if let Some(section) = compress(&other).filter(|_| !other.is_empty()) {
            out.push(VALUES[1], &section);
        }
    }

    fn memory_bytes(&self) -> usize {
        let fields = self.fields.capacity() * (size_of::<Distinct>() + ENTRY_BYTES);
        self.bytes + 2 * self.name_bytes + self.name_count * ENTRY_BYTES + fields
    }
}
