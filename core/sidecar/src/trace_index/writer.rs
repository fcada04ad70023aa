//! Writes an index from its sorted entries, in constant memory.

use bytes::Bytes;
use uuid::Uuid;
use vivace_block::{BlockMeta, TraceIndexObject, ZERO_TIME};
use vivace_model::TraceId;

use super::page::PageWriter;
use super::{Directory, MAX_BLOCKS, hash, hash_bits};

/// An index that is being written.
pub struct Writer {
    /// Its size counts what was taken.
    object: TraceIndexObject,
    directory: Directory,
    page: PageWriter,
    number: u64,
    /// Entries from here on belong to later pages.
    limit: u64,
    out: Vec<u8>,
}

impl Writer {
    /// For 1 to [`MAX_BLOCKS`] different blocks. The ordinal of a block is its place among them by ID.
    pub fn new(id: Uuid, metas: &[&BlockMeta], hash_bits: u32) -> Self {
        assert!(
            (1..=MAX_BLOCKS).contains(&metas.len()),
            "{} blocks in a trace index",
            metas.len()
        );
        let ends = metas.iter().map(|meta| meta.end_time.timestamp());
        let object = TraceIndexObject {
            id,
            ends: (ends.clone().min().unwrap_or(0), ends.max().unwrap_or(0)),
            blocks: metas.len() as u32,
            size: 0,
            written: ZERO_TIME,
        };
        let (directory, out) = Directory::new(&object, metas, hash_bits);
        Self {
            object,
            page: PageWriter::new(directory.remainder_bits),
            number: 0,
            limit: directory.page_width,
            directory,
            out,
        }
    }

    pub fn key(&self, tenant: &str) -> String {
        self.object.key(tenant)
    }

    /// None: it is not one of the blocks.
    pub fn ordinal(&self, meta: &BlockMeta) -> Option<usize> {
        self.directory.ordinal(meta)
    }

    /// Adds a trace of a block. Calls must ascend by hash, then by ordinal.
    #[inline]
    pub fn push(&mut self, hash: u64, ordinal: usize) {
        let entry = self.directory.entry(hash, ordinal);
        assert!(entry < self.directory.end(), "the hash is too long");
        while entry >= self.limit || !self.page.push(entry) {
            self.close_page(entry.min(self.limit));
        }
    }

    fn close_page(&mut self, end: u64) {
        let directory = &self.directory;
        (self.page).close(end, directory.seed(self.number), &mut self.out);
        self.number += 1;
        self.limit = (self.limit + directory.page_width).min(directory.end());
    }

    /// The next bytes of the object, if there are at least so many.
    pub fn take(&mut self, least: usize) -> Option<Bytes> {
        (self.out.len() >= least).then(|| {
            self.object.size += self.out.len() as u64;
            let mut bytes = std::mem::take(&mut self.out);
            bytes.shrink_to_fit();
            bytes.into()
        })
    }

    /// Returns the object, without the time of its writing, and its last bytes.
    pub fn finish(mut self) -> (TraceIndexObject, Bytes) {
        while self.limit < self.directory.end() {
            self.close_page(self.limit);
        }
        self.close_page(self.limit);
        let bytes = self.take(0).unwrap_or_default();
        (self.object, bytes)
    }
}

/// A whole index of blocks whose trace IDs are in memory.
pub fn encode(id: Uuid, blocks: &[(&BlockMeta, &[TraceId])]) -> (TraceIndexObject, Bytes) {
    let metas: Vec<&BlockMeta> = blocks.iter().map(|(meta, _)| *meta).collect();
    let bits = metas.iter().map(|meta| hash_bits(meta)).max().unwrap_or(0);
    let (mut writer, mut entries) = (Writer::new(id, &metas, bits), Vec::new());
    for (meta, ids) in blocks {
        let ordinal = writer.ordinal(meta).expect("the blocks have different IDs");
        entries.extend(ids.iter().map(|id| (hash(*id, bits), ordinal)));
    }
    entries.sort_unstable();
    for (hash, ordinal) in entries {
        writer.push(hash, ordinal);
    }
    writer.finish()
}
