//! Slots of a group, and what the levels of its leaves say about them.

use std::ops::Range;

use crate::page::ColumnPage;

/// The slots that all leaves of a group have.
#[derive(Debug)]
pub struct Slots {
    /// That of the group's owners.
    level: u8,
    /// Levels, one of each kind a slot.
    pub rep_levels: Vec<u8>,
    pub def_levels: Vec<u8>,
    /// By row, and behind the last one: slots before it, and how many of them have an owner.
    rows: Vec<(u32, u32)>,
}

/// Which slots have a value: 1, or 0. And those that have several, with how many more.
pub(super) type Presence = (Vec<u8>, Vec<(u32, u32)>);

impl Slots {
    /// Of what each row has once.
    pub fn of_rows(count: usize) -> Self {
        Self {
            level: 0,
            rep_levels: vec![0; count],
            def_levels: vec![0; count],
            rows: (0..=count as u32).map(|row| (row, row)).collect(),
        }
    }

    /// Of a list that each row has, with so many elements, at least one.
    pub fn of_lists(lens: impl Iterator<Item = u32>) -> Self {
        let (mut rep_levels, mut rows) = (Vec::new(), Vec::with_capacity(lens.size_hint().0 + 1));
        for len in lens {
            let before = rep_levels.len();
            rows.push((before as u32, before as u32));
            rep_levels.push(0);
            rep_levels.resize(before + len.max(1) as usize, 1);
        }
        let slots = rep_levels.len();
        rows.push((slots as u32, slots as u32));
        Self {
            level: 1,
            def_levels: vec![1; slots],
            rep_levels,
            rows,
        }
    }

    /// Of a group below whose lists are all empty.
    pub(super) fn without_owners(&self) -> Self {
        Self {
            level: self.level + 1,
            rep_levels: self.rep_levels.clone(),
            def_levels: self.def_levels.clone(),
            rows: self.rows.iter().map(|(slots, _)| (*slots, 0)).collect(),
        }
    }

    /// Of a group below, by a leaf that each of its owners has. None: the levels don't agree.
    pub(super) fn below(&self, level: u8, page: &ColumnPage) -> Option<Self> {
        let (reps, defs) = (&page.rep_levels[..], &page.def_levels[..]);
        if reps.len() != page.slots
            || defs.len() != page.slots
            || !self.is_parent(level, reps, defs)
        {
            return None;
        }
        let mut rows = Vec::with_capacity(self.rows.len());
        let (mut start, mut owners) = (0, 0);
        for end in memchr::memchr_iter(0, reps).chain([reps.len()]) {
            owners += defs[start..end]
                .iter()
                .map(|def| u32::from(*def == level))
                .sum::<u32>();
            rows.push((end as u32, owners));
            start = end;
        }
        Some(Self {
            level,
            rep_levels: reps.to_vec(),
            def_levels: defs.to_vec(),
            rows,
        })
    }

    /// Whether some levels describe one list for each of these slots.
    fn is_parent(&self, level: u8, reps: &[u8], defs: &[u8]) -> bool {
        // Only a list that has an element can continue, and only with an element.
        let mut fits = reps.first() != Some(&level);
        let later = reps
            .get(1..)
            .unwrap_or_default()
            .iter()
            .zip(defs.get(1..).unwrap_or_default());
        for ((&rep, &def), &previous) in later.zip(defs) {
            fits &= (rep != level) | ((def == level) & (previous == level));
        }
        let (mut firsts, mut lists) = (vec![[0; 2]; reps.len()], 0);
        for (&rep, &def) in reps.iter().zip(defs) {
            // The next slot overwrites this one unless it starts a list. A branch would be mispredicted.
            firsts[lists] = [rep, def];
            lists += usize::from(rep != level);
        }
        for ((&[rep, def], &own_rep), &own_def) in
            firsts.iter().zip(&self.rep_levels).zip(&self.def_levels)
        {
            fits &=
                (rep == own_rep) & ((def == own_def) | ((def == level) & (own_def + 1 == level)));
        }
        fits && lists == self.rep_levels.len()
    }

    /// Whether a leaf that each owner has has these slots.
    pub(super) fn is_same(&self, page: &ColumnPage) -> bool {
        match self.level {
            0 => page.slots == self.rep_levels.len(),
            _ => page.rep_levels == self.rep_levels && page.def_levels == self.def_levels,
        }
    }

    /// Where a leaf has values that owners may have or not, several where it is `repeated`. None: the levels don't agree.
    pub(super) fn presence(&self, page: &ColumnPage, repeated: bool) -> Option<Presence> {
        let highest = self.level + 1;
        if page.rep_levels != self.rep_levels {
            return self.several(page, highest).filter(|_| repeated);
        }
        let mut agree = page.def_levels.len() == self.def_levels.len();
        let slots = page.def_levels.iter().zip(&self.def_levels);
        let slots = slots.map(|(def, of_owner)| {
            let is_there = *def == highest && *of_owner == self.level;
            agree &= is_there | (def == of_owner);
            u8::from(is_there)
        });
        let slots = slots.collect();
        agree.then_some((slots, Vec::new()))
    }

    #[cold]
    fn several(&self, page: &ColumnPage, highest: u8) -> Option<Presence> {
        let (mut slots, mut more) = (Vec::with_capacity(self.rep_levels.len()), Vec::new());
        for (&rep, &def) in page.rep_levels.iter().zip(&page.def_levels) {
            if rep == highest {
                let last = slots.len().checked_sub(1)?;
                if def != highest || slots[last] == 0 {
                    return None;
                }
                match more.last_mut() {
                    Some((slot, count)) if *slot == last as u32 => *count += 1,
                    _ => more.push((last as u32, 1)),
                }
                continue;
            }
            let of_owner = *self.def_levels.get(slots.len())?;
            let is_there = def == highest && of_owner == self.level;
            if rep != self.rep_levels[slots.len()] || !(is_there || def == of_owner) {
                return None;
            }
            slots.push(u8::from(is_there));
        }
        (slots.len() == self.rep_levels.len()).then_some((slots, more))
    }

    pub fn has_owners(&self) -> bool {
        self.rows.last().is_some_and(|(_, owners)| *owners > 0)
    }

    /// By slot of a group above with this level (that of the group itself stands for its own), and behind the last one: slots before
    /// what hangs below it, and how many of them have an owner.
    pub fn starts(&self, level: u8) -> Vec<(u32, u32)> {
        let count = self.rep_levels.iter().filter(|rep| **rep <= level).count();
        let mut starts = vec![(0, 0); count + 1];
        let (mut owners, mut found) = (0, 0);
        for ((rep, def), slot) in self.rep_levels.iter().zip(&self.def_levels).zip(0..) {
            // Overwritten by the next slot unless it is a start: a branch would go at random.
            starts[found] = (slot, owners);
            found += usize::from(*rep <= level);
            owners += u32::from(*def == self.level);
        }
        starts[count] = (self.rep_levels.len() as u32, owners);
        starts
    }

    /// Whether something stands in a slot, and not just an empty list.
    #[inline]
    pub fn has_owner(&self, slot: u32) -> bool {
        self.def_levels.get(slot as usize) == Some(&self.level)
    }

    pub fn rows(&self) -> usize {
        self.rows.len() - 1
    }

    /// Slots of a row, and the numbers of those of them that have an owner.
    #[inline]
    pub fn of_row(&self, row: u32) -> (Range<u32>, Range<u32>) {
        let at = |row: usize| self.rows.get(row).copied().unwrap_or_default();
        let ((from, first), (to, end)) = (at(row as usize), at(row as usize + 1));
        (from..to, first..end)
    }
}
