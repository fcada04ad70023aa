//! A page: the range of entries that it answers for, their Rice-coded gaps, zeros that fill it, and a checksum.

use std::ops::Range;

use xxhash_rust::xxh64::xxh64;

use super::PAGE_BYTES;
use crate::Damaged;
use crate::rice::{Decoder, Encoder};

const BYTES: usize = PAGE_BYTES as usize;
const HEADER_BYTES: usize = 16;
const CHECKSUM_AT: usize = BYTES - 8;
pub(super) const PAYLOAD_BITS: u64 = 8 * (CHECKSUM_AT - HEADER_BYTES) as u64;

/// The little-endian number at an offset, with zeros for what is beyond the bytes.
#[inline]
pub(super) fn word(bytes: &[u8], offset: usize) -> u64 {
    let rest = bytes.get(offset..).unwrap_or_default();
    match rest.first_chunk() {
        Some(word) => u64::from_le_bytes(*word),
        None => (rest.iter().rev()).fold(0, |word, &byte| word << 8 | u64::from(byte)),
    }
}

/// A page that is being filled.
pub(super) struct PageWriter {
    start: u64,
    payload: Vec<u8>,
    /// Of the payload, in bits.
    length: u64,
    encoder: Encoder,
}

impl PageWriter {
    pub fn new(remainder_bits: u32) -> Self {
        Self {
            start: 0,
            payload: Vec::with_capacity(BYTES),
            length: 0,
            encoder: Encoder::new(0, remainder_bits),
        }
    }

    /// False: the page is full. An entry that is equal to the last one is left out.
    #[inline]
    pub fn push(&mut self, entry: u64) -> bool {
        let Some(length) = self.encoder.length_of(entry) else {
            assert_eq!(entry + 1, self.encoder.next, "entries must ascend");
            return true;
        };
        let fits = self.length + length <= PAYLOAD_BITS;
        if fits {
            self.encoder.push(entry, &mut self.payload);
            self.length += length;
        }
        fits
    }

    /// Appends the page, which has all entries below `end`, and begins the next one there.
    pub fn close(&mut self, end: u64, seed: u64, out: &mut Vec<u8>) {
        let at = out.len();
        out.extend(self.start.to_le_bytes());
        out.extend(end.to_le_bytes());
        self.encoder.finish(end, &mut self.payload);
        out.append(&mut self.payload);
        out.resize(at + CHECKSUM_AT, 0);
        let checksum = xxh64(&out[at..], seed);
        out.extend(checksum.to_le_bytes());
        (self.start, self.length) = (end, 0);
    }
}

/// A verified page.
pub(super) struct Page<'a> {
    /// It has all entries of the index that are in this range.
    pub range: Range<u64>,
    pub entries: Decoder<'a>,
}

impl<'a> Page<'a> {
    pub fn parse(bytes: &'a [u8], seed: u64, remainder_bits: u32) -> Result<Self, Damaged> {
        if bytes.len() != BYTES {
            return Err(Damaged("page is truncated"));
        }
        if xxh64(&bytes[..CHECKSUM_AT], seed) != word(bytes, CHECKSUM_AT) {
            return Err(Damaged("page checksum mismatch"));
        }
        let (range, payload) = (
            word(bytes, 0)..word(bytes, 8),
            &bytes[HEADER_BYTES..CHECKSUM_AT],
        );
        let entries = Decoder::new(payload, range.start, remainder_bits);
        Ok(Self { range, entries })
    }
}
