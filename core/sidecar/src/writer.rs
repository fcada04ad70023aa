//! Collects sections into objects.

use std::collections::BTreeMap;

use bytes::Bytes;
use vivace_block::BlockMeta;
use xxhash_rust::xxh64::{Xxh64, xxh64};

use crate::directory::{self, Entry};
use crate::limits::{INLINE_BYTES, OBJECT_BYTES, SECTION_BYTES, SECTIONS};
use crate::pages::{self, stored_bytes};
use crate::section::SectionId;

/// The bytes of a section, in the buffers in which they were encoded. Joining those of a large one would raise the peak of memory.
#[derive(Default)]
pub(crate) struct SectionParts {
    parts: Vec<Vec<u8>>,
    bytes: usize,
}

impl SectionParts {
    pub fn push(&mut self, part: Vec<u8>) {
        self.bytes += part.len();
        self.parts.push(part);
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl From<Vec<u8>> for SectionParts {
    fn from(whole: Vec<u8>) -> Self {
        Self {
            bytes: whole.len(),
            parts: vec![whole],
        }
    }
}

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
        self.add(id, &[bytes], self.next_object);
    }

    /// Like [`Self::push`].
    pub(crate) fn push_parts(&mut self, id: SectionId, section: &SectionParts) {
        self.add(
            id,
            &Vec::from_iter(section.parts.iter().map(Vec::as_slice)),
            self.next_object,
        );
    }

    /// Makes room for sections of these lengths, so that a large buffer is not copied as it grows.
    pub(crate) fn reserve(&mut self, lengths: impl Iterator<Item = usize>) {
        let bytes: u64 = lengths.map(|length| stored_bytes(length as u64)).sum();
        self.buffer.reserve(bytes as usize);
    }

    /// Adds a small section that most readers of its kind need. If there is room, it is stored and read with the directory.
    pub fn push_inline(&mut self, id: SectionId, bytes: &[u8]) {
        match self.inline.len() as u64 + stored_bytes(bytes.len() as u64) <= INLINE_BYTES as u64 {
            true => self.add(id, &[bytes], 0),
            false => self.push(id, bytes),
        }
    }

    fn add(&mut self, id: SectionId, parts: &[&[u8]], object: u32) {
        let length: usize = parts.iter().map(|part| part.len()).sum();
        let is_full = self.entries.len() >= SECTIONS;
        if is_full || length > SECTION_BYTES || self.entries.contains_key(&id) {
            return;
        }
        let out = match object {
            0 => &mut self.inline,
            _ => &mut self.buffer,
        };
        let mut hash = Xxh64::new(self.seed);
        parts.iter().for_each(|part| hash.update(part));
        let entry = Entry {
            id,
            object,
            offset: out.len() as u64,
            length: length as u64,
            hash: hash.digest(),
        };
        out.reserve(stored_bytes(entry.length) as usize);
        pages::append(parts, entry.hash, out);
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
