//! Which slots of a leaf belong to which owner.

use crate::Bitmap;

/// Levels of a leaf that hangs below its owner, repetition levels as `RepLevels::Repeats` leaves them.
pub(super) struct Levels<'a> {
    pub rep: &'a [u8],
    pub def: &'a [u8],
    /// The highest of the leaf, or of the group whose elements are counted.
    pub max_rep: u8,
    pub max_def: u8,
    /// A slot with a lower definition level belongs to no owner.
    pub owner_def: u8,
}

impl Levels<'_> {
    /// None: there are not so many owners.
    pub fn owners(&self, owners: usize) -> Option<Owners> {
        let elements = Bitmap::equal(self.def, self.max_def);
        let mut firsts = elements.clone();
        for def in self.owner_def..self.max_def {
            firsts.or(&Bitmap::equal(self.def, def));
        }
        firsts.subtract(&Bitmap::equal(self.rep, self.max_rep));
        let are_all_owned = elements
            .next_from(0)
            .is_none_or(|slot| firsts.any_of(0..slot + 1));
        (are_all_owned && firsts.count() as usize == owners).then_some(Owners { firsts, elements })
    }

    /// The first element of each owner, and the number of all; None when there are not as many owners.
    pub fn starts(&self, owners: usize) -> Option<Vec<u32>> {
        Some(self.owners(owners)?.starts())
    }
}

/// The slots of a leaf that begin an owner, and those that have an element.
pub(super) struct Owners {
    firsts: Bitmap,
    pub elements: Bitmap,
}

impl Owners {
    /// Returns the first element of each owner, and the number of all.
    pub fn starts(&self) -> Vec<u32> {
        let mut starts = self.firsts.to_vec();
        starts.push(self.elements.len());
        self.elements.rank_all(&mut starts, false);
        starts
    }

    /// Returns the owner of each of some slots that have elements.
    pub fn of_slots(&self, mut slots: Vec<u32>) -> Vec<u32> {
        self.firsts.rank_all(&mut slots, true);
        slots.iter_mut().for_each(|begun| *begun -= 1);
        slots
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owners_with_and_without_elements() {
        // No owner; one with two elements; one without; one with one.
        let levels = Levels {
            rep: &[0, 0, 4, 3, 3],
            def: &[2, 4, 4, 3, 4],
            max_rep: 4,
            max_def: 4,
            owner_def: 3,
        };
        assert_eq!(levels.starts(3), Some(vec![0, 2, 2, 3]));
        assert_eq!(levels.starts(2), None);
        assert_eq!(levels.starts(4), None);
        let levels = Levels {
            rep: &[],
            def: &[4, 3, 2, 4],
            ..levels
        };
        assert_eq!(levels.starts(3), Some(vec![0, 1, 1, 2]));
    }
}
