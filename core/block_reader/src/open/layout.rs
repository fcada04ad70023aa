//! Row groups, chunks and pages: where they lie.

use std::ops::Range;

use vivace_model::TraceId;

use crate::page::Codec;

/// A page and the first of its rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageAt {
    pub offset: u64,
    /// Header included.
    pub bytes: u32,
    /// Counted from the start of the row group.
    pub first_row: u32,
}

/// A column of a row group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    pub codec: Codec,
    /// Where its pages begin, the dictionary first.
    pub start: u64,
    pub bytes: u64,
    /// Bytes of its pages before compression, as the footer says; at most 4 GiB.
    pub uncompressed: u32,
    /// Level slots.
    pub slots: u64,
    /// Those of them without a value, by the statistics of the footer.
    pub nulls: Option<u64>,
    /// Of booleans: the statistics say that none is true.
    pub is_all_false: bool,
    /// Data pages in `RowGroup::pages`; empty when the file has no offset index for it.
    pub(crate) pages: Range<u32>,
    /// Where the column index is, for those who want the bounds of pages.
    pub column_index: Option<Range<u64>>,
}

/// A row group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowGroup {
    pub rows: u32,
    /// By leaf.
    pub chunks: Vec<Chunk>,
    pub(crate) pages: Vec<PageAt>,
    /// A lower bound of its trace ids, if known.
    pub(crate) first_id: Option<TraceId>,
    /// An upper bound of its trace ids, if known.
    pub(crate) last_id: Option<TraceId>,
    /// Bounds of the trace ids of each page of `TraceID`; empty when not known.
    pub(crate) page_ids: Vec<(TraceId, TraceId)>,
}

impl PageAt {
    pub fn range(&self) -> Range<u64> {
        self.offset..self.offset + u64::from(self.bytes)
    }
}

impl Chunk {
    /// No slot has a value: it can be done without reading the chunk.
    pub fn all_null(&self) -> bool {
        self.nulls == Some(self.slots)
    }

    pub fn range(&self) -> Range<u64> {
        self.start..self.start + self.bytes
    }
}

impl RowGroup {
    /// Data pages of a chunk; none when the file has no offset index for it.
    pub fn pages(&self, chunk: &Chunk) -> &[PageAt] {
        let range = chunk.pages.start as usize..chunk.pages.end as usize;
        self.pages.get(range).unwrap_or_default()
    }

    /// The rows of data page `number` of a chunk.
    pub(crate) fn page_rows(&self, chunk: &Chunk, number: usize) -> Range<u32> {
        let pages = self.pages(chunk);
        let start = pages.get(number).map_or(self.rows, |page| page.first_row);
        let end = pages
            .get(number + 1)
            .map_or(self.rows, |next| next.first_row);
        start..end
    }

    /// From the first chunk to the last.
    pub fn range(&self) -> Range<u64> {
        let start = self.chunks.iter().map(|chunk| chunk.start).min();
        let end = self.chunks.iter().map(|chunk| chunk.range().end).max();
        start.unwrap_or(0)..end.unwrap_or(0)
    }

    /// Whether it can have one of some traces, these ascending.
    pub fn may_have_any(&self, ids: &[TraceId]) -> bool {
        let before = ids.partition_point(|id| Some(*id) < self.first_id);
        ids.get(before).is_some_and(|id| self.may_have(*id))
    }

    /// The rows of each page of trace ids that can have one of some traces, these ascending. All rows where pages have no bounds.
    pub fn rows_with_any(&self, ids: &[TraceId]) -> Vec<Range<u32>> {
        if !self.may_have_any(ids) {
            return Vec::new();
        }
        let Some(chunk) = self.chunks.first().filter(|_| !self.page_ids.is_empty()) else {
            return std::iter::once(0..self.rows).collect();
        };
        let has_any = |(first, last): &(TraceId, TraceId)| {
            let before = ids.partition_point(|id| id < first);
            ids.get(before).is_some_and(|id| id <= last)
        };
        let pages = self.page_ids.iter().enumerate();
        let pages = pages.filter(|(_, bounds)| has_any(bounds));
        pages.map(|(page, _)| self.page_rows(chunk, page)).collect()
    }

    /// Whether it can have the trace.
    pub(crate) fn may_have(&self, id: TraceId) -> bool {
        self.first_id.is_none_or(|first| first <= id) && self.last_id.is_none_or(|last| id <= last)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + self.chunks.capacity() * size_of::<Chunk>()
            + self.pages.capacity() * size_of::<PageAt>()
            + self.page_ids.capacity() * size_of::<(TraceId, TraceId)>()
    }
}
