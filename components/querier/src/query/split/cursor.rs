//! Where the search for split traces is in each block, and what it reads next.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use vivace_block_reader::{OpenBlock, RowGroup};
use vivace_model::TraceId;
use vivace_protocol::internal::IdRange;

use crate::query::split::ids::{Rows, add_page};

/// One in so many IDs is looked at to find a border. A prime, so that it is no divisor of the length of pages.
const SAMPLE_STEP: usize = 61;

/// Goes through the pages of a block within a range.
pub(in crate::query) struct Cursor {
    /// The block's position in the job.
    pub block: usize,
    /// With no other column than the IDs. None: there is no room for it, so the block is opened for each read.
    pub open: Option<Box<OpenBlock>>,
    /// Each with a lower bound of its IDs.
    pages: Vec<(Rows, TraceId)>,
    /// The first unread row: its page, and the rows before it there.
    page: usize,
    skipped: u32,
    /// No unread ID is lower.
    least: TraceId,
}

impl Cursor {
    /// None: the block has nothing in the range.
    pub fn new(block: usize, open: &OpenBlock, range: &IdRange) -> Option<Self> {
        let touches = |ids: &IdRange| ids.start() <= range.end() && range.start() <= ids.end();
        let of_group = |(number, group): (usize, &RowGroup)| {
            let pages = group.id_pages();
            let pages = pages.filter(|(rows, ids)| !rows.is_empty() && touches(ids));
            Vec::from_iter(pages.map(|(rows, ids)| ((number, rows), *ids.start())))
        };
        let groups = open.row_groups().iter().enumerate();
        let mut pages: Vec<(Rows, TraceId)> = groups.flat_map(of_group).collect();
        pages.shrink_to_fit();
        let groups = pages.first()?.0.0..=pages.last()?.0.0;
        Some(Self {
            block,
            open: Some(Box::new(open.only_ids(&|group| groups.contains(&group)))),
            pages,
            page: 0,
            skipped: 0,
            least: TraceId::default(),
        })
    }

    /// No unread ID is lower. None: all have been read.
    pub fn floor(&self) -> Option<TraceId> {
        let (_, first) = self.pages.get(self.page)?;
        Some(self.least.max(*first))
    }

    /// The unread rows of the next page.
    fn take_page(&mut self) -> Option<Rows> {
        let ((group, rows), _) = self.pages.get(self.page)?;
        let unread = rows.start + std::mem::take(&mut self.skipped)..rows.end;
        self.page += 1;
        Some((*group, unread))
    }

    /// Notes the IDs of the rows that were taken last.
    pub fn has_read(&mut self, ids: &[TraceId]) {
        self.least = self.least.max(ids.last().copied().unwrap_or_default());
    }

    /// Makes the rows that were taken last unread again; these are their IDs.
    pub fn give_back(&mut self, ids: &[TraceId]) {
        let mut count = ids.len() as u32;
        while count > self.skipped && self.page > 0 {
            count -= self.skipped;
            self.page -= 1;
            self.skipped = self.pages[self.page].0.1.len() as u32;
        }
        self.skipped = self.skipped.saturating_sub(count);
        self.least = ids.first().copied().unwrap_or(self.least);
    }

    pub fn memory_bytes(&self) -> usize {
        let open = self.open.as_ref().map_or(0, |open| open.memory_bytes());
        size_of::<Self>() + open + size_of_val(&self.pages[..])
    }
}

/// Takes the pages with the lowest IDs up to `end`, about `most` rows of them: for each cursor, the rows of each request.
pub(in crate::query) fn next_pages(
    cursors: &mut [Cursor],
    end: TraceId,
    most: usize,
) -> Vec<Vec<Rows>> {
    let floors = cursors.iter().enumerate();
    let floors = floors.filter_map(|(at, cursor)| Some(Reverse((cursor.floor()?, at))));
    let mut lowest: BinaryHeap<_> = floors.collect();
    let (mut runs, mut taken) = (vec![Vec::new(); cursors.len()], 0);
    while taken < most
        && let Some(Reverse((floor, at))) = lowest.pop()
        && floor <= end
        && let Some(page) = cursors[at].take_page()
    {
        taken += page.1.len();
        add_page(&mut runs[at], page);
        match cursors[at].floor() {
            Some(next) if next > floor => lowest.push(Reverse((next, at))),
            // Its pages have no bounds: where the next one begins is known when this one has been read.
            Some(_) => break,
            None => {}
        }
    }
    runs
}

/// If ascending lists have more than `most` IDs: the ID up to which they have about three quarters of that.
pub(in crate::query) fn border(lists: &[Vec<TraceId>], most: usize) -> Option<TraceId> {
    if lists.iter().map(Vec::len).sum::<usize>() <= most {
        return None;
    }
    let mut samples = Vec::from_iter(lists.iter().flatten().step_by(SAMPLE_STEP).copied());
    Some(*samples.select_nth_unstable(most / 4 * 3 / SAMPLE_STEP).1)
}
