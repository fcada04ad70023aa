//! A section is stored as pages, each followed by its checksum.
//!
//! Page checksums are seeded with the hash of the whole section, which is in the directory. A page of another section, block or
//! build attempt therefore fails verification, even when it is read alone.

use std::ops::Range;

use bytes::Bytes;
use xxhash_rust::xxh64::xxh64;

use crate::directory::Entry;
use crate::limits::PAGE_BYTES;
use crate::section::Damaged;

const CHECKSUM_BYTES: u64 = 8;
const STORED_PAGE_BYTES: u64 = PAGE_BYTES + CHECKSUM_BYTES;

/// What a section of this length takes in its object.
pub(crate) fn stored_bytes(length: u64) -> u64 {
    length + length.div_ceil(PAGE_BYTES) * CHECKSUM_BYTES
}

fn checksum(page: &[u8], section_hash: u64, number: u64) -> [u8; 8] {
    xxh64(page, section_hash.wrapping_add(number)).to_le_bytes()
}

pub(crate) fn append(section: &[u8], section_hash: u64, out: &mut Vec<u8>) {
    for (number, page) in (0..).zip(section.chunks(PAGE_BYTES as usize)) {
        out.extend_from_slice(page);
        out.extend_from_slice(&checksum(page, section_hash, number));
    }
}

impl Entry {
    /// Widens a range of the section to whole pages. None: the range is not within the section.
    pub fn aligned(&self, range: &Range<u64>) -> Option<Range<u64>> {
        (range.start <= range.end && range.end <= self.length).then(|| {
            let end = range.end.next_multiple_of(PAGE_BYTES).min(self.length);
            range.start / PAGE_BYTES * PAGE_BYTES..end
        })
    }

    /// Where an `aligned` range is in the section's object.
    pub fn stored(&self, aligned: &Range<u64>) -> Range<u64> {
        self.offset + stored_bytes(aligned.start)..self.offset + stored_bytes(aligned.end)
    }

    /// The bytes of an `aligned` range, given what is `stored` for it.
    pub fn verified(&self, aligned: &Range<u64>, stored: &[u8]) -> Result<Bytes, Damaged> {
        let length = aligned.end - aligned.start;
        if stored.len() as u64 != stored_bytes(length) {
            return Err(Damaged("section is truncated"));
        }
        let mut bytes = Vec::with_capacity(length as usize);
        let numbers = aligned.start / PAGE_BYTES..;
        for (number, page) in numbers.zip(stored.chunks(STORED_PAGE_BYTES as usize)) {
            match page.split_last_chunk() {
                Some((page, sum)) if *sum == checksum(page, self.hash, number) => {
                    bytes.extend_from_slice(page);
                }
                _ => return Err(Damaged("page checksum mismatch")),
            }
        }
        Ok(bytes.into())
    }
}
