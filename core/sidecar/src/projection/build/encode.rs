//! Encodes one column of a segment: a run for each page, and dictionaries with only the values that these runs have.

use std::ops::Range;

use vivace_columns::CellKind;
use vivace_pause::Pause;

use super::cells::RunCells;
use super::column::ColumnBuilder;
use super::pages::{Group, SortedPages};
use crate::lanes::{Packer, put};
use crate::limits::LANE_BYTES;
use crate::projection::dictionary::DictionaryWriter;
use crate::projection::limits::{
    DICTIONARY_BYTES, INLINE_DICTIONARY_BYTES, INLINE_VALUE_BYTES, SHARED_DICTIONARY_BYTES,
};
use crate::projection::name::Name;
use crate::projection::run::{LEFT_OUT, NEXT_DICTIONARY, kind_of};
use crate::writer::SectionParts;

/// What a column takes for one group.
pub(super) struct GroupCost {
    pub group: Group,
    pub values: usize,
    /// With its share of the dictionaries, once the column is encoded.
    pub bytes: usize,
    /// What it has added to dictionaries, before compression.
    dictionary_bytes: usize,
}

#[derive(Default)]
pub(super) struct EncodedColumn {
    /// The stored and the decoded size of each dictionary.
    dictionary_sizes: Vec<[usize; 2]>,
    dictionaries: Vec<u8>,
    values: Vec<u8>,
    entries: Vec<u8>,
    next_page: u32,
    pub costs: Vec<GroupCost>,
}

/// Gives a column's strings and arrays their numbers in the current dictionary.
struct Renumbering<'c> {
    column: &'c ColumnBuilder,
    writer: DictionaryWriter,
    /// Counts the dictionaries from 1.
    generation: u32,
    /// By the builder's number: the last dictionary that has the value, and its number there.
    strings: Vec<(u32, u32)>,
    arrays: Vec<(u32, u32)>,
}

impl Renumbering<'_> {
    #[inline]
    fn string(&mut self, old: u64) -> Option<u64> {
        let known = self.strings.get_mut(old as usize)?;
        if known.0 != self.generation {
            *known = (
                self.generation,
                self.writer
                    .add_string(self.column.strings.strings().get(old as usize)?),
            );
        }
        Some(known.1.into())
    }

    fn array(&mut self, old: usize) -> Option<u64> {
        if self.arrays.get(old)?.0 != self.generation {
            let (&kind, bytes) = self.column.arrays.strings().get(old)?.split_first()?;
            let mut words: Vec<u64> = bytes
                .as_chunks()
                .0
                .iter()
                .copied()
                .map(u64::from_le_bytes)
                .collect();
            for at in 0..words.len() {
                let is_string = match kind_of(kind.into()) {
                    CellKind::Several => at % 2 == 1 && kind_of(words[at - 1]) == CellKind::String,
                    kind => kind == CellKind::StringArray,
                };
                if is_string {
                    words[at] = self.string(words[at])?;
                }
            }
            self.arrays[old] = (self.generation, self.writer.add_array(&words));
        }
        Some(self.arrays[old].1.into())
    }

    fn apply(&mut self, cells: &mut RunCells) -> Option<()> {
        if self.strings.is_empty() && self.arrays.is_empty() {
            return Some(());
        }
        for (kind, value) in cells.iter_mut() {
            match kind_of(kind) {
                CellKind::String => *value = self.string(*value)?,
                kind if kind.is_array() => *value = self.array(*value as usize)?,
                _ => {}
            }
        }
        Some(())
    }
}

impl EncodedColumn {
    /// The error has the groups that make a dictionary too large to be read.
    pub async fn new(
        column: &ColumnBuilder,
        pages: &SortedPages,
        packer: &mut Packer,
        pause: Pause,
    ) -> Option<Result<Self, Vec<Group>>> {
        let (mut encoded, mut cells) = (Self::default(), RunCells::default());
        let [strings, arrays] =
            [&column.strings, &column.arrays].map(|pool| vec![(0, 0); pool.strings().len()]);
        let mut numbers = Renumbering {
            column,
            writer: DictionaryWriter::default(),
            generation: 1,
            strings,
            arrays,
        };
        let mut left_out: Option<Range<u32>> = None;
        for runs in column.log.sorted(pages)?.chunk_by(|a, b| a.0 == b.0) {
            let (page, group) = (runs[0].0, pages.groups[runs[0].0 as usize]);
            if column.is_dropped
                || matches!(column.name, Name::OtherKeys(_))
                || column.left_out.contains(&group)
            {
                // Within a group, one entry also covers the pages without the column.
                encoded.leave_out(left_out.take_if(|range| {
                    !column.is_dropped
                        && range.end < page
                        && pages.groups[range.end as usize - 1] != group
                }));
                left_out.get_or_insert(page..page).end = page + 1;
                continue;
            }
            encoded.leave_out(left_out.take());
            let mut limit = DICTIONARY_BYTES;
            if encoded.costs.last().is_none_or(|cost| cost.group != group) {
                encoded.costs.push(GroupCost {
                    group,
                    values: 0,
                    bytes: 0,
                    dictionary_bytes: 0,
                });
                limit = SHARED_DICTIONARY_BYTES;
            }
            let is_next = numbers.writer.decoded_bytes >= limit && !column.name.is_of_table();
            if is_next {
                encoded.end_dictionary(&mut numbers, packer);
            }
            let before = (encoded.bytes(), numbers.writer.decoded_bytes);
            column.log.read(runs, &mut cells)?;
            numbers.apply(&mut cells)?;
            // A word of an array can take 10 bytes in its lane.
            if numbers.writer.decoded_bytes >= LANE_BYTES / 10 * 8 {
                return Some(Err(if column.name.is_of_table() {
                    pages.groups.clone()
                } else {
                    vec![group]
                }));
            }
            encoded.begin_entry(page..page + 1);
            let run = cells.pack(&mut encoded.values);
            run.write(
                if is_next { NEXT_DICTIONARY } else { 0 },
                pages.owners[page as usize],
                &mut encoded.entries,
            );
            let (bytes, cost) = (encoded.bytes(), encoded.costs.last_mut()?);
            cost.values += run.count as usize;
            cost.bytes += bytes - before.0;
            cost.dictionary_bytes += numbers.writer.decoded_bytes - before.1;
            pause().await;
        }
        encoded.leave_out(left_out);
        encoded.end_dictionary(&mut numbers, packer);
        let decoded: usize = encoded.costs.iter().map(|cost| cost.dictionary_bytes).sum();
        for cost in &mut encoded.costs {
            cost.bytes += cost.dictionary_bytes * encoded.dictionaries.len() / decoded.max(1);
        }
        encoded.values.shrink_to_fit();
        Some(Ok(encoded))
    }

    fn begin_entry(&mut self, pages: Range<u32>) {
        put(&mut self.entries, (pages.start - self.next_page).into());
        self.next_page = pages.end;
    }

    fn leave_out(&mut self, pages: Option<Range<u32>>) {
        if let Some(pages) = pages {
            self.begin_entry(pages.clone());
            self.entries.push(LEFT_OUT);
            put(&mut self.entries, pages.len() as u64 - 1);
        }
    }

    fn end_dictionary(&mut self, numbers: &mut Renumbering<'_>, packer: &mut Packer) {
        let (writer, start) = (std::mem::take(&mut numbers.writer), self.dictionaries.len());
        let decoded = writer.decoded_bytes;
        writer.finish(packer, &mut self.dictionaries);
        self.dictionary_sizes
            .push([self.dictionaries.len() - start, decoded]);
        numbers.generation += 1;
    }

    pub fn bytes(&self) -> usize {
        self.dictionaries.len() + self.values.len() + self.entries.len()
    }

    /// Appends the column's record to `records`, and what does not fit into it to `data`.
    pub fn write(self, name: &[u8], records: &mut Vec<u8>, data: &mut SectionParts) {
        let mut directory = Vec::new();
        put(&mut directory, self.dictionary_sizes.len() as u64);
        self.dictionary_sizes
            .as_flattened()
            .iter()
            .for_each(|size| put(&mut directory, *size as u64));
        for (bytes, limit) in [
            (self.dictionaries, INLINE_DICTIONARY_BYTES),
            (self.values, INLINE_VALUE_BYTES),
        ] {
            if bytes.len() <= limit {
                put(&mut directory, 0);
                put(&mut directory, bytes.len() as u64);
                directory.extend(bytes);
            } else {
                put(&mut directory, data.bytes() as u64 + 1);
                data.push(bytes);
            }
        }
        directory.extend(self.entries);
        for part in [name, &directory] {
            put(records, part.len() as u64);
            records.extend_from_slice(part);
        }
    }
}
