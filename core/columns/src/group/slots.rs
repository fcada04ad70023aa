//! Values of attributes in the leaf of one type: where the values of a slot are.

use vivace_block_reader::{ColumnPage, Values};

use crate::bitmap::Bitmap;
use crate::shape::leading;
use crate::strings::Strings;

/// Slots of a leaf by slots of the `Key` leaf beside it, which has one for each attribute.
pub(super) struct ValueSlots {
    /// Bit by slot: it has a value.
    present: Vec<u64>,
    /// By word of `present`: values before.
    ranks: Vec<u32>,
    /// For each slot that goes on with an array: its slot of `Key`. Most attributes have one slot.
    further: Vec<u32>,
    /// For every 64 slots of `Key`, and behind the last: how many of `further` come before.
    further_before: Vec<u32>,
    pub values: Values,
    pub strings: Strings,
}

impl ValueSlots {
    /// `key_slots` are the slots of `Key`; None when the leaf does not have as many.
    pub fn new(
        page: ColumnPage,
        (max_rep, max_def): (u8, u8),
        key_slots: usize,
        strings: Strings,
    ) -> Option<Self> {
        let mut further = Vec::new();
        for slot in Bitmap::equal(&page.rep_levels, max_rep).iter() {
            further.push(slot.checked_sub(further.len() as u32 + 1)?);
        }
        if page.slots != key_slots + further.len() {
            return None;
        }
        let mut before = 0;
        let further_before = (0..=key_slots.div_ceil(64)).map(|word| {
            before += leading(&further[before..], |slot| (*slot as usize) < word * 64);
            before as u32
        });
        let further_before = further_before.collect();
        let present = vivace_simd::equal(&page.def_levels, max_def);
        let mut count = 0;
        let rank = |word: &u64| {
            let before = count;
            count += word.count_ones();
            before
        };
        let ranks: Vec<u32> = present.iter().map(rank).collect();
        // Without definition levels there is no value (`DefLevels::Present`).
        (count as usize == page.values.len()).then_some(Self {
            present,
            ranks,
            further,
            further_before,
            values: page.values,
            strings,
        })
    }

    /// First value and number of values of a slot of `Key`.
    #[inline(always)]
    pub fn find(&self, key_slot: usize) -> Option<(usize, usize)> {
        let (slot, count) = if self.further.is_empty() {
            (key_slot, 1)
        } else {
            self.slots_of(key_slot)?
        };
        let word = *self.present.get(slot / 64)?;
        let bit = slot % 64;
        if word >> bit & 1 == 0 {
            return None;
        }
        let before = (word & ((1 << bit) - 1)).count_ones();
        Some(((self.ranks.get(slot / 64)? + before) as usize, count))
    }

    /// Returns the first slot of this leaf and the number of its slots, for a slot of `Key`.
    #[inline]
    fn slots_of(&self, key_slot: usize) -> Option<(usize, usize)> {
        let &[first, end] = self.further_before.get(key_slot / 64..)?.first_chunk()?;
        let near = &self.further[first as usize..end as usize];
        let before = near.partition_point(|slot| (*slot as usize) < key_slot);
        let count = 1 + leading(&near[before..], |slot| *slot as usize == key_slot);
        let slot = key_slot + first as usize + before;
        Some((slot, count))
    }

    /// Calls `each` with every slot of `Key` that has a value, and its first value: what `find` says, in one pass.
    #[inline]
    pub fn for_each_first(&self, mut each: impl FnMut(usize, usize)) {
        // The slot of this leaf at which an array goes on.
        let going_on = |at: usize| {
            self.further
                .get(at)
                .map_or(usize::MAX, |&of| of as usize + at + 1)
        };
        let (mut value, mut before, mut next) = (0, 0, going_on(0));
        for (number, &word) in self.present.iter().enumerate() {
            let mut word = word;
            while word != 0 {
                let slot = number * 64 + word.trailing_zeros() as usize;
                word &= word - 1;
                while next < slot {
                    before += 1;
                    next = going_on(before);
                }
                if next != slot {
                    each(slot - before, value);
                }
                value += 1;
            }
        }
    }

    /// Strings not counted: dictionaries are by whoever keeps them.
    pub fn memory_bytes(&self) -> usize {
        let further = self.further.capacity() + self.further_before.capacity();
        self.present.capacity() * 8
            + (self.ranks.capacity() + further) * 4
            + self.values.memory_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_slots() {
        let def: Vec<u8> = (0..200)
            .map(|slot| if slot % 3 == 0 { 5 } else { slot as u8 % 5 })
            .collect();
        let count = def.iter().filter(|&&def| def == 5).count();
        let mut page = ColumnPage {
            rep_levels: Vec::new(),
            def_levels: def,
            values: Values::I64((0..count as i64).collect()),
            slots: 200,
        };
        let slots = ValueSlots::new(page.clone(), (5, 5), 200, Strings::none()).unwrap();
        for slot in 0..201 {
            let expected = (slot < 200 && slot % 3 == 0).then_some((slot / 3, 1));
            assert_eq!(slots.find(slot), expected, "{slot}");
        }
        assert!(ValueSlots::new(page.clone(), (5, 5), 199, Strings::none()).is_none());
        // Three slots a key, all with values.
        page.def_levels = vec![5; 200];
        page.values = Values::I64(vec![0; 200]);
        page.rep_levels = (0..200)
            .map(|slot| if slot % 3 == 0 { 4 } else { 5 })
            .collect();
        let slots = ValueSlots::new(page, (5, 5), 67, Strings::none()).unwrap();
        assert_eq!(slots.find(1), Some((3, 3)));
        assert_eq!(slots.find(66), Some((198, 2)));
        assert_eq!(slots.find(67), None);
        let mut firsts = Vec::new();
        slots.for_each_first(|slot, value| firsts.push((slot, value)));
        assert!(firsts.into_iter().eq((0..67).map(|slot| (slot, slot * 3))));
    }
}
