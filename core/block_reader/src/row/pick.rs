//! Some spans of one trace, which may be too large to assemble whole.

use std::io;

use vivace_boxed::boxed;
use vivace_model::{SpanBatch, TraceId};
use vivace_pause::{Pacer, Pause};

use super::RowColumns;
use super::assemble::{Assembler, padded};
use super::group::Group;
use crate::chunk::wanted;
use crate::error::{Corrupt, ReadError};
use crate::fetch::Fetched;
use crate::limits::MAX_TRACE_BYTES;
use crate::open::OpenBlock;
use crate::ranges::Ranges;
use crate::values::Budget;

/// The memory that is reserved for the columns of a row at first, and the most that each further attempt adds.
const FIRST_BYTES: usize = 2 << 20;
const MORE_BYTES: usize = 128 << 20;

const SPANS_PER_PAUSE: usize = 8192;

/// Which spans of a row are wanted.
pub struct Pick<'p> {
    /// Gets the big-endian ID, kind, start and duration.
    pub is_wanted: &'p dyn Fn(u64, i32, u64, u64) -> bool,
    /// No further span is taken once the batch has so many bytes.
    pub max_bytes: usize,
    /// Called before decoding, with all bytes that it may take. An error is returned as one of `Ranges`.
    pub reserve: &'p dyn Fn(usize) -> io::Result<()>,
}

/// The positions of the wanted spans in their row, ascending.
pub(super) struct Picks {
    spans: Vec<usize>,
    max_bytes: usize,
}

impl OpenBlock {
    /// The row group and the row of a trace. Reads only trace IDs.
    #[boxed]
    pub async fn row_of(
        &self,
        id: TraceId,
        ranges: &dyn Ranges,
    ) -> Result<Option<(usize, u32)>, ReadError> {
        let leaf = self.places.trace_id.unwrap_or(0);
        for (number, group) in self.groups.iter().enumerate() {
            for rows in group.rows_with_any(&[id]) {
                let (mut fetched, mut pages) = (Fetched::keeping_data(ranges), Vec::new());
                wanted(group, &group.chunks[leaf], &rows, &mut pages);
                let pages = fetched.without_kept(ranges, pages);
                fetched.fetch(&self.file, ranges, pages).await?;
                let budget = &mut Budget::of_trace();
                let ids = self.row_column(group, leaf, rows.clone(), &fetched, budget);
                let position = ids
                    .map_err(|corrupt| self.corrupt(corrupt))?
                    .position(&id.0);
                fetched.leave_pages(ranges);
                if let Some(position) = position {
                    return Ok(Some((number, rows.start + position as u32)));
                }
            }
        }
        Ok(None)
    }

    /// Some spans of a trace. The columns of its whole row are decoded, but nothing is made of the other spans.
    #[boxed]
    pub async fn pick_spans(
        &self,
        id: TraceId,
        pick: &Pick<'_>,
        ranges: &dyn Ranges,
        pause: Pause,
    ) -> Result<Option<SpanBatch>, ReadError> {
        let Some((group, row)) = self.row_of(id, ranges).await? else {
            return Ok(None);
        };
        let (group, mut fetched) = (&self.groups[group], Fetched::keeping_data(ranges));
        let pages = fetched.without_kept(ranges, self.wanted_of_rows(group, row..row + 1));
        fetched.fetch(&self.file, ranges, pages).await?;
        let mut bytes = FIRST_BYTES;
        let columns = loop {
            (pick.reserve)(bytes).map_err(|source| ReadError::Ranges {
                file: self.file.clone(),
                start: group.range().start,
                end: group.range().end,
                source,
            })?;
            let mut budget = Budget::new(bytes);
            let read = self.read_rows(group, row..row + 1, &fetched, &mut budget, pause);
            match read.await {
                Err(_) if budget.is_exceeded() && bytes < MAX_TRACE_BYTES => {
                    bytes += (3 * bytes).min(MORE_BYTES);
                }
                read => break read.map_err(|corrupt| self.corrupt(corrupt))?,
            }
        };
        fetched.leave_pages(ranges);
        let mut assembler = Assembler::new(self, &columns);
        assembler.picks = Some(self.picks(&columns, pick, pause).await);
        let batch = assembler.next_trace(Some(id), pause).await;
        let batch = batch.and_then(|batch| assembler.finish().map(|()| batch));
        batch.map_err(|corrupt| self.corrupt(corrupt))
    }

    /// These leaves have one value for each span. If they do not, assembling fails.
    async fn picks(&self, columns: &RowColumns, pick: &Pick<'_>, pause: Pause) -> Picks {
        let leaves = &self.places.span;
        let [ids, kinds, starts, durations] =
            [leaves.span_id, leaves.kind, leaves.start, leaves.duration]
                .map(|leaf| columns.get(leaf?)?.as_ref());
        let (mut spans, mut pacer) = (Vec::new(), Pacer::new(pause, SPANS_PER_PAUSE));
        for span in 0..ids.map_or(0, |ids| ids.page.values.len()) {
            let id = padded(ids.and_then(|ids| ids.bytes(span)).unwrap_or_default());
            let [kind, start, duration] = [kinds, starts, durations]
                .map(|column| column.and_then(|column| column.int(span)).unwrap_or(0));
            let (start, duration) = (start.cast_unsigned(), duration.cast_unsigned());
            if (pick.is_wanted)(u64::from_be_bytes(id), kind as i32, start, duration) {
                spans.push(span);
            }
            pacer.step().await;
        }
        let max_bytes = pick.max_bytes;
        Picks { spans, max_bytes }
    }
}

impl Assembler<'_> {
    /// Passes over the next span, the one at this position, unless it is wanted. True: it has.
    #[inline]
    pub(super) fn skips_span(&mut self, position: usize, rep: u8) -> Result<bool, Corrupt> {
        let is_wanted = self.picks.as_ref().is_none_or(|picks| {
            picks.spans.binary_search(&position).is_ok()
                && (self.builder.span_count() == 0
                    || self.builder.estimated_bytes() < picks.max_bytes)
        });
        if is_wanted {
            return Ok(false);
        }
        let places = self.places;
        for &leaf in &places.within_spans {
            let cursor = self.cursor(leaf)?;
            cursor.slot(rep)?;
            while let Some(inner) = cursor.rep().filter(|rep| *rep > Group::Spans.level()) {
                cursor.slot(inner)?;
            }
        }
        Ok(true)
    }
}
