//! The pages of trace ids, for those who read nothing else of a block.

use std::ops::{Range, RangeInclusive};

use vivace_model::TraceId;

use super::{OpenBlock, RowGroup};
use crate::row::Places;

impl RowGroup {
    /// The rows of each page of trace ids, and bounds of their ids. Where a page has none, they are those of the row group or of all ids.
    pub fn id_pages(&self) -> impl Iterator<Item = (Range<u32>, RangeInclusive<TraceId>)> {
        let first = self.first_id.unwrap_or_default();
        let last = self.last_id.unwrap_or(TraceId([u8::MAX; 16]));
        let chunk = self.chunks.first();
        let count = chunk.map_or(0, |chunk| self.pages(chunk).len());
        (0..count.max(1)).map(move |number| {
            let rows = chunk.map_or(0..self.rows, |chunk| match count {
                0 => 0..self.rows,
                _ => self.page_rows(chunk, number),
            });
            let (first, last) = self.page_ids.get(number).copied().unwrap_or((first, last));
            (rows, first..=last)
        })
    }

    /// Without other columns and without the bounds of pages. `is_read`: with the locations of pages.
    fn only_ids(&self, is_read: bool) -> Self {
        let chunk = self.chunks.first().filter(|_| is_read);
        let pages = chunk.map_or(&[][..], |chunk| self.pages(chunk));
        let chunk = chunk.map(|chunk| super::Chunk {
            pages: 0..pages.len() as u32,
            ..chunk.clone()
        });
        Self {
            rows: self.rows,
            chunks: chunk.into_iter().collect(),
            pages: pages.to_vec(),
            first_id: self.first_id,
            last_id: self.last_id,
            page_ids: Vec::new(),
        }
    }
}

impl OpenBlock {
    /// The same block with `TraceID` as its only leaf, which can be read in the row groups that are `wanted`. It is small enough to
    /// keep one for each of many blocks.
    pub fn only_ids(&self, wanted: &dyn Fn(usize) -> bool) -> Self {
        let leaves: Vec<_> = self.leaves.first().cloned().into_iter().collect();
        let groups = self.groups.iter().enumerate();
        let groups = groups.map(|(number, group)| group.only_ids(wanted(number)));
        Self {
            file: self.file.clone(),
            format: self.format,
            places: Places::new(&leaves, &[]),
            leaves,
            groups: groups.collect(),
            bytes_read: 0,
            requests: 0,
        }
    }
}
