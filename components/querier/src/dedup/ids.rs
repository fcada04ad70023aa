//! A set of hashes that never takes long to grow.

use super::ID_TABLES;

/// Marks a free slot. The hash 0 is stored as 1.
const FREE: u64 = 0;
const LEAST_SLOTS: usize = 8;

/// Hashes in many small tables. An empty set takes nothing.
#[derive(Default)]
pub(super) struct Ids {
    tables: Vec<Table>,
    len: usize,
    bytes: usize,
}

/// Linear probing, at most four fifths full. A hash's place is known without reading the table, so [`Ids::touch`] can load it ahead.
#[derive(Default)]
struct Table {
    slots: Vec<u64>,
    len: usize,
}

/// From the low bits: the high ones give the place in a table.
fn table_of(hash: u64) -> usize {
    hash as usize % ID_TABLES
}

impl Table {
    /// Ascends with the hash, so that growing reads and writes in order.
    fn home(&self, hash: u64) -> usize {
        ((u128::from(hash) * self.slots.len() as u128) >> 64) as usize
    }

    /// The slot that has a hash, or the free one where it belongs. The table has slots.
    fn slot(&self, hash: u64) -> usize {
        let mut at = self.home(hash);
        while self.slots[at] != hash && self.slots[at] != FREE {
            at = if at + 1 == self.slots.len() {
                0
            } else {
                at + 1
            };
        }
        at
    }

    fn grow(&mut self) {
        let slots = vec![FREE; (self.slots.len() / 2 * 3).max(LEAST_SLOTS)];
        for hash in std::mem::replace(&mut self.slots, slots) {
            if hash != FREE {
                let at = self.slot(hash);
                self.slots[at] = hash;
            }
        }
    }
}

impl Ids {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Brings the places of some hashes into the CPU's cache. These loads wait for memory side by side; those of lookups wait in turn.
    pub fn touch(&self, hashes: &[u64]) {
        let first = |hash: &u64| {
            let table = self.tables.get(table_of(*hash))?;
            table.slots.get(table.home(*hash)).copied()
        };
        std::hint::black_box(hashes.iter().filter_map(first).fold(0, u64::wrapping_add));
    }

    pub fn contains(&self, hash: u64) -> bool {
        let hash = hash.max(1);
        let table = self.tables.get(table_of(hash));
        table.is_some_and(|table| table.len > 0 && table.slots[table.slot(hash)] == hash)
    }

    /// Forgets all of them. Tables that had up to so many stay: they are warm, and the next ones will be about as many.
    pub fn clear(&mut self, most: usize) {
        if self.len > most {
            *self = Self::default();
        }
        for table in &mut self.tables {
            table.slots.fill(FREE);
            table.len = 0;
        }
        self.len = 0;
    }

    /// False: it was there.
    pub fn insert(&mut self, hash: u64) -> bool {
        if self.tables.is_empty() {
            self.tables.resize_with(ID_TABLES, Table::default);
            self.bytes = ID_TABLES * size_of::<Table>();
        }
        let hash = hash.max(1);
        let table = &mut self.tables[table_of(hash)];
        if 5 * (table.len + 1) > 4 * table.slots.len() {
            self.bytes -= size_of_val(&table.slots[..]);
            table.grow();
            self.bytes += size_of_val(&table.slots[..]);
        }
        let at = table.slot(hash);
        let is_new = std::mem::replace(&mut table.slots[at], hash) == FREE;
        table.len += usize::from(is_new);
        self.len += usize::from(is_new);
        is_new
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::hash::BuildHasher;

    use super::*;

    #[test]
    fn it_is_a_set_also_where_hashes_crowd_the_end_of_a_table() {
        let hasher = foldhash::quality::FixedState::with_seed(1);
        let (mut ids, mut model) = (Ids::default(), HashSet::new());
        for step in 0..200_000_u64 {
            let number = hasher.hash_one(step) % 60_000;
            let hash = match number {
                0 => 0,
                1..300 => u64::MAX - number * ID_TABLES as u64,
                _ => hasher.hash_one((number, 1)),
            };
            ids.touch(&[hash]);
            assert_eq!(ids.contains(hash), model.contains(&hash));
            assert_eq!(ids.insert(hash), model.insert(hash));
            assert_eq!(ids.len(), model.len());
            if step == 50_000 {
                ids.clear(usize::MAX);
                model.clear();
            }
        }
        assert!((10 * ids.len()..=16 * ids.len()).contains(&ids.bytes()));
    }
}
