//! Byte arrays without a dictionary: ids and texts that rarely repeat.

use parquet::basic::Encoding;

use super::bounds::{Bound, Order};
use super::compressor::long_window;
use super::values::{Values, empty};
use crate::encode;
use crate::pool::Pool;

/// Byte arrays without a dictionary.
pub(crate) struct ByteArrays {
    data: Vec<u8>,
    lengths: Vec<u32>,
    /// Neighbours begin alike.
    share_prefixes: bool,
    are_ids: bool,
}

impl ByteArrays {
    pub(crate) fn new() -> Self {
        Self {
            data: Vec::new(),
            lengths: Vec::new(),
            share_prefixes: false,
            are_ids: false,
        }
    }

    /// For ids.
    pub(crate) fn of_ids() -> Self {
        Self {
            are_ids: true,
            ..Self::new()
        }
    }

    /// For values whose neighbours begin alike.
    pub(crate) fn sharing_prefixes() -> Self {
        Self {
            share_prefixes: true,
            ..Self::new()
        }
    }

    #[inline]
    pub(crate) fn push(&mut self, value: &[u8]) {
        self.data.extend_from_slice(value);
        self.lengths.push(value.len() as u32);
    }

    /// Several values, one behind the other.
    pub(crate) fn extend(&mut self, data: &[u8], lengths: impl Iterator<Item = u32>) {
        self.data.extend_from_slice(data);
        self.lengths.extend(lengths);
    }

    fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut start = 0;
        self.lengths.iter().map(move |len| {
            let end = start + *len as usize;
            let value = &self.data[start..end];
            start = end;
            value
        })
    }
}

/// The first eight bytes, zeros behind the end: what is less by them is less.
pub(super) fn beginning(value: &[u8]) -> u64 {
    match value.first_chunk() {
        Some(bytes) => u64::from_be_bytes(*bytes),
        None => value
            .iter()
            .rfold(0, |word, byte| word >> 8 | u64::from(*byte) << 56),
    }
}

impl Values for ByteArrays {
    const ORDER: Order = Order::Bytes;

    fn len(&self) -> usize {
        self.lengths.len()
    }

    fn bytes(&self) -> usize {
        self.data.len()
    }

    fn encode(&mut self, _: &Pool<'_>, out: &mut Vec<u8>) -> Encoding {
        if self.share_prefixes {
            encode::delta_byte_array(&self.lengths, &self.data, out);
            Encoding::DELTA_BYTE_ARRAY
        } else {
            encode::delta_length_byte_array(&self.lengths, &self.data, out);
            Encoding::DELTA_LENGTH_BYTE_ARRAY
        }
    }

    fn is_noise(&self) -> bool {
        self.are_ids
    }

    fn long_window(&self) -> Option<u32> {
        if self.are_ids || self.share_prefixes {
            return None;
        }
        long_window(self.lengths.iter().map(|length| *length as usize))
    }

    fn bounds(&mut self, _: &Pool<'_>) -> Option<(Bound, Bound)> {
        // Mostly the first bytes tell, compared as a number.
        let mut all = self.iter().map(|value| (beginning(value), value));
        let first = all.next()?;
        let (mut least, mut greatest) = (first, first);
        for value in all {
            // Roots have no parent ID, and comparing two empty values would be a call.
            if value.1.is_empty() || value < least {
                least = value;
            } else if value > greatest {
                greatest = value;
            }
        }
        Some((Bound::lower(least.1), Bound::upper(greatest.1)))
    }

    fn clear(&mut self) {
        empty(&mut self.data);
        empty(&mut self.lengths);
    }
}
