//! A block of rows that others have.

use vivace_block_reader::{Group, Stretch};
use vivace_boxed::boxed;
use vivace_model::TraceId;
use vivace_pause::{Pacer, Pause};
use vivace_sort::ColdSort;

use super::Layout;
use super::group::{CopiedGroup, Early, slots_of};
use super::shared::{Row, Shared};
use super::weight::RowWeight;
use crate::column::{Finished, PageEnd};
use crate::error::CopyError;
use crate::file::{DataFile, Sums};
use crate::limits::{COPIED_BYTES, LARGE_ROW_SPANS, ROW_GROUP_SPANS, SPAN_BYTES};
use crate::limits::{COPIED_PAGE_OWNERS, SPANS_PER_PAUSE};
use crate::limits::{SHORT_LIVED_PAGE_OWNERS, SHORT_LIVED_ROW_GROUP_SPANS};
use crate::pool::Pool;
use crate::table::Estimate;
use crate::{Built, EncodeError, Options, Sink, WriteError};

/// A row of a stretch, and the number of the stretch among those that are copied from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopiedRow {
    pub id: TraceId,
    pub source: usize,
    pub row: u32,
}

/// A block under construction, made of rows that other blocks have. These must be of its format and have its dedicated columns.
///
/// Leaves are filled one after the other, so that of a large trace no more than one is in memory as it is. Besides, memory is needed for
/// one encoded row group with its dictionaries, one page of each leaf, and the footer.
pub struct BlockCopier<'w> {
    options: &'w Options,
    file: DataFile<'w>,
    layout: Layout,
    /// In the order in which they are filled: what a row has once follows from its spans.
    groups: Vec<CopiedGroup>,
    /// Of leaves that have ended before the row group.
    chunks: Vec<Finished>,
    /// Without a text: those that are copied are kept by their leaves.
    pool: Pool<'w>,
    estimate: Estimate,
    /// Estimated bytes of the row group.
    bytes: u64,
    /// Spans of the row group.
    spans: u64,
    /// Where row groups and pages end.
    row_group_spans: u64,
    page_owners: usize,
    last: Option<TraceId>,
    sums: Sums,
}

impl<'w> BlockCopier<'w> {
    /// `traces`: how many there will be, or more; the bloom filters have that size.
    ///
    /// # Errors
    /// If blocks of this format are not written.
    pub fn new(
        options: &'w Options,
        traces: u64,
        sink: &'w mut dyn Sink,
    ) -> Result<Self, EncodeError> {
        let (file, leaves) = DataFile::new(options, traces, sink)?;
        let layout = Layout::new(leaves);
        let (of_rows, others): (Vec<Group>, Vec<Group>) =
            (Group::ALL.iter()).partition(|group| matches!(group, Group::Row | Group::Stats));
        let groups = others.into_iter().chain(of_rows);
        let (row_group_spans, page_owners) = match options.is_short_lived {
            true => (SHORT_LIVED_ROW_GROUP_SPANS, SHORT_LIVED_PAGE_OWNERS),
            false => (ROW_GROUP_SPANS, COPIED_PAGE_OWNERS),
        };
        Ok(Self {
            options,
            row_group_spans,
            page_owners,
            file,
            groups: groups
                .map(|group| CopiedGroup::new(&layout.schema, group))
                .collect(),
            chunks: Vec::new(),
            layout,
            pool: Pool::new(),
            estimate: Estimate::new(options.format),
            bytes: 0,
            spans: 0,
            last: None,
            sums: Sums::default(),
        })
    }

    /// Adds rows in the order of their ids. Those with one id, of a source each, become one: each span once, numbered anew. A source should
    /// keep its number: then each of its texts is looked up once. `pause` is awaited between columns and pages.
    ///
    /// # Errors
    /// If a column can't be read, or a row does not come behind those that were copied earlier. The block can't be finished then, nor after
    /// any other error.
    #[boxed]
    pub async fn copy(
        &mut self,
        sources: &mut [Stretch<'_>],
        rows: &[CopiedRow],
        pause: Pause,
    ) -> Result<(), CopyError> {
        for alike in rows.chunk_by(|a, b| a.id == b.id) {
            let next = alike[0].id;
            if let Some(last) = self.last.replace(next).filter(|last| *last >= next) {
                return Err(EncodeError::Order { last, next }.into());
            }
            self.file.add_row(next);
        }
        let mut pause = Pacer::new(pause, SPANS_PER_PAUSE);
        let (mut shared, rows) = Shared::read(sources, rows, &self.layout, &mut pause).await?;
        self.sums.duplicates += shared.duplicates;
        let most_spans = most_spans(sources, &rows, &shared, &mut pause).await?;
        // Such a row ends its row group: then one leaf after the other can be ended, and no more than one dictionary is in memory.
        let is_large = most_spans >= LARGE_ROW_SPANS;
        let bounds = self.options.bounds;
        let mut weight = RowWeight::new(bounds.weighed_bytes());
        let mut end = PageEnd {
            press: &mut self.file.press,
            pool: &self.pool,
            pause: &mut pause,
            rows: 0,
            owners: self.page_owners,
        };
        let (mut kept, mut added) = (0, 0);
        for group in &mut self.groups {
            let early = is_large.then_some(Early {
                schema: &self.layout.schema,
                chunks: &mut self.chunks,
            });
            let copied = group.copy(sources, &rows, &mut shared, early, &mut weight, &mut end);
            let owners = copied.await?;
            self.bytes += self.estimate.of_group(group.group, owners);
            if group.group == Group::Spans {
                added = owners;
            }
            kept += group.kept_bytes();
        }
        let row_bytes = weight.bytes + most_spans as u64 * SPAN_BYTES;
        EncodeError::check("bytes of a trace", row_bytes, bounds.row_bytes)?;
        let texts = self.groups.iter().flat_map(CopiedGroup::texts);
        let (texts, of_leaf) = texts.fold((0, 0), |(all, most), one| (all + one, one.max(most)));
        self.sums.weigh(row_bytes, texts);
        self.sums.spans += added;
        self.spans += added;
        // The next rows are likely as many as these: end where that is nearest to the target.
        let is_full = self.spans + added / 2 >= self.row_group_spans
            || self.bytes > self.options.row_group_bytes
            || of_leaf > bounds.dictionary_bytes
            || kept > COPIED_BYTES;
        if is_large || is_full {
            self.end_row_group(&mut pause).await?;
        }
        Ok(())
    }

    async fn end_row_group(&mut self, pause: &mut Pacer) -> Result<(), WriteError> {
        let Some(last) = self.last.filter(|_| self.file.rows_of_group() > 0) else {
            return Ok(());
        };
        (self.bytes, self.spans) = (0, 0);
        self.groups
            .iter_mut()
            .for_each(CopiedGroup::begin_row_group);
        let mut end = PageEnd {
            press: &mut self.file.press,
            pool: &self.pool,
            pause,
            rows: 0,
            owners: self.page_owners,
        };
        let mut chunks = std::mem::take(&mut self.chunks);
        if chunks.is_empty() {
            for group in &mut self.groups {
                group.end_page(&mut end).await?;
                group.take(&mut end, &mut chunks).await?;
            }
        }
        chunks.cold_sort_by_key(|chunk| chunk.leaf);
        self.file.end_row_group(chunks, last, pause).await
    }

    /// Ends the file, and gives the other objects. Times of the meta are left to those who know the metas of the sources.
    ///
    /// # Errors
    /// If nothing was copied.
    #[boxed]
    pub async fn finish(mut self, pause: Pause) -> Result<Built, WriteError> {
        self.end_row_group(&mut Pacer::new(pause, SPANS_PER_PAUSE))
            .await?;
        self.file.finish(&self.sums).await
    }

    /// Whether nothing was copied yet.
    pub fn is_empty(&self) -> bool {
        self.last.is_none()
    }
}

/// The spans of the row that has most.
async fn most_spans(
    sources: &mut [Stretch<'_>],
    rows: &[Row],
    shared: &Shared,
    pause: &mut Pacer,
) -> Result<usize, CopyError> {
    let slots = slots_of(sources, Group::Spans, pause).await?;
    let spans = rows.iter().map(|row| match *row {
        Row::Copied { source, row } => slots[source as usize].of_row(row).1.len(),
        Row::Shared(trace) => shared.units(Group::Spans, trace).map_or(0, <[_]>::len),
    });
    Ok(spans.max().unwrap_or(0))
}
