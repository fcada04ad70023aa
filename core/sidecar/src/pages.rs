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

/// Appends the section that these parts make together.
pub(crate) fn append(parts: &[&[u8]], section_hash: u64, out: &mut Vec<u8>) {
    let (mut parts, mut rest) = (parts.iter(), &[][..]);
    for number in 0.. {
        let start = out.len();
        let mut missing = PAGE_BYTES as usize;
        while missing > 0 {
            if rest.is_empty() {
                let Some(part) = parts.next() else { break };
                rest = part;
            }
            let taken;
            (taken, rest) = rest.split_at(rest.len().min(missing));
            out.extend_from_slice(taken);
            missing -= taken.len();
        }
        if out.len() == start {
            return;
        }
        out.extend(checksum(&out[start..], section_hash, number));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_do_not_depend_on_how_a_section_is_divided() {
        for length in [0, 1, 2048, 4096, 5000] {
            let section = Vec::from_iter((0..length).map(|at| (at % 251) as u8));
            let mut expected = vec![9];
            for (number, page) in (0..).zip(section.chunks(PAGE_BYTES as usize)) {
                expected.extend([page, &checksum(page, 7, number)].concat());
            }
            for size in [1, 700, 2048, 2049, 9000] {
                let mut out = vec![9];
                append(
                    &Vec::from_iter(section.chunks(size).flat_map(|part| [part, &[]])),
                    7,
                    &mut out,
                );
                assert_eq!(out, expected, "{length} bytes in parts of {size}");
            }
        }
    }
}
