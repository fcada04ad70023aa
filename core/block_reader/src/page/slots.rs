//! Which slots of a page belong to some rows, by its repetition levels.

use super::column::{ColumnPage, RepLevels, Shape, Wanted};
use super::raw::RawPage;
use crate::encoding::hybrid::Hybrid;
use crate::error::Malformed;
use crate::thrift::Decoded;
use crate::values::Budget;

/// Rows of a chunk, and what of them is kept.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowRange {
    pub start: u64,
    pub end: u64,
    pub wanted: Wanted,
}

/// The slots of a page that belong to the rows asked for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slots {
    pub skip: usize,
    pub take: usize,
    /// Rows that begin in the page.
    pub rows: u64,
}

fn usize_of(rows: u64) -> usize {
    usize::try_from(rows).unwrap_or(usize::MAX)
}

/// `before` rows began in earlier pages. Appends repetition levels to `out`.
pub(super) fn find_slots(
    page: &RawPage,
    shape: Shape,
    before: u64,
    rows: RowRange,
    out: &mut ColumnPage,
    budget: &mut Budget,
) -> Decoded<Slots> {
    let slots = page.header.values;
    if shape.max_rep == 0 {
        let start = usize_of(rows.start.saturating_sub(before)).min(slots);
        let end = usize_of(rows.end.saturating_sub(before)).clamp(start, slots);
        return Ok(Slots {
            skip: start,
            take: end - start,
            rows: slots as u64,
        });
    }
    let mut levels = page.rep_levels(shape.max_rep)?;
    let (mut skip, mut begun) = (0, 0);
    if before <= rows.start {
        let wanted = usize_of(rows.start - before).saturating_add(1);
        let mut ahead = levels.clone();
        let (passed, equal) = ahead.skip_until(slots, 0, wanted)?;
        if equal < wanted {
            return Ok(Slots {
                skip: slots,
                take: 0,
                rows: equal as u64,
            });
        }
        skip = passed - 1;
        begun = equal - 1;
        levels.skip(skip)?;
    }
    // The first slot taken is the wanted row's own start, or goes on with a row of an earlier page.
    let rows_left = usize_of(rows.end.saturating_sub(before.saturating_add(begun as u64)));
    let mut ahead = levels.clone();
    let (passed, equal) = ahead.skip_until(slots - skip, 0, rows_left.saturating_add(1))?;
    let take = if equal > rows_left {
        passed - 1
    } else {
        passed
    };
    let counted = begun + equal;
    let total = match page.rows() {
        Some(rows) => rows,
        None => (counted + ahead.skip_counting(slots - skip - passed, 0)?) as u64,
    };
    let is_kept = match rows.wanted.rep {
        RepLevels::None => false,
        RepLevels::All => true,
        RepLevels::Repeats => {
            let max = u32::from(shape.max_rep);
            !out.rep_levels.is_empty() || levels.clone().skip_counting(take, max)? > 0
        }
    };
    if is_kept {
        append_levels(
            &mut levels,
            take,
            shape.max_rep,
            out.slots,
            &mut out.rep_levels,
            budget,
        )?;
    }
    Ok(Slots {
        skip,
        take,
        rows: total,
    })
}

/// `before` slots came from earlier pages; those of them that were not kept read as 0. Returns how many of the new levels are `max`.
pub(super) fn append_levels(
    levels: &mut Hybrid<'_>,
    take: usize,
    max: u8,
    before: usize,
    out: &mut Vec<u8>,
    budget: &mut Budget,
) -> Decoded<usize> {
    budget.take(take + before.saturating_sub(out.len()))?;
    out.resize(before, 0);
    levels.read(take, out, |level| level as u8)?;
    check(out.get(before..).unwrap_or_default(), max)
}

/// Counts the levels that are `max`.
fn check(levels: &[u8], max: u8) -> Decoded<usize> {
    /// So many fit a counter of 8 bits, which vector instructions add the most of.
    const COUNTED: usize = 128;
    let (highest, count) = vivace_simd::wide(
        #[inline(always)]
        || {
            let (mut highest, mut count) = (0, 0);
            for levels in levels.chunks(COUNTED) {
                let mut equal = 0_u8;
                for &level in levels {
                    highest = highest.max(level);
                    equal = equal.wrapping_add(u8::from(level == max));
                }
                count += usize::from(equal);
            }
            (highest, count)
        },
    );
    match highest > max {
        true => Err(Malformed::new("level exceeds the column's maximum")),
        false => Ok(count),
    }
}
