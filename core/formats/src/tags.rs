//! The tags of one span, log or process: in the order of arrival, and with the last value of a repeated key.

use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use hashbrown::HashTable;

use crate::error::{Fault, Result};
use crate::limits::MAX_ITEMS;
use crate::text::{Text, Texts, parse};

/// Longer lists are searched through a hash table.
const LINEAR: usize = 32;
/// A larger hash table is freed instead of cleared, which takes time in proportion to its capacity.
const KEPT_CAPACITY: usize = 1024;

#[derive(Debug, Clone, Copy)]
pub enum Value {
    String(Text),
    Bytes(Text),
    Bool(bool),
    Int(i64),
    Double(f64),
    /// A Jaeger tag of a type that Jaeger does not define.
    UnknownJaegerType(i32),
    /// A Zipkin v1 value that does not fit its type.
    WrongZipkinType,
}

impl Value {
    pub fn text(self) -> Option<Text> {
        match self {
            Self::String(text) => Some(text),
            _ => None,
        }
    }

    /// An integer, or a string that spells one.
    pub fn integer(self, texts: &Texts) -> Option<i64> {
        match self {
            Self::Int(number) => Some(number),
            Self::String(text) => parse(texts.get(text)),
            _ => None,
        }
    }
}

#[derive(Debug, Default)]
pub struct Tags {
    /// Without a value: taken.
    list: Vec<(Text, Option<Value>)>,
    /// A Bloom filter of the keys: most searches end here.
    filter: [u64; 4],
    /// Positions in `list`, once that is longer than `LINEAR`.
    index: HashTable<u32>,
    hasher: RandomState,
}

/// The word and the bit of a key in the filter.
#[inline(always)]
fn filter_bit(key: &[u8]) -> (usize, u64) {
    let sample = match key {
        [] => [0; 4],
        [.., last] => [key.len() as u8, *last, key[key.len() / 2], key[0]],
    };
    let hash = u32::from_le_bytes(sample).wrapping_mul(0x9e37_79b1) >> 24;
    (hash as usize / 64, 1 << (hash % 64))
}

impl Tags {
    #[inline]
    pub fn clear(&mut self) {
        if self.list.len() > LINEAR {
            match self.index.capacity() > KEPT_CAPACITY {
                true => self.index = HashTable::new(),
                false => self.index.clear(),
            }
        }
        self.list.clear();
        self.filter = [0; 4];
    }

    #[inline(always)]
    pub fn put(&mut self, texts: &Texts, key: Text, value: Value) -> Result {
        let (word, bit) = filter_bit(texts.get(key));
        if self.filter[word] & bit != 0
            && let Some(at) = self.search(texts, texts.get(key))
        {
            self.list[at].1 = Some(value);
            return Ok(());
        }
        self.filter[word] |= bit;
        self.list.push((key, Some(value)));
        if self.list.len() > LINEAR {
            return self.extend_index(texts, key);
        }
        Ok(())
    }

    #[cold]
    fn extend_index(&mut self, texts: &Texts, newest: Text) -> Result {
        if self.list.len() > MAX_ITEMS {
            return Err(Fault::too_many(texts.offset(newest), "tags in one list"));
        }
        let hash = |at: &u32| self.hasher.hash_one(texts.get(self.list[*at as usize].0));
        for at in self.index.len() as u32..self.list.len() as u32 {
            self.index.insert_unique(hash(&at), at, hash);
        }
        Ok(())
    }

    #[inline(never)]
    fn search(&self, texts: &Texts, key: &[u8]) -> Option<usize> {
        let is_key = |other: Text| other.len() == key.len() && texts.get(other) == key;
        if self.list.len() <= LINEAR {
            return self.list.iter().position(|&(other, _)| is_key(other));
        }
        let hash = self.hasher.hash_one(key);
        let found = self
            .index
            .find(hash, |&at| is_key(self.list[at as usize].0));
        found.map(|&at| at as usize)
    }

    #[inline(always)]
    fn position(&self, texts: &Texts, key: &str) -> Option<usize> {
        let (word, bit) = filter_bit(key.as_bytes());
        match self.filter[word] & bit {
            0 => None,
            _ => self.search(texts, key.as_bytes()),
        }
    }

    #[inline(always)]
    pub fn get(&self, texts: &Texts, key: &str) -> Option<Value> {
        self.list[self.position(texts, key)?].1
    }

    /// Returns the HTTP status code. Of two, that under the older name counts, as in Tempo.
    #[inline(always)]
    pub fn http_status(&self, texts: &Texts) -> Option<i64> {
        let [current, older] = vivace_semconv::keys::HTTP_STATUS;
        self.get(texts, older)
            .or_else(|| self.get(texts, current))?
            .integer(texts)
    }

    /// Removes a tag.
    #[inline(always)]
    pub fn take(&mut self, texts: &Texts, key: &str) -> Option<Value> {
        let at = self.position(texts, key)?;
        self.list[at].1.take()
    }

    /// Removes a tag if it is a string.
    #[inline(always)]
    pub fn take_text(&mut self, texts: &Texts, key: &str) -> Option<Text> {
        let at = self.position(texts, key)?;
        let value = self.list[at].1.take_if(|value| value.text().is_some());
        value?.text()
    }

    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = (Text, Value)> {
        (self.list.iter()).filter_map(|&(key, value)| Some((key, value?)))
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut Value> {
        self.list.iter_mut().filter_map(|(_, value)| value.as_mut())
    }
}
