//! The filter of one granule: its terms are mapped to a range of integers, in order, and these are Rice-coded.

use std::ops::Range;

use super::limits::{GOOD_BITS, MAX_BITS, MIN_BITS};
use super::term::{CLASSES, Class, Term};
use crate::rice::{self, Decoder};

/// The range of a filter is so many buckets of equal width, so a hash has the same bucket in all filters. Part of the format.
pub(super) const BUCKETS: u64 = 512;

/// What Rice coding takes for a term beyond its remainder, in tenths of a bit.
const OVERHEAD_TENTHS: u64 = 16;

/// How a granule's filter is coded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Coding {
    /// Terms of the classes below this are included.
    pub classes: u8,
    /// Of a remainder.
    pub bits: u32,
    /// Of a bucket.
    pub width: u32,
}

impl Coding {
    /// The best one within the budget, given the number of distinct terms of each class.
    pub fn choose(terms: &[u64; CLASSES], budget_bytes: u64) -> Self {
        let budget_tenths = budget_bytes.saturating_mul(80);
        let fitting = (1..=CLASSES).rev().find_map(|classes| {
            let count = terms[..classes].iter().sum::<u64>().max(1);
            let bits = (budget_tenths / count).saturating_sub(OVERHEAD_TENTHS) / 10;
            let bits = bits.min(MAX_BITS.into()) as u32;
            let is_optional = classes > Class::LongText as usize && terms[classes - 1] > 0;
            let width = u32::try_from((count << bits).div_ceil(BUCKETS)).ok()?;
            (bits >= if is_optional { GOOD_BITS } else { MIN_BITS }).then_some(Self {
                classes: classes as u8,
                bits,
                width,
            })
        });
        fitting.unwrap_or(Self {
            classes: 0,
            bits: 0,
            width: 1,
        })
    }

    pub fn includes(self, term: Term) -> bool {
        term.class() < usize::from(self.classes)
    }

    /// Keeps the order of terms.
    #[inline]
    pub fn value(self, term: Term) -> u64 {
        let range = u64::from(self.width) * BUCKETS;
        ((u128::from(term.0) * u128::from(range)) >> 64) as u64
    }

    /// The values on a page. `pages` divides `BUCKETS`.
    pub fn values_of(self, page: usize, pages: usize) -> Range<u64> {
        let length = u64::from(self.width) * (BUCKETS / pages as u64);
        page as u64 * length..(page as u64 + 1) * length
    }

    /// Appends those of some sorted terms that it includes.
    pub fn encode(self, terms: &[Term], start: u64, out: &mut Vec<u8>) {
        let mut last = None;
        let included = terms.iter().filter(|term| self.includes(**term));
        let values = included.map(|term| self.value(*term));
        let distinct = values.filter(|&value| last.replace(value) != Some(value));
        rice::encode(distinct, start, self.bits, out);
    }

    pub fn decode(self, bytes: &[u8], start: u64) -> Decoder<'_> {
        Decoder::new(bytes, start, self.bits)
    }
}

/// The page whose values include the term's, in every filter.
pub(super) fn page_of(term: Term, pages: usize) -> usize {
    ((u128::from(term.0) * pages as u128) >> 64) as usize
}
