//! One trace out of a block.

use std::ops::Range;

use vivace_boxed::boxed;
use vivace_model::{SpanBatch, TraceId};
use vivace_pause::Pause;

use crate::chunk::wanted;
use crate::error::{Corrupt, ReadError};
use crate::fetch::{Fetched, cost};
use crate::limits::REQUESTS_PER_STEP;
use crate::open::{OpenBlock, PageAt, RowGroup};
use crate::ranges::Ranges;
use crate::row::Assembler;
use crate::values::Budget;

/// A trace, and what it took to read it.
#[derive(Debug)]
pub struct FoundTrace {
    pub batch: SpanBatch,
    pub bytes_read: u64,
    pub requests: u32,
}

/// `TraceID` is the first leaf in every format.
const TRACE_ID: usize = 0;

impl OpenBlock {
    /// The trace with this id. Ask the bloom filter first: this one reads.
    ///
    /// The page index says in which page the id must be, and its bounds about where. Where that leaves few rows, the ids and what these rows have are
    /// read in one step; otherwise, or if the row is elsewhere, the pages that hold it follow. Ranges that lie near each other are
    /// joined. A row without spans is no trace.
    #[boxed]
    pub async fn find_trace(
        &self,
        id: TraceId,
        ranges: &dyn Ranges,
        pause: Pause,
    ) -> Result<Option<FoundTrace>, ReadError> {
        let (mut bytes_read, mut requests) = (0, 0);
        for group in self.groups.iter().filter(|group| group.may_have(id)) {
            let candidates = candidates(group, id);
            if candidates.is_empty() {
                continue;
            }
            let mut fetched = Fetched::keeping_data(ranges);
            let mut first = Vec::new();
            for rows in &candidates {
                wanted(group, &group.chunks[TRACE_ID], &rows.all, &mut first);
            }
            let mut first = fetched.without_kept(ranges, first);
            if !first.is_empty() {
                first.extend(fetched.without_kept(
                    ranges,
                    self.beforehand(group, &candidates, ranges.request_bytes()),
                ));
                fetched.fetch(&self.file, ranges, first).await?;
            }
            let row = self.find_row(group, id, &candidates, &fetched);
            let row = row.map_err(|corrupt| self.corrupt(corrupt))?;
            let mut batch = None;
            if let Some(row) = row {
                let rest = self.wanted_of_rows(group, row..row + 1);
                let rest = fetched.without_kept(ranges, rest);
                fetched.fetch(&self.file, ranges, rest).await?;
                batch = self
                    .trace(group, row, id, &fetched, pause)
                    .await
                    .map_err(|corrupt| self.corrupt(corrupt))?;
            }
            fetched.leave_pages(ranges);
            let (bytes, count) = fetched.cost();
            bytes_read += bytes;
            requests += count;
            if let Some(batch) = batch {
                return Ok(Some(FoundTrace {
                    batch,
                    bytes_read,
                    requests,
                }));
            }
        }
        Ok(None)
    }

    pub(crate) fn corrupt(&self, corrupt: Corrupt) -> ReadError {
        ReadError::Corrupt {
            file: self.file.clone(),
            corrupt,
        }
    }

    /// What is read with the ids: all that the likely rows have, unless waiting for a second step costs less.
    fn beforehand(
        &self,
        group: &RowGroup,
        candidates: &[Candidates],
        of_request: u64,
    ) -> Vec<Range<u64>> {
        let all = candidates
            .iter()
            .flat_map(|rows| self.wanted_of_rows(group, rows.likely.clone()));
        let all: Vec<_> = all.collect();
        // One row for another: where it will be is not known yet.
        let row = candidates.first().map_or(0, |rows| rows.likely.start);
        let one = self.wanted_of_rows(group, row..row + 1);
        // Requests of one step are under way together, so a further step costs more than one of them.
        let in_two = cost(one, of_request) + REQUESTS_PER_STEP * of_request;
        match cost(all.clone(), of_request) <= in_two {
            true => all,
            false => Vec::new(),
        }
    }

    fn find_row(
        &self,
        group: &RowGroup,
        id: TraceId,
        candidates: &[Candidates],
        fetched: &Fetched,
    ) -> Result<Option<u32>, Corrupt> {
        for rows in candidates {
            let column = self.column(group, TRACE_ID, fetched).zip(rows.page);
            let kept = column.and_then(|(column, page)| column.marked(&page).ok()?);
            let position = match kept.as_ref().and_then(|page| page.byte_arrays()) {
                Some(ids) => {
                    let places = rows.likely.clone().chain(rows.all.clone());
                    let mut places = places.map(|row| (row - rows.all.start) as usize);
                    places.find(|&place| ids.get(place) == Some(&id.0))
                }
                None => {
                    let budget = &mut Budget::of_trace();
                    self.row_column(group, TRACE_ID, rows.all.clone(), fetched, budget)?
                        .position(&id.0)
                }
            };
            if let Some(position) = position {
                return Ok(Some(rows.all.start + position as u32));
            }
        }
        Ok(None)
    }

    async fn trace(
        &self,
        group: &RowGroup,
        row: u32,
        id: TraceId,
        fetched: &Fetched,
        pause: Pause,
    ) -> Result<Option<SpanBatch>, Corrupt> {
        let mut budget = Budget::of_trace();
        let columns = self
            .read_rows(group, row..row + 1, fetched, &mut budget, pause)
            .await?;
        let mut assembler = Assembler::new(self, &columns);
        let batch = assembler.next_trace(Some(id), pause).await?;
        assembler.finish()?;
        Ok(batch)
    }
}

/// Rows among which a trace may be.
struct Candidates {
    all: Range<u32>,
    /// Where it is if ids are random.
    likely: Range<u32>,
    /// Of `TraceID`, if it is one.
    page: Option<PageAt>,
}

/// By the pages of `TraceID`.
fn candidates(group: &RowGroup, id: TraceId) -> Vec<Candidates> {
    let Some(chunk) = group.chunks.get(TRACE_ID) else {
        return Vec::new();
    };
    let pages = group.pages(chunk);
    if pages.is_empty() || group.page_ids.len() != pages.len() {
        let (all, likely) = (0..group.rows, 0..group.rows);
        return Vec::from([Candidates {
            all,
            likely,
            page: None,
        }]);
    }
    let bounds = group.page_ids.iter().enumerate();
    bounds
        .filter(|(_, (first, last))| *first <= id && id <= *last)
        .map(|(number, bounds)| {
            let all = group.page_rows(chunk, number);
            let (likely, page) = (likely(&all, *bounds, id), Some(pages[number]));
            Candidates { all, likely, page }
        })
        .collect()
}

/// Of n random ids, the number below one has a standard deviation of at most sqrt(n) / 2: four of these miss one in 15,000.
fn likely(rows: &Range<u32>, (first, last): (TraceId, TraceId), id: TraceId) -> Range<u32> {
    let above_first =
        |id: TraceId| (u128::from_be_bytes(id.0) - u128::from_be_bytes(first.0)) as f64;
    let count = rows.len() as f64;
    let middle = f64::from(rows.start) + count * above_first(id) / above_first(last).max(1.0);
    let row = |row: f64| (row as u32).min(rows.end).max(rows.start);
    row(middle - 2.0 * count.sqrt())..row(middle + 2.0 * count.sqrt() + 1.0)
}
