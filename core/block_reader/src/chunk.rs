//! Reads rows of a column out of bytes that are there.

use std::cell::{Cell, OnceCell};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use vivace_block::schema::Physical;
use vivace_boxed::boxed;
use vivace_pause::Pause;

use crate::error::{Corrupt, Malformed};
use crate::fetch::Fetched;
use crate::kept::Content;
use crate::limits::{RESERVED_SLOTS, WHOLE_DICTIONARY_BYTES};
use crate::open::{Chunk, Leaf, PageAt, RowGroup};
use crate::page::{
    Beside, Codec, ColumnPage, Header, MarkedPage, PageKind, RawPage, RowRange, Wanted, dictionary,
    dictionary_with_pauses, picked_entries,
};
use crate::thrift::Decoded;
use crate::values::{Budget, Dictionary};

/// How much is decoded between two pauses, cut at pages.
pub const SLOTS_PER_PAUSE: usize = 50_000;

/// One column of a row group whose bytes were fetched.
///
/// Rows are counted from the start of the row group. Asking for the rows of one page after the other decompresses each
/// page once; values of pages that were not asked for are never looked at.
pub struct ColumnReader<'a> {
    leaf: &'a Leaf,
    group: &'a RowGroup,
    chunk: &'a Chunk,
    fetched: &'a Fetched,
    dictionary: OnceCell<Arc<Dictionary>>,
    /// Whether another reader goes on with `last`.
    keeps: bool,
    /// The page that was read last and has more rows, with its offset.
    last: Cell<Option<(u64, RawPage)>>,
}

/// What a reader leaves to the next one of the same column.
#[derive(Default)]
pub(crate) struct KeptColumn {
    last: Option<(u64, RawPage)>,
    dictionary: Option<Arc<Dictionary>>,
}

impl KeptColumn {
    /// Whether the dictionary is decoded, so that its bytes are not needed again.
    pub(crate) fn has_dictionary(&self) -> bool {
        self.dictionary.is_some()
    }

    /// For the next reader. The dictionary also stays here, whatever becomes of that reader.
    pub(crate) fn lend(&mut self) -> Self {
        Self {
            last: self.last.take(),
            dictionary: self.dictionary.clone(),
        }
    }
}

/// The dictionary's bytes, when the offset index tells where they end.
fn dictionary_range(group: &RowGroup, chunk: &Chunk) -> Option<Range<u64>> {
    let first = group.pages(chunk).first()?;
    (chunk.start < first.offset).then_some(chunk.start..first.offset)
}

/// The pages with any of the rows, by the offset index.
fn pages_of(pages: &[PageAt], rows: &Range<u32>) -> Range<usize> {
    let from = pages.partition_point(|page| page.first_row <= rows.start);
    let to = pages.partition_point(|page| page.first_row < rows.end);
    from.saturating_sub(1)..to
}

/// What has to be there to read rows of a chunk.
pub(crate) fn wanted(
    group: &RowGroup,
    chunk: &Chunk,
    rows: &Range<u32>,
    out: &mut Vec<Range<u64>>,
) {
    let pages = group.pages(chunk);
    if pages.is_empty() {
        out.push(chunk.range());
        return;
    }
    out.extend(dictionary_range(group, chunk));
    let pages = pages.get(pages_of(pages, rows)).unwrap_or_default();
    out.extend(pages.iter().map(PageAt::range));
}

impl<'a> ColumnReader<'a> {
    pub(crate) fn new(
        leaf: &'a Leaf,
        group: &'a RowGroup,
        chunk: &'a Chunk,
        fetched: &'a Fetched,
    ) -> Self {
        Self {
            leaf,
            group,
            chunk,
            fetched,
            dictionary: OnceCell::new(),
            keeps: false,
            last: Cell::default(),
        }
    }

    /// Goes on where another reader of the column stopped: pages that have rows for both are decompressed once.
    pub(crate) fn going_on(mut self, kept: KeptColumn) -> Self {
        self.dictionary = kept.dictionary.map_or_else(OnceCell::new, OnceCell::from);
        self.keeps = true;
        self.last.set(kept.last);
        self
    }

    /// For the next reader.
    pub(crate) fn kept(self) -> KeptColumn {
        KeptColumn {
            last: self.last.into_inner(),
            dictionary: self.dictionary.into_inner(),
        }
    }

    /// The rows of each page that has any of these rows; one range when the file has no offset index for the column.
    pub fn page_rows(&self, rows: Range<u32>) -> Vec<Range<u32>> {
        let pages = self.group.pages(self.chunk);
        if pages.is_empty() {
            return std::iter::once(0..self.group.rows).collect();
        }
        let numbers = pages_of(pages, &rows);
        numbers
            .map(|number| self.group.page_rows(self.chunk, number))
            .collect()
    }

    /// Slots and values of rows. Values are codes when all pages in question have codes.
    pub fn read(&self, rows: Range<u32>, budget: &mut Budget) -> Result<ColumnPage, Corrupt> {
        self.read_at_once(rows, Beside::default(), budget)
    }

    /// Like `read`, beside other columns whose levels are known.
    pub(crate) fn read_at_once(
        &self,
        rows: Range<u32>,
        beside: Beside<'_>,
        budget: &mut Budget,
    ) -> Result<ColumnPage, Corrupt> {
        let mut reading = Reading::new(self, rows, Wanted::ALL, beside);
        while reading.next_page(budget)? {}
        Ok(reading.out)
    }

    /// Like `read`, but only what is wanted; calls `pause` every [`SLOTS_PER_PAUSE`] slots or so.
    #[boxed]
    pub async fn read_wanted(
        &self,
        rows: Range<u32>,
        wanted: Wanted,
        budget: &mut Budget,
        pause: Pause,
    ) -> Result<ColumnPage, Corrupt> {
        let mut reading = Reading::new(self, rows.clone(), wanted, Beside::default());
        if reading.pages.len() > 2 {
            // The first pages tell how much there will be: growing by doubling would copy it, and leave up to half unused.
            reading.next_page(budget)?;
            reading.next_page(budget)?;
            let next = self.group.page_rows(self.chunk, reading.pages.start).start;
            let times = rows.len() as f64 / f64::from(next.saturating_sub(rows.start).max(1));
            let slots = usize::try_from(self.chunk.slots).unwrap_or(usize::MAX);
            let most = slots.min(budget.left() / 16).min(RESERVED_SLOTS);
            reading.out.expect(times * 1.06, most);
            pause().await;
        }
        reading.finish(budget, pause).await
    }

    /// Like `read`, beside other columns whose levels are known; calls `pause` as `read_wanted` does.
    pub(crate) async fn read_beside(
        &self,
        rows: Range<u32>,
        beside: Beside<'_>,
        budget: &mut Budget,
        pause: Pause,
    ) -> Result<ColumnPage, Corrupt> {
        let slots = beside.rep_levels.len();
        let mut reading = Reading::new(self, rows, Wanted::ALL, beside);
        reading.out.reserve(slots);
        reading.finish(budget, pause).await
    }

    /// The chunk's dictionary, None if it has none or (without an offset index) none was met yet.
    pub fn dictionary(&self) -> Result<Option<Arc<Dictionary>>, Corrupt> {
        if self.dictionary.get().is_none() && dictionary_range(self.group, self.chunk).is_none() {
            return Ok(None);
        }
        self.known_dictionary()
            .map(Some)
            .map_err(|error| error.in_column(&self.leaf.path, self.chunk.start))
    }

    /// The dictionary for some codes: the beginning of a large one is enough, as codes are mostly given in the order in
    /// which values come.
    pub(crate) fn dictionary_of(&self, codes: &[u32]) -> Result<Option<Arc<Dictionary>>, Corrupt> {
        match (
            self.dictionary.get(),
            dictionary_range(self.group, self.chunk),
        ) {
            (None, Some(range)) => self
                .entries(range, Some(codes))
                .map(Some)
                .map_err(|error| error.in_column(&self.leaf.path, self.chunk.start)),
            _ => self.dictionary(),
        }
    }

    /// The dictionary, of a large one at least the entries of `codes`. None: all.
    fn entries(&self, range: Range<u64>, codes: Option<&[u32]>) -> Decoded<Arc<Dictionary>> {
        let kept = self.fetched.kept.as_ref();
        if let Some(Content::Dictionary(dictionary)) = kept.and_then(|kept| kept.get(range.start)) {
            return Ok(Arc::clone(dictionary));
        }
        let start = range.start;
        let (header, mut bytes) = self.page(range)?;
        let Some(kept) = kept.filter(|kept| header.uncompressed <= kept.most_bytes) else {
            let is_large = header.uncompressed > WHOLE_DICTIONARY_BYTES
                && (self.chunk.codec, self.leaf.physical) == (Codec::Zstd, Physical::ByteArray);
            return Ok(Arc::new(match codes {
                Some(codes) if is_large => picked_entries(header, &bytes, codes)?,
                Some(codes) => {
                    let most = codes.iter().max().map_or(0, |&code| code as usize + 1);
                    self.parse_dictionary(header, &bytes, most)?
                }
                None => self.parse_dictionary(header, &bytes, usize::MAX)?,
            }));
        };
        if self.chunk.codec == Codec::None {
            // Else all that was read with it would stay.
            bytes = Bytes::copy_from_slice(&bytes);
        }
        let dictionary = Arc::new(self.parse_dictionary(header, &bytes, usize::MAX)?);
        kept.add(start, Content::Dictionary(Arc::clone(&dictionary)));
        Ok(dictionary)
    }

    fn parse_dictionary(&self, header: Header, bytes: &Bytes, most: usize) -> Decoded<Dictionary> {
        dictionary(header, bytes, self.chunk.codec, self.leaf.physical, most)
    }

    /// Makes the dictionary known, with pauses.
    pub(crate) async fn read_dictionary(&self, pause: Pause) -> Result<(), Corrupt> {
        let Some(range) = dictionary_range(self.group, self.chunk) else {
            return Ok(());
        };
        if self.dictionary.get().is_some() {
            return Ok(());
        }
        let read = async || {
            let (header, bytes) = self.page(range)?;
            let physical = self.leaf.physical;
            dictionary_with_pauses(header, &bytes, self.chunk.codec, physical, pause).await
        };
        let read = read().await;
        let parsed = read.map_err(|error| error.in_column(&self.leaf.path, self.chunk.start))?;
        self.dictionary.get_or_init(|| Arc::new(parsed));
        Ok(())
    }

    fn known_dictionary(&self) -> Decoded<Arc<Dictionary>> {
        if let Some(dictionary) = self.dictionary.get() {
            return Ok(dictionary.clone());
        }
        let range = dictionary_range(self.group, self.chunk)
            .ok_or_else(|| Malformed::new("dictionary-encoded page without a dictionary"))?;
        let dictionary = self.entries(range, None)?;
        Ok(self.dictionary.get_or_init(|| dictionary).clone())
    }

    fn page(&self, range: Range<u64>) -> Decoded<(Header, Bytes)> {
        let bytes = self.fetched.get(range)?;
        Ok((Header::parse(&bytes)?, bytes))
    }

    fn data_page(&self, at: &PageAt) -> Decoded<RawPage> {
        if let Some((offset, page)) = self.last.take()
            && offset == at.offset
        {
            return Ok(page);
        }
        let (header, bytes) = self.page(at.range())?;
        let page = self.raw(header, &bytes)?;
        if self.keeps || self.fetched.kept.as_ref().is_some_and(|kept| kept.has_data) {
            page.decompressed()
        } else {
            Ok(page)
        }
    }

    /// A data page that an earlier lookup has left.
    pub(crate) fn marked(&self, at: &PageAt) -> Decoded<Option<Arc<MarkedPage>>> {
        let Some(kept) = &self.fetched.kept else {
            return Ok(None);
        };
        Ok(match kept.get(at.offset) {
            Some(Content::Marked(page)) => Some(Arc::clone(page)),
            Some(Content::Raw(page)) => {
                let page = Arc::new(MarkedPage::new(page, self.leaf.shape())?);
                kept.add(at.offset, Content::Marked(Arc::clone(&page)));
                Some(page)
            }
            _ => None,
        })
    }

    fn raw(&self, header: Header, bytes: &Bytes) -> Decoded<RawPage> {
        RawPage::new(header, bytes, self.chunk.codec, self.leaf.shape())
    }
}

/// Goes through the pages of a column that have any of some rows.
struct Reading<'r, 'a> {
    column: &'r ColumnReader<'a>,
    rows: Range<u32>,
    wanted: Wanted,
    beside: Beside<'r>,
    out: ColumnPage,
    /// By the offset index: pages that are left.
    pages: Range<usize>,
    /// Without one: where the next page begins, and how many rows began before.
    at: u64,
    before: u64,
}

impl<'r, 'a> Reading<'r, 'a> {
    fn new(
        column: &'r ColumnReader<'a>,
        rows: Range<u32>,
        wanted: Wanted,
        beside: Beside<'r>,
    ) -> Self {
        let pages = column.group.pages(column.chunk);
        Self {
            out: ColumnPage::new(column.leaf.shape()),
            pages: pages_of(pages, &rows),
            at: column.chunk.start,
            before: 0,
            column,
            rows,
            wanted,
            beside,
        }
    }

    async fn finish(mut self, budget: &mut Budget, pause: Pause) -> Result<ColumnPage, Corrupt> {
        let mut paused_at = 0;
        while self.next_page(budget)? {
            if self.out.slots - paused_at >= SLOTS_PER_PAUSE {
                paused_at = self.out.slots;
                pause().await;
            }
        }
        Ok(self.out)
    }

    /// False: there are no more.
    fn next_page(&mut self, budget: &mut Budget) -> Result<bool, Corrupt> {
        let column = self.column;
        let pages = column.group.pages(column.chunk);
        if pages.is_empty() {
            return self.walk(budget);
        }
        let Some((number, page)) = self.pages.next().and_then(|at| Some((at, pages.get(at)?)))
        else {
            return Ok(false);
        };
        let expected = column.group.page_rows(column.chunk, number);
        self.read_page(page, expected, budget)
            .map_err(|error| error.in_column(&column.leaf.path, page.offset))?;
        Ok(true)
    }

    /// `expected`: the rows of the page by the offset index.
    fn read_page(
        &mut self,
        page: &PageAt,
        expected: Range<u32>,
        budget: &mut Budget,
    ) -> Decoded<()> {
        let column = self.column;
        if let Some(marked) = column.marked(page)? {
            let within = |row: u32| (row.min(expected.end).saturating_sub(expected.start)) as usize;
            let rows = within(self.rows.start)..within(self.rows.end);
            return marked.append(rows, &mut self.out, || column.known_dictionary(), budget);
        }
        let mut raw = column.data_page(page)?;
        let begun = self.append(&raw, page.first_row.into(), budget)?;
        if begun != u64::from(expected.end - expected.start) {
            return Err(Malformed::new(format!(
                "page has {begun} rows, but the offset index says {}",
                expected.end - expected.start
            )));
        }
        if let Some(kept) = column.fetched.kept.as_ref().filter(|kept| kept.has_data)
            && raw.begins_with_row(column.leaf.shape())
        {
            kept.add(
                page.offset,
                Content::Raw(Arc::new(raw.kept(column.chunk.codec, begun))),
            );
        }
        if self.column.keeps && self.rows.end < expected.end {
            raw.set_rows(begun);
            self.column.last.set(Some((page.offset, raw)));
        }
        Ok(())
    }

    fn append(&mut self, page: &RawPage, before: u64, budget: &mut Budget) -> Decoded<u64> {
        let range = RowRange {
            start: self.rows.start.into(),
            end: self.rows.end.into(),
            wanted: self.wanted,
        };
        let column = self.column;
        let dictionary = || column.known_dictionary();
        let shape = column.leaf.shape();
        let (rows, beside) = ((before, range), &mut self.beside);
        self.out
            .append(page, shape, rows, beside, dictionary, budget)
    }

    /// Without an offset index: page by page from the start of the chunk, by their headers.
    fn walk(&mut self, budget: &mut Budget) -> Result<bool, Corrupt> {
        let column = self.column;
        let end = column.chunk.range().end;
        // A row goes on until the next begins, perhaps in a later page.
        if self.at < end && self.before <= u64::from(self.rows.end) {
            let (len, begun) = self
                .walk_page(self.at..end, budget)
                .map_err(|error| error.in_column(&column.leaf.path, self.at))?;
            self.at += len;
            self.before += begun;
            return Ok(true);
        }
        if self.before < u64::from(self.rows.end) {
            let (before, rows) = (self.before, column.group.rows);
            let reason = format!("found {before} rows, expected {rows}");
            return Err(Malformed::new(reason).in_column(&column.leaf.path, column.chunk.start));
        }
        Ok(false)
    }

    /// The bytes of the page that the range begins with, and how many rows begin in it.
    fn walk_page(&mut self, range: Range<u64>, budget: &mut Budget) -> Decoded<(u64, u64)> {
        let column = self.column;
        let (header, bytes) = column.page(range)?;
        let len = (header.bytes + header.compressed) as u64;
        if header.kind == PageKind::Dictionary {
            if self.before > 0 {
                return Err(Malformed::new("dictionary page after a data page"));
            }
            let parsed = column.parse_dictionary(header, &bytes, usize::MAX)?;
            column.dictionary.get_or_init(|| Arc::new(parsed));
            return Ok((len, 0));
        }
        let raw = column.raw(header, &bytes)?;
        Ok((len, self.append(&raw, self.before, budget)?))
    }
}
