//! The histograms of fine tiers, with 16 buckets for each power of two. Most buckets of a cell with few spans are empty, so it lists its spans.
//!
//! | lane | has for each cell |
//! |---|---|
//! | tops | twice (highest bucket - 16 x the series' typical one), plus whether the maximum is in the upper half of it, zigzag |
//! | gaps | up to `LISTED_SPANS` spans: from the longest on, how many buckets each lies below the last. Else: buckets - 1 |
//! | counts | above `LISTED_SPANS` spans: the counts of all buckets but the highest |

use vivace_query_metrics::fine_bucket;

use super::lanes::{MALFORMED, put, put_signed, take_counts, take_up_to, unzigzag};
use super::page::Merged;
use crate::section::Damaged;

pub(super) const BUCKETS: usize = 63 * PER_OCTAVE + 1;
const PER_OCTAVE: usize = 16;
const LISTED_SPANS: u64 = 64;

pub(super) fn put_cell([tops, gaps, counts]: &mut [Vec<u8>; 3], typical: u8, cell: &Merged) {
    let distance = cell.highest as i64 - i64::from(typical) * PER_OCTAVE as i64;
    put_signed(tops, 2 * distance + i64::from(fine_bucket(cell.greatest).1));
    let filled = &cell.counts[cell.lowest..=cell.highest];
    if cell.spans > LISTED_SPANS {
        put(gaps, filled.len() as u64 - 1);
        let below = &filled[..filled.len() - 1];
        return below.iter().for_each(|&count| put(counts, count.into()));
    }
    let mut last = None;
    for (bucket, &count) in filled.iter().enumerate().rev() {
        if count > 0 {
            if let Some(last) = last.replace(bucket) {
                put(gaps, (last - bucket) as u64);
            }
            gaps.resize(gaps.len() + count as usize - 1, 0);
        }
    }
}

/// Appends the counts of a cell. Returns its lowest bucket, and whether the maximum is in the upper half of the highest.
#[inline]
pub(super) fn take_cell(
    [tops, gaps, counts]: &mut [&[u8]; 3],
    (typical, spans): (u8, u64),
    out: &mut Vec<u32>,
) -> Result<(usize, bool), Damaged> {
    let top = unzigzag(take_up_to(tops, 4 * BUCKETS)?);
    let highest = i64::from(typical) * PER_OCTAVE as i64 + (top >> 1);
    let highest = usize::try_from(highest).ok().filter(|one| *one < BUCKETS);
    let (highest, is_upper) = (highest.ok_or(MALFORMED)?, top & 1 == 1);
    if spans > LISTED_SPANS {
        let width = take_up_to(gaps, highest)?;
        let rest = spans.checked_sub(take_counts(counts, width, out)?);
        out.push(
            rest.and_then(|rest| rest.try_into().ok())
                .ok_or(MALFORMED)?,
        );
        return Ok((highest - width, is_upper));
    }
    let (mut depths, mut depth) = ([0u16; LISTED_SPANS as usize], 0);
    let depths = &mut depths[..spans as usize];
    for of_span in &mut depths[1..] {
        depth += take_up_to(gaps, highest - depth)?;
        *of_span = depth as u16;
    }
    let last = out.len() + depth;
    out.resize(last + 1, 0);
    for &depth in &*depths {
        out[last - usize::from(depth)] += 1;
    }
    Ok((highest - depth, is_upper))
}
