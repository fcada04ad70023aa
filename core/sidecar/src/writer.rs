//! Collects sections into objects.

use std::collections::BTreeMap;

use bytes::Bytes;
use vivace_block::BlockMeta;
use xxhash_rust::xxh64::xxh64;

use crate::directory::{self, Entry};
use crate::limits::{INLINE_BYTES, OBJECT_BYTES, SECTION_BYTES, SECTIONS};
use crate::pages::{self, stored_bytes};
use crate::section::SectionId;

/// Where builders emit their sections.
///
/// A section is dropped if it is too large, if there are too many, or if its ID is taken. So a reader must never conclude anything
/// from the absence of a section.
pub struct Sections {
    /// Of section hashes.
    seed: u64,
    entries: BTreeMap<SectionId, Entry>,
    /// For object 0.
    inline: Vec<u8>,
    /// For object `next_object`.
    buffer: Vec<u8>,
    next_object: u32,
}

impl Sections {
    pub(crate) fn new(meta: &BlockMeta) -> Self {
        Self {
            seed: xxh64(&directory::identity(meta), 0),
            entries: BTreeMap::new(),
            inline: Vec::new(),
            buffer: Vec::new(),
            next_object: 1,
        }
    }

    /// Adds a section. Sections that are added in one call of a builder are adjacent in one object.
    pub fn push(&mut self, id: SectionId, bytes: &[u8]) {
        self.add(id, bytes, self.next_object);
    }

    /// Adds a small section that most readers of its kind need. If there is room, it is stored and read with the directory.
    pub fn push_inline(&mut self, id: SectionId, bytes: &[u8]) {
        match self.inline.len() as u64 + stored_bytes(bytes.len() as u64) <= INLINE_BYTES as u64 {
            true => self.add(id, bytes, 0),
            false => self.push(id, bytes),
        }
    }

    fn add(&mut self, id: SectionId, bytes: &[u8], object: u32) {
        let is_full = self.entries.len() >= SECTIONS;
        if is_full || bytes.len() > SECTION_BYTES || self.entries.contains_key(&id) {
            return;
        }
        let out = match object {
            0 => &mut self.inline,
            _ => &mut self.buffer,
        };
        let entry = Entry {
            id,
            object,
            offset: out.len() as u64,
            length: bytes.len() as u64,
            hash: xxh64(bytes, self.seed),
        };
        out.reserve(stored_bytes(entry.length) as usize);
        pages::append(bytes, entry.hash, out);
        self.entries.insert(id, entry);
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.inline.capacity() + self.buffer.capacity() + self.entries.len() * size_of::<Entry>()
    }

    /// The next object, once enough is buffered.
    pub(crate) fn full_object(&mut self) -> Option<(u32, Bytes)> {
        (self.buffer.len() >= OBJECT_BYTES).then(|| self.take_object())
    }

    fn take_object(&mut self) -> (u32, Bytes) {
        self.next_object += 1;
        let bytes = std::mem::take(&mut self.buffer);
        (self.next_object - 1, bytes.into())
    }

    /// The remaining objects, in the order in which to write them: object 0 is last.
    pub(crate) fn finish(mut self, meta: &BlockMeta, row_groups: u32) -> Vec<(u32, Bytes)> {
        let mut objects = Vec::new();
        if self.inline.len() + self.buffer.len() <= INLINE_BYTES {
            let buffered = self.entries.values_mut();
            for entry in buffered.filter(|entry| entry.object == self.next_object) {
                entry.object = 0;
                entry.offset += self.inline.len() as u64;
            }
            self.inline.append(&mut self.buffer);
        } else {
            objects.push(self.take_object());
        }
        let entries: Vec<Entry> = self.entries.into_values().collect();
        let head = directory::encode(meta, row_groups, &entries, &self.inline);
        objects.push((0, head));
        objects
    }
}
