//! Copying by index, for rows whose pieces are short: where traces are shared, nearly every span is a piece of its own.
//!
//! The slots and values of all sources are numbered one source behind the other. Which of them go into a page is worked out once for
//! all leaves of a group, and each leaf is filled in one loop without a branch for each piece.

use std::sync::Arc;

use vivace_block_reader::{Column, Slots};

use super::pages::Page;
use crate::column::Presence;
use crate::limits::{GATHERED_PIECE_SLOTS, GATHERED_SLOTS};

/// What the pages of a group get.
pub(super) struct Gather {
    /// By source, and behind the last one: slots and owners before it.
    before: Vec<(u32, u32)>,
    /// By page.
    pub(super) pages: Vec<Taken>,
}

/// Numbers among those of all sources.
#[derive(Default)]
pub(super) struct Taken {
    slots: Vec<u32>,
    pub(super) owners: Vec<u32>,
}

impl Gather {
    /// None: the pieces are so long that copying them whole is faster, or the numbers would take too much memory.
    pub(super) fn new(pages: &[Page], sources: &[Arc<Slots>]) -> Option<Self> {
        let slots: usize = sources.iter().map(|slots| slots.rep_levels.len()).sum();
        let pieces: usize = pages.iter().map(|page| page.pieces.len()).sum();
        if slots > GATHERED_SLOTS || slots > pieces * GATHERED_PIECE_SLOTS {
            return None;
        }
        let mut before = vec![(0, 0)];
        let (mut slots, mut owners) = (0, 0);
        for source in sources {
            let last = source.rows().checked_sub(1);
            owners += last.map_or(0, |row| source.of_row(row as u32).1.end);
            slots += source.rep_levels.len() as u32;
            before.push((slots, owners));
        }
        let taken = |page: &Page| {
            let mut taken = Taken::default();
            taken.slots.reserve(page.levels.len() - page.old_slots);
            taken.owners.reserve(page.levels.len() - page.old_slots);
            for piece in &page.pieces {
                let (slot, owner) = before[piece.source];
                (taken.slots).extend(slot + piece.slots.start..slot + piece.slots.end);
                (taken.owners).extend(owner + piece.owners.start..owner + piece.owners.end);
            }
            taken
        };
        let pages = pages.iter().map(taken).collect();
        Some(Self { before, pages })
    }

    /// For a leaf that owners may have or not. By slot of all sources, and behind the last one: the values before it.
    pub(super) fn starts(&self, columns: &[Option<Column>]) -> Vec<u32> {
        let all = self.before.last().map_or(0, |(slots, _)| *slots as usize);
        let mut starts = Vec::with_capacity(all + 1);
        let mut values = 0;
        starts.push(values);
        for (column, (end, _)) in columns.iter().zip(&self.before[1..]) {
            if let Some(column) = column {
                let mut from = 0;
                let more = column
                    .more
                    .iter()
                    .map(|(slot, more)| (*slot as usize, *more));
                for (to, more) in more.chain([(column.presence.len(), 0)]) {
                    starts.extend(column.presence[from..to].iter().map(|there| {
                        values += u32::from(*there);
                        values
                    }));
                    (from, values) = (to, values + more);
                }
            }
            starts.resize(*end as usize + 1, values);
        }
        starts.resize(all + 1, values);
        starts
    }
}

impl Taken {
    /// The numbers of the values that its slots have. Which slots have some goes to `presence`, behind the `before` slots of the page.
    pub(super) fn values(
        &self,
        starts: &[u32],
        before: usize,
        presence: &mut Presence,
    ) -> Vec<u32> {
        let mut there = vec![0; self.slots.len()];
        let mut more = Vec::new();
        let mut values = vec![0; self.slots.len()];
        let mut count = 0;
        for ((slot, there), at) in self.slots.iter().zip(&mut there).zip(0..) {
            let (first, end) = (starts[*slot as usize], starts[*slot as usize + 1]);
            *there = u8::from(end > first);
            // Overwritten by the next one if there is none.
            values[count] = first;
            count += usize::from(end > first);
            if end - first > 1 {
                more.push((at, end - first - 1));
                for value in first + 1..end {
                    values.push(0);
                    values[count] = value;
                    count += 1;
                }
            }
        }
        values.truncate(count);
        presence.fill_up(before);
        presence.extend(&there);
        presence.extend_more(before, more.into_iter());
        values
    }
}
