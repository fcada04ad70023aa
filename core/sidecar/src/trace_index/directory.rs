//! The beginning of an index: its blocks, and how its pages are laid out.

use std::ops::Range;

use uuid::Uuid;
use vivace_block::{BlockMeta, TraceIndexObject};
use vivace_model::TraceId;
use vivace_sort::ColdSort;
use xxhash_rust::xxh64::xxh64;

use super::page::{PAYLOAD_BITS, Page, word};
use super::{LONG_HASH_BITS, MAX_BLOCKS, PAGE_BYTES, hash};
use crate::Damaged;

/// With the number of the format.
const MAGIC: &[u8; 8] = b"VVTI\x01\0\0\0";
const HEADER_BYTES: usize = 32;
const BLOCK_BYTES: usize = 20;
const CHECKSUM_BYTES: usize = 8;

/// How full a page is on average. The rest absorbs chance, so that entries rarely move further than to the next page.
const FILL: f64 = 0.95;

/// The parsed directory of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Directory {
    hash_bits: u32,
    pub(super) remainder_bits: u32,
    traces: u64,
    /// An entry is on page `entry / page_width`, or on a later one if that is full.
    pub(super) page_width: u64,
    /// Ascending, with their fingerprints. A block's place here is its ordinal.
    blocks: Vec<(Uuid, u32)>,
    checksum: u64,
    /// As many as the object's size allows.
    pages: u64,
}

/// A search for some entries, from page to page.
#[derive(Clone, Debug)]
pub struct Cursor {
    page: u64,
    /// What no page has answered for yet.
    wanted: Range<u64>,
}

impl Cursor {
    /// The page that is needed next. None: the search is complete.
    pub fn page(&self) -> Option<u64> {
        (!self.wanted.is_empty()).then_some(self.page)
    }
}

/// Tells a block from another that was stored under its ID.
fn fingerprint(meta: &BlockMeta) -> u32 {
    xxh64(&meta.size.to_le_bytes(), meta.total_objects) as u32
}

/// Binds the directory to the object's name, and with it all pages.
fn checksum(object: &TraceIndexObject, bytes: &[u8]) -> u64 {
    xxh64(bytes, xxh64(object.file_name().as_bytes(), 0))
}

fn length(blocks: usize) -> u64 {
    (HEADER_BYTES + blocks * BLOCK_BYTES + CHECKSUM_BYTES) as u64
}

impl Directory {
    /// The directory of a new index, and its bytes.
    pub(super) fn new(
        object: &TraceIndexObject,
        metas: &[&BlockMeta],
        hash_bits: u32,
    ) -> (Self, Vec<u8>) {
        let block = |meta: &&BlockMeta| (meta.block_id, fingerprint(meta));
        let mut blocks: Vec<_> = metas.iter().map(block).collect();
        blocks.cold_sort();
        let traces: u64 = metas.iter().map(|meta| meta.total_objects).sum();
        let end = (blocks.len() as u64) << hash_bits;
        let gap = (end / traces.max(1)).max(1);
        let remainder_bits = gap.ilog2().min(hash_bits);
        // The remainder, the one that ends the quotient, and the quotient, which is rounded down.
        let entry_bits =
            f64::from(remainder_bits) + 0.55 + gap as f64 / (1_u64 << remainder_bits) as f64;
        let pages = (traces as f64 * entry_bits / (PAYLOAD_BITS as f64 * FILL)).ceil();
        let page_width = end.div_ceil((pages as u64).max(1));
        let mut bytes = MAGIC.to_vec();
        bytes.extend(hash_bits.to_le_bytes());
        bytes.extend(remainder_bits.to_le_bytes());
        bytes.extend(traces.to_le_bytes());
        bytes.extend(page_width.to_le_bytes());
        for (id, fingerprint) in &blocks {
            bytes.extend(id.as_bytes());
            bytes.extend(fingerprint.to_le_bytes());
        }
        let checksum = checksum(object, &bytes);
        bytes.extend(checksum.to_le_bytes());
        let directory = Self {
            hash_bits,
            remainder_bits,
            traces,
            page_width,
            blocks,
            checksum,
            pages: 0,
        };
        (directory, bytes)
    }

    /// Where the directory is in an object.
    pub fn range(object: &TraceIndexObject) -> Result<Range<u64>, Damaged> {
        let blocks = object.blocks as usize;
        if !(1..=MAX_BLOCKS).contains(&blocks) {
            return Err(Damaged("block count is out of range"));
        }
        match object.size.checked_sub(length(blocks)) {
            Some(rest) if rest > 0 && rest.is_multiple_of(PAGE_BYTES) => Ok(0..length(blocks)),
            _ => Err(Damaged("object is truncated")),
        }
    }

    /// `bytes`: those of [`Self::range`].
    pub fn parse(object: &TraceIndexObject, bytes: &[u8]) -> Result<Self, Damaged> {
        let length = Self::range(object)?.end;
        if bytes.len() as u64 != length {
            return Err(Damaged("directory is truncated"));
        }
        if !bytes.starts_with(MAGIC) {
            return Err(Damaged("unknown format"));
        }
        let (body, sum) = bytes.split_at(bytes.len() - CHECKSUM_BYTES);
        if checksum(object, body) != word(sum, 0) {
            return Err(Damaged("directory checksum mismatch"));
        }
        let (blocks, _) = body[HEADER_BYTES..].as_chunks::<BLOCK_BYTES>();
        let block = |bytes: &[u8; BLOCK_BYTES]| {
            let id = std::array::from_fn(|at| bytes[at]);
            (Uuid::from_bytes(id), word(bytes, 16) as u32)
        };
        let directory = Self {
            hash_bits: word(body, 8) as u32,
            remainder_bits: word(body, 12) as u32,
            traces: word(body, 16),
            page_width: word(body, 24),
            blocks: blocks.iter().map(block).collect(),
            checksum: word(sum, 0),
            pages: (object.size - length) / PAGE_BYTES,
        };
        let is_valid = (1..=LONG_HASH_BITS).contains(&directory.hash_bits)
            && directory.remainder_bits <= directory.hash_bits
            && directory.page_width > 0
            && directory.blocks.is_sorted_by(|one, next| one.0 < next.0);
        is_valid
            .then_some(directory)
            .ok_or(Damaged("invalid directory"))
    }

    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&self.blocks[..])
    }

    pub fn hash_bits(&self) -> u32 {
        self.hash_bits
    }

    /// Of all its blocks.
    pub fn traces(&self) -> u64 {
        self.traces
    }

    /// By ordinal.
    pub fn block_ids(&self) -> impl ExactSizeIterator<Item = Uuid> {
        self.blocks.iter().map(|(id, _)| *id)
    }

    /// None: the index does not cover the block.
    pub fn ordinal(&self, meta: &BlockMeta) -> Option<usize> {
        let found = self
            .blocks
            .binary_search_by_key(&meta.block_id, |(id, _)| *id);
        found
            .ok()
            .filter(|at| self.blocks[*at].1 == fingerprint(meta))
    }

    pub(super) fn entry(&self, hash: u64, ordinal: usize) -> u64 {
        hash * self.blocks.len() as u64 + ordinal as u64
    }

    /// All entries are below it.
    pub(super) fn end(&self) -> u64 {
        self.entry(1 << self.hash_bits, 0)
    }

    pub(super) fn seed(&self, page: u64) -> u64 {
        self.checksum.wrapping_add(page)
    }

    /// A search for the blocks that may have a trace.
    pub fn find(&self, id: TraceId) -> Cursor {
        let hash = hash(id, self.hash_bits);
        let wanted = self.entry(hash, 0)..self.entry(hash + 1, 0);
        let page = wanted.start / self.page_width;
        Cursor { page, wanted }
    }

    /// A search for all entries.
    pub fn scan(&self) -> Cursor {
        let wanted = 0..self.end();
        Cursor { page: 0, wanted }
    }

    /// Where these pages are in the object, as far as it has them. An error if it lacks the first.
    pub fn page_bytes(&self, pages: Range<u64>) -> Result<Range<u64>, Damaged> {
        if pages.start >= self.pages {
            return Err(Damaged("object is truncated"));
        }
        let offset = |page: u64| length(self.blocks.len()) + page * PAGE_BYTES;
        Ok(offset(pages.start)..offset(pages.end.min(self.pages)))
    }

    /// Checks the checksums of consecutive pages.
    pub fn verify(&self, first: u64, pages: &[u8]) -> Result<(), Damaged> {
        let mut pages = (first..).zip(pages.chunks(PAGE_BYTES as usize));
        pages.try_for_each(|(number, page)| Page::parse(page, self.seed(number), 0).map(drop))
    }

    /// Calls `found` with the hash and the ordinal of each wanted entry on the cursor's page, ascending, and goes on to the next page.
    pub fn advance(
        &self,
        cursor: &mut Cursor,
        page: &[u8],
        found: &mut dyn FnMut(u64, usize),
    ) -> Result<(), Damaged> {
        let page = Page::parse(page, self.seed(cursor.page), self.remainder_bits)?;
        if page.range.start > cursor.wanted.start {
            return Err(Damaged("pages are not contiguous"));
        }
        let here = cursor.wanted.start..cursor.wanted.end.min(page.range.end);
        if !here.is_empty() {
            let blocks = self.blocks.len() as u64;
            let entries = page.entries.skip_while(|entry| *entry < here.start);
            for entry in entries.take_while(|entry| *entry < here.end) {
                found(entry / blocks, (entry % blocks) as usize);
            }
            cursor.wanted.start = here.end;
        }
        cursor.page += 1;
        Ok(())
    }
}
