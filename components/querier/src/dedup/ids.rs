//! A set of hashes that never takes long to grow.

use hashbrown::HashTable;

use super::ID_TABLES;

/// Hashes in many small tables. An empty set takes nothing.
#[derive(Default)]
pub(super) struct Ids {
    tables: Vec<HashTable<u64>>,
    len: usize,
    bytes: usize,
}

/// hashbrown takes its 7 tag bits from the top and the place from the bottom; these are from the middle.
fn table_of(hash: u64) -> usize {
    (hash >> 32) as usize % ID_TABLES
}

impl Ids {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn contains(&self, hash: u64) -> bool {
        let table = self.tables.get(table_of(hash));
        table.is_some_and(|table| table.find(hash, |&one| one == hash).is_some())
    }

    /// Forgets all of them. Tables that had up to so many stay: they are warm, and the next ones will be about as many.
    pub fn clear(&mut self, most: usize) {
        if self.len > most {
            *self = Self::default();
        }
        self.tables.iter_mut().for_each(HashTable::clear);
        self.len = 0;
    }

    /// False: it was there.
    pub fn insert(&mut self, hash: u64) -> bool {
        if self.tables.is_empty() {
            self.tables.resize_with(ID_TABLES, HashTable::new);
            self.bytes = ID_TABLES * size_of::<HashTable<u64>>();
        }
        let table = &mut self.tables[table_of(hash)];
        let before = table.allocation_size();
        let entry = table.entry(hash, |&one| one == hash, |&one| one);
        let hashbrown::hash_table::Entry::Vacant(place) = entry else {
            return false;
        };
        place.insert(hash);
        self.bytes = self.bytes + table.allocation_size() - before;
        self.len += 1;
        true
    }
}
