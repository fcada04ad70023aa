//! The texts of all batches, each once, by number.

use std::cell::Cell;
use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use vivace_model::{StringId, View, prefetch};
use vivace_pause::Pacer;

/// Looking up some strings takes as long as writing a span.
const STRINGS_PER_STEP: usize = 16;

const TABLES: usize = 16;

/// A text of the pool. 0 is the empty one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Text(pub(crate) u32);

impl Text {
    pub(crate) const EMPTY: Self = Self(0);
}

#[derive(Clone, Copy)]
struct Slot {
    hash: u32,
    text: u32,
}

/// Numbers texts in the order in which they are first seen. The hash is seeded per process; no number depends on it.
pub(crate) struct Pool<'b> {
    texts: Vec<&'b str>,
    /// By the top bits of a hash. One table would hold a shard up while it grows.
    tables: [HashTable<Slot>; TABLES],
    state: RandomState,
    stored: Cell<u64>,
}

impl<'b> Pool<'b> {
    pub(crate) fn new() -> Self {
        let mut pool = Self {
            texts: Vec::new(),
            tables: std::array::from_fn(|_| HashTable::new()),
            state: RandomState::default(),
            stored: Cell::new(0),
        };
        pool.number("");
        pool
    }

    pub(crate) fn number(&mut self, text: &'b str) -> Text {
        self.number_by_hash(self.state.hash_one(text), text)
    }

    /// Prefetches the known texts that have these hashes, so that their cache misses overlap.
    fn prefetch_texts(&self, hashes: &[u64; STRINGS_PER_STEP]) {
        let numbers = hashes.map(|hash| {
            let mut slots = self.tables[table_of(hash)].iter_hash(spread(hash as u32));
            slots.next().map_or(0, |slot| slot.text)
        });
        let texts = numbers.map(|number| self.text(Text(number)).as_bytes());
        texts
            .into_iter()
            .filter_map(<[u8]>::first)
            .for_each(prefetch);
    }

    #[inline]
    fn number_by_hash(&mut self, hash: u64, text: &'b str) -> Text {
        let texts = &self.texts;
        let same = |slot: &Slot| slot.hash == hash as u32 && texts[slot.text as usize] == text;
        // The table takes its places from the upper bits, so that the lower ones tell something new.
        let (table, hash) = (&mut self.tables[table_of(hash)], hash as u32);
        if let Some(slot) = table.find(spread(hash), same) {
            return Text(slot.text);
        }
        let number = self.texts.len() as u32;
        table.insert_unique(spread(hash), Slot { hash, text: number }, |slot| {
            spread(slot.hash)
        });
        self.texts.push(text);
        Text(number)
    }

    /// Whether all texts together have more than so many bytes.
    pub(crate) fn exceeds(&self, bytes: usize) -> bool {
        self.texts.iter().map(|text| text.len()).sum::<usize>() > bytes
    }

    /// The number of a text that is known to be there; that of the empty one otherwise.
    pub(crate) fn find(&self, text: &str) -> Text {
        let hash = self.state.hash_one(text);
        let (table, hash) = (&self.tables[table_of(hash)], hash as u32);
        let same = |slot: &Slot| slot.hash == hash && self.texts[slot.text as usize] == text;
        let found = table.find(spread(hash), same);
        found.map_or(Text::EMPTY, |slot| Text(slot.text))
    }

    /// Counts bytes that a leaf has to hold: a text that is new in its dictionary, a text without one, or elements of an array.
    #[inline]
    pub(crate) fn store(&self, bytes: usize) {
        self.stored.set(self.stored.get() + bytes as u64);
    }

    /// All bytes that were counted.
    #[inline]
    pub(crate) fn stored(&self) -> u64 {
        self.stored.get()
    }

    #[inline]
    pub(crate) fn text(&self, text: Text) -> &'b str {
        self.texts.get(text.0 as usize).copied().unwrap_or_default()
    }
}

fn table_of(hash: u64) -> usize {
    (hash >> 56) as usize % TABLES
}

/// 64 bits from the 32 that a slot keeps.
fn spread(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// The numbers of a batch's strings.
pub(crate) struct Numbers {
    texts: Vec<Text>,
}

impl Numbers {
    /// Looks up every string of a batch, once.
    pub(crate) async fn of<'b>(view: &View<'b>, pool: &mut Pool<'b>, pause: &mut Pacer) -> Self {
        let count = view.string_count() as u32;
        let mut texts = Vec::with_capacity(count as usize);
        for first in (0..count).step_by(STRINGS_PER_STEP) {
            let (mut strings, mut hashes) = ([""; STRINGS_PER_STEP], [0; STRINGS_PER_STEP]);
            for ((string, hash), id) in strings.iter_mut().zip(&mut hashes).zip(first..count) {
                *string = view.string(StringId(id));
                *hash = pool.state.hash_one(*string);
            }
            pool.prefetch_texts(&hashes);
            let hashed = hashes
                .into_iter()
                .zip(strings)
                .take((count - first) as usize);
            texts.extend(hashed.map(|(hash, string)| pool.number_by_hash(hash, string)));
            pause.step().await;
        }
        Self { texts }
    }

    /// Asks for a number that will be read soon.
    #[inline]
    pub(crate) fn prefetch(&self, id: u32) {
        if let Some(text) = self.texts.get(id as usize) {
            prefetch(text);
        }
    }

    #[inline]
    pub(crate) fn get(&self, id: u32) -> Text {
        self.texts.get(id as usize).copied().unwrap_or(Text::EMPTY)
    }
}
