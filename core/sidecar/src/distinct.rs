//! Skips the cells that repeat earlier ones, which builders then need not hash or look up.

use vivace_columns::{CellKind, Cells};

use crate::limits::RECENT_CELLS;

/// The number of a cell's key, its kind and its bits.
pub(crate) type Cell = (u32, CellKind, u64);

/// A direct-mapped cache of the cells of one column or attribute table. It forgets cells, but never confuses them.
pub(crate) struct RecentCells {
    /// The key with the kind, and the bits. The length is a power of two.
    slots: Vec<(u64, u64)>,
}

/// Returns how many slots a column needs. Most have few distinct values.
pub(crate) fn column_slots(cells: &Cells) -> usize {
    cells.len().min((cells.strings.len() * 4).max(2048))
}

impl RecentCells {
    pub fn new(cells: usize) -> Self {
        Self {
            slots: vec![(u64::MAX, 0); cells.next_power_of_two().min(RECENT_CELLS)],
        }
    }

    /// Remembers a cell. Returns false only if it has come before.
    #[inline(always)]
    pub fn insert(&mut self, (key, kind, bits): Cell) -> bool {
        const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;
        let tag = u64::from(key) << 8 | kind as u64;
        let mixed = (bits ^ bits >> 32 ^ tag << 24).wrapping_mul(GOLDEN) >> 48;
        let slot = mixed as usize & (self.slots.len() - 1);
        let old = std::mem::replace(&mut self.slots[slot], (tag, bits));
        (old.0 ^ tag) | (old.1 ^ bits) != 0
    }

    /// Inserts cells, and returns the positions of the new ones whose keys are wanted. A key that is not must never be wanted again.
    /// The loop has no branch on either condition, which would be mispredicted.
    #[inline(never)]
    pub fn filter(
        &mut self,
        cells: impl ExactSizeIterator<Item = Cell>,
        is_wanted: impl Fn(u32) -> bool,
    ) -> Vec<u32> {
        let (mut new, mut count) = (vec![0; cells.len()], 0);
        for (position, cell) in cells.enumerate() {
            new[count] = position as u32;
            let is_wanted = is_wanted(cell.0);
            // The many values of an unwanted key take one slot, and not those of other keys.
            let cell = (cell.0, cell.1, cell.2 * u64::from(is_wanted));
            count += usize::from(self.insert(cell) & is_wanted);
        }
        new.truncate(count);
        new
    }
}
