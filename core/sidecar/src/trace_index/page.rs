//! A page: the range of entries that it answers for, their Rice-coded gaps, and a checksum.
//!
//! Bits are packed from the least significant one: a gap's quotient in unary (zeros, then a one), then its remainder. The zeros that
//! fill the page end the sequence.

use std::ops::Range;

use xxhash_rust::xxh64::xxh64;

use super::PAGE_BYTES;
use crate::Damaged;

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
    bytes: Box<[u8; BYTES]>,
    /// Of the payload, in bits.
    position: u64,
    start: u64,
    /// The least entry that may follow.
    next: u64,
    remainder_bits: u32,
}

impl PageWriter {
    pub fn new(remainder_bits: u32) -> Self {
        Self {
            bytes: Box::new([0; BYTES]),
            position: 0,
            start: 0,
            next: 0,
            remainder_bits,
        }
    }

    /// False: the page is full. An entry that is equal to the last one is left out.
    #[inline]
    pub fn push(&mut self, entry: u64) -> bool {
        let Some(gap) = entry.checked_sub(self.next) else {
            assert_eq!(entry + 1, self.next, "entries must ascend");
            return true;
        };
        let bits = self.remainder_bits;
        let at = self.position + (gap >> bits);
        let end = at + 1 + u64::from(bits);
        if end > PAYLOAD_BITS {
            return false;
        }
        let code = (gap & ((1 << bits) - 1)) << 1 | 1;
        // The checksum's place is behind the payload, so a word always fits.
        let offset = HEADER_BYTES + (at / 8) as usize;
        let joined = word(&self.bytes[..], offset) | code << (at % 8);
        self.bytes[offset..offset + 8].copy_from_slice(&joined.to_le_bytes());
        (self.position, self.next) = (end, entry + 1);
        true
    }

    /// Appends the page, which has all entries below `end`, and begins the next one there.
    pub fn close(&mut self, end: u64, seed: u64, out: &mut Vec<u8>) {
        self.bytes[..8].copy_from_slice(&self.start.to_le_bytes());
        self.bytes[8..HEADER_BYTES].copy_from_slice(&end.to_le_bytes());
        let body = &self.bytes[..CHECKSUM_AT];
        out.extend_from_slice(body);
        out.extend_from_slice(&xxh64(body, seed).to_le_bytes());
        self.bytes.fill(0);
        (self.position, self.start, self.next) = (0, end, end);
    }
}

/// A verified page, and its ascending entries.
pub(super) struct Page<'a> {
    /// It has all entries of the index that are in this range.
    pub range: Range<u64>,
    payload: &'a [u8],
    /// In bits.
    position: usize,
    next: u64,
    remainder_bits: u32,
}

impl<'a> Page<'a> {
    pub fn parse(bytes: &'a [u8], seed: u64, remainder_bits: u32) -> Result<Self, Damaged> {
        if bytes.len() != BYTES {
            return Err(Damaged("page is truncated"));
        }
        if xxh64(&bytes[..CHECKSUM_AT], seed) != word(bytes, CHECKSUM_AT) {
            return Err(Damaged("page checksum mismatch"));
        }
        Ok(Self {
            range: word(bytes, 0)..word(bytes, 8),
            payload: &bytes[HEADER_BYTES..CHECKSUM_AT],
            position: 0,
            next: word(bytes, 0),
            remainder_bits,
        })
    }

    /// At least 57 bits from the position on.
    #[inline]
    fn window(&self) -> u64 {
        word(self.payload, self.position / 8) >> (self.position % 8)
    }
}

impl Iterator for Page<'_> {
    type Item = u64;

    #[inline]
    fn next(&mut self) -> Option<u64> {
        let from = self.position;
        let mut window = self.window();
        while window == 0 {
            self.position += 56;
            if self.position >= PAYLOAD_BITS as usize {
                return None;
            }
            window = self.window();
        }
        self.position += window.trailing_zeros() as usize + 1;
        let (quotient, bits) = ((self.position - 1 - from) as u64, self.remainder_bits);
        let remainder = self.window() & ((1 << bits) - 1);
        self.position += bits as usize;
        let entry = self.next.checked_add(quotient << bits | remainder)?;
        self.next = entry.checked_add(1)?;
        Some(entry)
    }
}
