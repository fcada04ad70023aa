//! Sets of owners.

use std::ops::Range;

/// A set of numbers below `len`.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Bitmap {
    words: Vec<u64>,
    len: u32,
}

impl Bitmap {
    pub fn empty(len: u32) -> Self {
        Self {
            words: vec![0; (len as usize).div_ceil(64)],
            len,
        }
    }

    pub fn full(len: u32) -> Self {
        let mut all = Self {
            words: vec![u64::MAX; (len as usize).div_ceil(64)],
            len,
        };
        all.trim();
        all
    }

    /// Those for which `has` is true.
    #[inline]
    pub fn from_fn(len: u32, mut has: impl FnMut(u32) -> bool) -> Self {
        let mut set = Self::empty(len);
        for (number, word) in set.words.iter_mut().enumerate() {
            let start = number as u32 * 64;
            let end = (start + 64).min(len);
            for index in start..end {
                *word |= u64::from(has(index)) << (index - start);
            }
        }
        set
    }

    /// The places of values that are `first` or one of the `more` numbers after it, with a sign or without.
    pub fn between(values: &[u64], first: u64, more: u64) -> Self {
        Self {
            words: vivace_simd::between(values, first, more),
            len: values.len() as u32,
        }
    }

    /// The places of bytes that are equal to one.
    pub(crate) fn equal(values: &[u8], wanted: u8) -> Self {
        Self {
            words: vivace_simd::equal(values, wanted),
            len: values.len() as u32,
        }
    }

    /// The places of dictionary codes that are equal to one.
    pub(crate) fn equal_codes(codes: &[u32], wanted: u32) -> Self {
        Self {
            words: vivace_simd::equal_codes(codes, wanted),
            len: codes.len() as u32,
        }
    }

    /// Returns its numbers, ascending.
    pub(crate) fn to_vec(&self) -> Vec<u32> {
        /// So many are written whether or not the word has them, since a branch for each would go at random.
        const AT_ONCE: usize = 8;
        vivace_simd::wide(
            #[inline(always)]
            || {
                let (mut all, mut end) = (vec![0; self.count() as usize + AT_ONCE], 0);
                for (first, &word) in (0_u32..).step_by(64).zip(&self.words) {
                    let (mut rest, mut next) = (word, end);
                    end += word.count_ones() as usize;
                    while next < end {
                        for place in &mut all[next..next + AT_ONCE] {
                            *place = first + rest.trailing_zeros();
                            rest &= rest.wrapping_sub(1);
                        }
                        next += AT_ONCE;
                    }
                }
                all.truncate(end);
                all
            },
        )
    }

    /// Replaces each number by how many of the set are below it, or not above it if `is_inclusive`.
    pub(crate) fn rank_all(&self, numbers: &mut [u32], is_inclusive: bool) {
        vivace_simd::wide(
            #[inline(always)]
            || {
                let (mut ranks, mut count) = (vec![0; self.words.len()], 0);
                for (rank, word) in ranks.iter_mut().zip(&self.words) {
                    *rank = count;
                    count += word.count_ones();
                }
                for number in numbers {
                    let end = *number as usize + usize::from(is_inclusive);
                    *number = match (self.words.get(end / 64), ranks.get(end / 64)) {
                        (Some(word), Some(rank)) => {
                            rank + (word & ((1 << (end % 64)) - 1)).count_ones()
                        }
                        _ => count,
                    };
                }
            },
        );
    }

    /// The places of those numbers that are in the set.
    pub fn look_up(&self, numbers: &[u32]) -> Self {
        Self {
            words: vivace_simd::look_up(numbers, &self.words),
            len: numbers.len() as u32,
        }
    }

    fn trim(&mut self) {
        if let Some(last) = self.words.last_mut()
            && !self.len.is_multiple_of(64)
        {
            *last &= (1 << (self.len % 64)) - 1;
        }
    }

    pub fn len(&self) -> u32 {
        self.len
    }

    /// Number `n` is bit `n % 64` of word `n / 64`.
    #[inline]
    pub fn words(&self) -> &[u64] {
        &self.words
    }

    /// No number is in the set.
    pub fn is_empty(&self) -> bool {
        self.words.iter().all(|&word| word == 0)
    }

    /// Every number is in the set.
    pub fn is_full(&self) -> bool {
        let (whole, rest) = self.words.split_at(self.len as usize / 64);
        whole.iter().all(|word| *word == u64::MAX)
            && (rest.first()).is_none_or(|word| *word == (1 << (self.len % 64)) - 1)
    }

    pub fn count(&self) -> u32 {
        self.words.iter().map(|word| word.count_ones()).sum()
    }

    #[inline]
    pub fn contains(&self, index: u32) -> bool {
        let word = self.words.get(index as usize / 64);
        word.is_some_and(|word| word >> (index % 64) & 1 == 1)
    }

    #[inline]
    pub fn insert(&mut self, index: u32) {
        if let Some(word) = self.words.get_mut(index as usize / 64) {
            *word |= 1 << (index % 64);
        }
    }

    #[inline]
    pub fn remove(&mut self, index: u32) {
        if let Some(word) = self.words.get_mut(index as usize / 64) {
            *word &= !(1 << (index % 64));
        }
    }

    #[inline]
    pub fn insert_range(&mut self, range: Range<u32>) {
        for (word, mask) in masks(range, self.len) {
            self.words[word] |= mask;
        }
    }

    pub fn and(&mut self, other: &Self) {
        for (word, other) in self.words.iter_mut().zip(&other.words) {
            *word &= other;
        }
    }

    pub fn or(&mut self, other: &Self) {
        for (word, other) in self.words.iter_mut().zip(&other.words) {
            *word |= other;
        }
    }

    /// Takes out what the other has.
    pub fn subtract(&mut self, other: &Self) {
        for (word, other) in self.words.iter_mut().zip(&other.words) {
            *word &= !other;
        }
    }

    pub fn negate(&mut self) {
        for word in &mut self.words {
            *word = !*word;
        }
        self.trim();
    }

    /// Ascending.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        self.words
            .iter()
            .enumerate()
            .flat_map(|(word, &bits)| ones(word, bits))
    }

    /// Those of a range, ascending.
    #[inline]
    pub fn iter_range(&self, range: Range<u32>) -> impl Iterator<Item = u32> + '_ {
        masks(range, self.len).flat_map(|(word, mask)| ones(word, self.words[word] & mask))
    }

    /// Whether any of a range is in the set.
    #[inline]
    pub fn any_of(&self, range: Range<u32>) -> bool {
        masks(range, self.len).any(|(word, mask)| self.words[word] & mask != 0)
    }

    /// How many of a range are in the set.
    #[inline]
    pub fn count_of(&self, range: Range<u32>) -> u32 {
        let counts =
            masks(range, self.len).map(|(word, mask)| (self.words[word] & mask).count_ones());
        counts.sum()
    }

    /// The first and the last.
    pub fn bounds(&self) -> Option<(u32, u32)> {
        let last = self.words.iter().rposition(|word| *word != 0)?;
        Some((
            self.next_from(0)?,
            last as u32 * 64 + self.words[last].ilog2(),
        ))
    }

    /// The first one from a number on.
    #[inline]
    pub fn next_from(&self, start: u32) -> Option<u32> {
        masks(start..self.len, self.len)
            .find_map(|(word, mask)| ones(word, self.words[word] & mask).next())
    }
}

/// The words that a range has bits of below `len`, each with these bits.
#[inline]
fn masks(range: Range<u32>, len: u32) -> impl Iterator<Item = (usize, u64)> {
    let (mut start, end) = (range.start, range.end.min(len));
    std::iter::from_fn(move || {
        (start < end).then(|| {
            let (word, first) = (start as usize / 64, start % 64);
            let count = (64 - first).min(end - start);
            start += count;
            (word, u64::MAX >> (64 - count) << first)
        })
    })
}

/// The numbers that some bits of a word stand for.
#[inline]
fn ones(word: usize, mut bits: u64) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        (bits != 0).then(|| {
            let bit = bits.trailing_zeros();
            bits &= bits - 1;
            word as u32 * 64 + bit
        })
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ranges_are_their_numbers(flags in prop::collection::vec(prop::bool::weighted(0.05), 0..200), start in 0..210_u32, end in 0..210_u32) {
            let mut set = Bitmap::from_fn(flags.len() as u32, |at| flags[at as usize]);
            let within: Vec<u32> = (start..end).filter(|at| set.contains(*at)).collect();
            prop_assert_eq!(set.any_of(start..end), !within.is_empty());
            prop_assert_eq!(set.count_of(start..end) as usize, within.len());
            prop_assert_eq!(set.iter_range(start..end).collect::<Vec<_>>(), within);
            prop_assert_eq!(set.next_from(start), set.iter().find(|at| *at >= start));
            prop_assert_eq!(set.bounds(), set.iter().next().zip(set.iter().last()));
            set.insert_range(start..end);
            prop_assert_eq!(&set, &Bitmap::from_fn(set.len(), |at| flags[at as usize] || (start..end).contains(&at)));
        }
    }
}
