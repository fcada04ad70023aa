//! Values by trace id, in the order of their insertion, so that forgetting the oldest needs no search.

use std::collections::VecDeque;
use std::hash::BuildHasher as _;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use vivace_model::TraceId;

/// Entries that are allocated at once. A queue of chunks grows without copying. Each table has up to two chunks of slack.
const CHUNK: usize = 32;

/// What becomes of the oldest entry.
pub enum Fate {
    Remove,
    /// It is still in use: it becomes the newest.
    Requeue,
    /// It stays, and so do all newer ones.
    Stay,
}

/// It has a part of the hash, so that growing the index reads no entries.
#[derive(Clone, Copy)]
struct Slot {
    number: u32,
    hash: u32,
}

pub struct Table<T> {
    chunks: VecDeque<Vec<(TraceId, T)>>,
    /// The number of the first entry of the first chunk. Numbers wrap.
    base: u32,
    /// Entries of the first chunk that are gone.
    head: usize,
    index: HashTable<Slot>,
    hasher: FixedState,
}

fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl<T: Clone> Table<T> {
    /// Memory of one entry, with its slot in a half-empty index.
    pub const ENTRY_BYTES: u64 = (size_of::<(TraceId, T)>() + 2 * size_of::<Slot>()) as u64;

    /// `seed` must be secret: clients choose the ids.
    pub fn new(seed: u64) -> Self {
        Self {
            chunks: VecDeque::new(),
            base: 0,
            head: 0,
            index: HashTable::new(),
            hasher: FixedState::with_seed(seed),
        }
    }

    pub fn len(&self) -> usize {
        self.index.len()
    }

    pub fn is_empty(&self) -> bool {
        self.index.is_empty()
    }

    pub fn bytes(&self) -> u64 {
        self.len() as u64 * Self::ENTRY_BYTES
    }

    fn hash(&self, id: TraceId) -> u32 {
        let hash = self.hasher.hash_one(u128::from_le_bytes(id.0));
        (hash ^ hash >> 32) as u32
    }

    /// Chunk and place in it.
    fn find(&self, id: TraceId) -> Option<(usize, usize)> {
        let place = |slot: &Slot| {
            let at = slot.number.wrapping_sub(self.base) as usize;
            (at / CHUNK, at % CHUNK)
        };
        let hash = self.hash(id);
        let is_it = |slot: &Slot| {
            let (chunk, at) = place(slot);
            slot.hash == hash && self.chunks[chunk][at].0 == id
        };
        self.index.find(spread(hash), is_it).map(place)
    }

    pub fn get(&self, id: TraceId) -> Option<&T> {
        self.find(id).map(|(chunk, at)| &self.chunks[chunk][at].1)
    }

    pub fn get_mut(&mut self, id: TraceId) -> Option<&mut T> {
        self.find(id)
            .map(|(chunk, at)| &mut self.chunks[chunk][at].1)
    }

    /// The id must not be there yet.
    pub fn push(&mut self, id: TraceId, value: T) {
        if self.chunks.back().is_none_or(|last| last.len() == CHUNK) {
            // The first one grows with its entries: most tenants have few.
            let capacity = if self.chunks.is_empty() { 0 } else { CHUNK };
            self.chunks.push_back(Vec::with_capacity(capacity));
        }
        let last = self.chunks.len() - 1;
        let at = last * CHUNK + self.chunks[last].len();
        self.chunks[last].push((id, value));
        let slot = Slot {
            number: self.base.wrapping_add(at as u32),
            hash: self.hash(id),
        };
        self.index
            .insert_unique(spread(slot.hash), slot, |slot| spread(slot.hash));
    }

    pub fn oldest(&self) -> Option<&T> {
        self.chunks.front()?.get(self.head).map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        let all = self.chunks.iter_mut().flatten().skip(self.head);
        all.map(|(_, value)| value)
    }

    /// Judges entries, oldest first, until one stays or `budget` is used up.
    pub fn expire(&mut self, budget: &mut usize, mut judge: impl FnMut(&mut T) -> Fate) {
        while *budget > 0 && !self.is_empty() {
            let (id, value) = &mut self.chunks[0][self.head];
            let id = *id;
            match judge(value) {
                Fate::Stay => break,
                Fate::Remove => self.pop(id),
                Fate::Requeue => {
                    let value = value.clone();
                    self.pop(id);
                    self.push(id, value);
                }
            }
            *budget -= 1;
        }
        if self.index.len() < self.index.capacity() / 4 {
            let room = self.index.len() * 3 / 2;
            self.index.shrink_to(room, |slot| spread(slot.hash));
        }
    }

    fn pop(&mut self, id: TraceId) {
        let number = self.base.wrapping_add(self.head as u32);
        let hash = spread(self.hash(id));
        if let Ok(slot) = self.index.find_entry(hash, |slot| slot.number == number) {
            slot.remove();
        }
        self.head += 1;
        if self.head == CHUNK || self.is_empty() {
            self.chunks.pop_front();
            self.base = self.base.wrapping_add(CHUNK as u32);
            self.head = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn behaves_as_a_queue_with_a_map_also_when_numbers_wrap() {
        let id = |number: u64| TraceId(u128::from(number).to_be_bytes());
        let mut table = Table::new(7);
        table.base = u32::MAX - 1000;
        let (mut queue, mut map) = (VecDeque::new(), BTreeMap::new());
        let mut next = 0;
        for round in 0..200_u64 {
            for _ in 0..round * 37 % 700 {
                table.push(id(next), next);
                queue.push_back(next);
                map.insert(next, next);
                next += 1;
            }
            let mut budget = (round * 53 % 900) as usize;
            let requeues = |value: u64| (value + round).is_multiple_of(5);
            for _ in 0..budget {
                match queue.pop_front() {
                    Some(value) if requeues(value) => queue.push_back(value),
                    Some(value) => drop(map.remove(&value)),
                    None => break,
                }
            }
            table.expire(&mut budget, |value| match requeues(*value) {
                true => Fate::Requeue,
                false => Fate::Remove,
            });
            assert_eq!(table.oldest(), queue.front());
            assert!(
                table
                    .values_mut()
                    .map(|value| *value)
                    .eq(queue.iter().copied())
            );
            for number in next.saturating_sub(3000)..next {
                assert_eq!(table.get(id(number)), map.get(&number));
            }
        }
    }
}
