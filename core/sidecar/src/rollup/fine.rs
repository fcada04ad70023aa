//! The histograms of fine tiers, with 16 buckets for each power of two. Most buckets of a cell with few spans are empty, so it lists its spans.
//!
//! | lane | has for each cell |
//! |---|---|
//! | tops | twice (highest bucket - 16 x the series' typical one), plus whether the maximum is in the upper half of it, zigzag |
//! | gaps | up to `LISTED_SPANS` spans: from the longest on, how many buckets each lies below the last. Else: buckets - 1 |
//! | counts | above `LISTED_SPANS` spans: the counts of all buckets but the highest |

use vivace_query_metrics::fine_bucket;

use super::page::Merged;
use crate::lanes::{MALFORMED, put, put_signed, take_counts, take_up_to, unzigzag};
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

/// Returns the lowest and the highest bucket of a cell, and whether the maximum is in the upper half of that. Appends its counts, as whole
/// powers of two, if it `is_wanted`.
#[inline]
pub(super) fn take_cell(
    [tops, gaps, counts]: &mut [&[u8]; 3],
    (typical, spans, is_wanted): (u8, u64, bool),
    out: &mut Vec<u32>,
) -> Result<(u16, (u16, bool)), Damaged> {
    let top = unzigzag(take_up_to(tops, 4 * BUCKETS)?);
    let highest = i64::from(typical) * PER_OCTAVE as i64 + (top >> 1);
    let highest = usize::try_from(highest).ok().filter(|one| *one < BUCKETS);
    let (highest, start) = (highest.ok_or(MALFORMED)?, out.len());
    // Where a bucket is in `out`, and where the counts end, given the lowest bucket.
    let place = |bucket: usize, lowest: usize| {
        start + bucket + PER_OCTAVE - 1 - lowest.next_multiple_of(PER_OCTAVE)
    };
    let end = |lowest: usize| place(highest.next_multiple_of(PER_OCTAVE), lowest) + 1;
    let lowest;
    if spans > LISTED_SPANS {
        lowest = highest - take_up_to(gaps, highest)?;
        out.resize(place(lowest, lowest), 0);
        let rest = spans.checked_sub(take_counts(counts, highest - lowest, out)?);
        out.push(
            rest.and_then(|rest| rest.try_into().ok())
                .ok_or(MALFORMED)?,
        );
        out.resize(if is_wanted { end(lowest) } else { start }, 0);
    } else if let Some((own, rest)) = gaps.split_at_checked(spans as usize - 1)
        && !is_wanted
        && own.is_ascii()
    {
        (*gaps, lowest) = (rest, highest);
    } else {
        let (mut buckets, mut bucket) = ([highest as u16; LISTED_SPANS as usize], highest);
        let buckets = &mut buckets[..spans as usize];
        for of_span in &mut buckets[1..] {
            bucket -= match **gaps {
                [gap @ ..0x80, ref rest @ ..] if usize::from(gap) <= bucket => {
                    *gaps = rest;
                    gap.into()
                }
                _ => take_up_to(gaps, bucket)?,
            };
            *of_span = bucket as u16;
        }
        lowest = bucket;
        if is_wanted {
            out.resize(end(lowest), 0);
            for &bucket in &*buckets {
                out[place(bucket.into(), lowest)] += 1;
            }
        }
    }
    Ok((lowest as u16, (highest as u16, top & 1 == 1)))
}
