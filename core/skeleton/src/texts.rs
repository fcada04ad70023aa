//! Names, services and models, each once.

use std::hash::BuildHasher as _;

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use xxhash_rust::xxh64::xxh64;

use crate::limits::TEXT_BYTES;

/// The longest beginning of a text that has at most so many bytes.
pub fn prefix(text: &str, bytes: usize) -> &str {
    let mut end = bytes.min(text.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

/// Texts by number. 0 is the empty one.
#[derive(Default)]
pub(crate) struct Texts {
    data: String,
    /// From number 1 on: the end in `data`, and a hash that is the same in every process.
    entries: Vec<(usize, u64)>,
}

impl Texts {
    pub fn get(&self, number: u32) -> &str {
        let end = |number: u32| {
            number
                .checked_sub(1)
                .map_or(0, |at| self.entries[at as usize].0)
        };
        &self.data[end(number.saturating_sub(1))..end(number)]
    }

    #[inline]
    pub fn stable_hash(&self, number: u32) -> u64 {
        number
            .checked_sub(1)
            .map_or(0, |at| self.entries[at as usize].1)
    }

    pub fn memory_bytes(&self) -> usize {
        self.data.capacity() + self.entries.capacity() * size_of::<(usize, u64)>()
    }
}

#[derive(Default)]
pub(crate) struct Interner {
    pub texts: Texts,
    numbers: HashTable<u32>,
    /// Clients choose the texts, so it is seeded.
    hasher: RandomState,
}

impl Interner {
    /// The number of a text, which is cut at [`TEXT_BYTES`].
    pub fn intern(&mut self, bytes: &[u8]) -> u32 {
        // A character that begins within the limit is read whole.
        let text = String::from_utf8_lossy(&bytes[..bytes.len().min(TEXT_BYTES + 3)]);
        let text = prefix(&text, TEXT_BYTES);
        if text.is_empty() {
            return 0;
        }
        let Self {
            texts,
            numbers,
            hasher,
        } = self;
        let hash = hasher.hash_one(text);
        if let Some(number) = numbers.find(hash, |number| texts.get(*number) == text) {
            return *number;
        }
        texts.data.push_str(text);
        texts
            .entries
            .push((texts.data.len(), xxh64(text.as_bytes(), 0)));
        let number = texts.entries.len() as u32;
        numbers.insert_unique(hash, number, |number| hasher.hash_one(texts.get(*number)));
        number
    }

    pub fn memory_bytes(&self) -> usize {
        self.texts.memory_bytes() + self.numbers.capacity() * 6
    }
}
