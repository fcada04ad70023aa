//! Finds the builder's cells by the hashes of their keys. Unlike those of a `HashTable`, its slots can be prefetched.

use vivace_model::prefetch;

/// A slot has the number of a cell plus 1 in these bits, and a part of its hash in the others. A free slot is 0.
pub(super) const NUMBER_MASK: u32 = (1 << 20) - 1;

/// Open addressing with linear probing. The number of slots is a power of two, and at most half of them are used.
pub(super) struct CellIndex(Vec<u32>);

impl Default for CellIndex {
    fn default() -> Self {
        Self::with_capacity(512)
    }
}

impl CellIndex {
    pub fn with_capacity(cells: usize) -> Self {
        Self(vec![0; (2 * cells).next_power_of_two()])
    }

    pub fn capacity(&self) -> usize {
        self.0.len() / 2
    }

    pub fn clear(&mut self) {
        self.0.fill(0);
    }

    pub fn memory_bytes(&self) -> usize {
        size_of_val(&self.0[..])
    }

    #[inline]
    fn first_slot(&self, hash: u64) -> usize {
        (hash >> 32) as usize & (self.0.len() - 1)
    }

    #[inline]
    pub fn prefetch(&self, hash: u64) {
        prefetch(&self.0[self.first_slot(hash)]);
    }

    /// Returns the slot and the number of the first cell with this hash that `has_key`, or else a free slot.
    #[inline]
    pub fn find(&self, hash: u64, has_key: impl Fn(usize) -> bool) -> (usize, Option<usize>) {
        let mut slot = self.first_slot(hash);
        while let entry @ 1.. = self.0[slot] {
            let number = (entry & NUMBER_MASK) as usize - 1;
            if entry ^ hash as u32 <= NUMBER_MASK && has_key(number) {
                return (slot, Some(number));
            }
            slot = (slot + 1) & (self.0.len() - 1);
        }
        (slot, None)
    }

    /// Fills or overwrites the slot that `find` has returned for this hash.
    #[inline]
    pub fn set(&mut self, slot: usize, hash: u64, number: usize) {
        debug_assert!(number < self.capacity());
        self.0[slot] = hash as u32 & !NUMBER_MASK | (number as u32 + 1);
    }
}
