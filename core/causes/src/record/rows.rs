//! The tables of a recorder.

use std::hash::Hash;

use foldhash::HashMap;

/// Values by key, and by a number that is quicker to use.
pub(super) struct Rows<K, V> {
    numbers: HashMap<K, u32>,
    pub rows: Vec<(K, V)>,
}

impl<K, V> Default for Rows<K, V> {
    fn default() -> Self {
        Self {
            numbers: HashMap::default(),
            rows: Vec::new(),
        }
    }
}

impl<K: Copy + Eq + Hash, V: Default> Rows<K, V> {
    #[inline]
    pub fn row(&mut self, key: K) -> (u32, &mut V) {
        let number = *self.numbers.entry(key).or_insert_with(|| {
            self.rows.push((key, V::default()));
            self.rows.len() as u32 - 1
        });
        (number, &mut self.rows[number as usize].1)
    }

    /// It keeps its memory.
    pub fn clear(&mut self) {
        self.numbers.clear();
        self.rows.clear();
    }

    pub fn memory_bytes(&self) -> usize {
        self.numbers.capacity() * size_of::<(K, u32)>() + self.rows.capacity() * size_of::<(K, V)>()
    }
}
