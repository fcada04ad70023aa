//! The strings of a column by number.

use std::sync::Arc;

use bytes::Bytes;
use memchr::memmem::Finder;
use vivace_block_reader::{ByteArrays, Dictionary};
use vivace_model::SpanBatch;

use crate::shape::leading;

/// Cheap to clone. Bytes of blocks may be no UTF-8.
#[derive(Clone, Debug)]
pub struct Strings(Source);

#[derive(Clone, Debug)]
enum Source {
    None,
    /// Starts as little-endian u32, one more than there are strings, and what they point into.
    Batch {
        starts: Bytes,
        data: Bytes,
    },
    Dictionary(Arc<Dictionary>),
    /// No two are equal.
    Distinct(Arc<ByteArrays>),
    Plain(Arc<ByteArrays>),
}

impl Strings {
    pub fn none() -> Self {
        Self(Source::None)
    }

    /// Numbers are string ids of the batch.
    pub fn of_batch(batch: &SpanBatch) -> Self {
        let view = batch.view();
        let bytes = batch.as_bytes();
        Self(Source::Batch {
            starts: bytes.slice_ref(view.string_starts().as_bytes()),
            data: bytes.slice_ref(view.string_data()),
        })
    }

    /// Numbers are codes of a chunk's dictionary.
    pub fn of_dictionary(dictionary: Arc<Dictionary>) -> Self {
        Self(Source::Dictionary(dictionary))
    }

    /// Numbers are positions; equal strings may have different ones.
    pub fn of_values(values: Arc<ByteArrays>) -> Self {
        Self(Source::Plain(values))
    }

    /// Numbers are positions, and no two strings are equal.
    pub fn of_distinct(values: ByteArrays) -> Self {
        Self(Source::Distinct(Arc::new(values)))
    }

    /// Bytes of a block's dictionary that stay in memory for it.
    pub(crate) fn dictionary_bytes(&self) -> usize {
        match &self.0 {
            Source::Dictionary(dictionary) => dictionary.memory_bytes(),
            _ => 0,
        }
    }

    /// Equal strings have equal numbers.
    #[inline]
    pub fn is_dictionary(&self) -> bool {
        !matches!(self.0, Source::Plain(_))
    }

    /// How many numbers there are.
    pub fn len(&self) -> usize {
        match &self.0 {
            Source::None => 0,
            Source::Batch { starts, .. } => (starts.len() / 4).saturating_sub(1),
            Source::Dictionary(dictionary) => dictionary.len(),
            Source::Plain(values) | Source::Distinct(values) => values.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// What it takes in memory that nothing else shares: positions only; dictionaries and batches are held by others too.
    pub fn memory_bytes(&self) -> usize {
        match &self.0 {
            Source::None | Source::Batch { .. } | Source::Dictionary(_) => 0,
            Source::Plain(values) | Source::Distinct(values) => values.memory_bytes(),
        }
    }

    /// The numbers of all strings that contain a literal, and perhaps of some others, ascending: one search through their bytes finds
    /// them. None: the strings are not stored that way.
    pub fn containing<'s>(&'s self, literal: &'s [u8]) -> Option<impl Iterator<Item = u32> + 's> {
        let (bytes, nexts) = match &self.0 {
            _ if literal.is_empty() => return None,
            Source::None | Source::Batch { .. } => return None,
            Source::Dictionary(dictionary) => match &**dictionary {
                Dictionary::Bytes(dictionary) => dictionary.concatenated(),
                Dictionary::Numbers(_) => return None,
            },
            Source::Plain(values) | Source::Distinct(values) => values.concatenated(),
        };
        let finder = Finder::new(literal);
        let (mut from, mut number) = (0, 0);
        Some(std::iter::from_fn(move || {
            let found = from + finder.find(bytes.get(from..)?)?;
            number += leading(&nexts[number..], |next| *next as usize <= found);
            from = *nexts.get(number)? as usize;
            Some(number as u32)
        }))
    }

    /// The string with a number; empty beyond the end.
    #[inline]
    pub fn get(&self, number: u64) -> &[u8] {
        let index = number as usize;
        match &self.0 {
            Source::None => &[],
            Source::Batch { starts, data } => {
                let range = start_at(starts, index)..start_at(starts, index + 1);
                data.get(range).unwrap_or_default()
            }
            Source::Dictionary(dictionary) => match &**dictionary {
                Dictionary::Bytes(bytes) => bytes.get(index as u32).unwrap_or_default(),
                Dictionary::Numbers(_) => &[],
            },
            Source::Plain(values) | Source::Distinct(values) => {
                values.get(index).unwrap_or_default()
            }
        }
    }
}

/// A start; 0 beyond the end, so that the range is empty or out of order.
fn start_at(starts: &[u8], index: usize) -> usize {
    let at = index.saturating_mul(4);
    let bytes = starts.get(at..).and_then(|rest| rest.first_chunk::<4>());
    bytes.map_or(0, |bytes| u32::from_le_bytes(*bytes) as usize)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// The bytes are small, so that literals also match lengths in a dictionary page, and across strings.
        #[test]
        fn no_string_with_a_literal_is_missed(texts in vec(vec(0..3_u8, 0..6), 0..40), literal in vec(0..3_u8, 1..4)) {
            let dictionary = Dictionary::Bytes(texts.iter().collect());
            for strings in [Strings::of_dictionary(Arc::new(dictionary)), Strings::of_values(Arc::new(texts.iter().collect()))] {
                let mut found: Vec<u32> = strings.containing(&literal).unwrap().collect();
                prop_assert!(found.is_sorted_by(|a, b| a < b));
                let has = |number: &u32| texts[*number as usize].windows(literal.len()).any(|part| part == literal);
                found.retain(has);
                prop_assert_eq!(found, (0..texts.len() as u32).filter(has).collect::<Vec<_>>());
                prop_assert_eq!(strings.containing(b"other").unwrap().count(), 0);
            }
        }
    }
}
