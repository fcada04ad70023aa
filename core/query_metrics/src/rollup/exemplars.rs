//! Rollups store no exemplars. A slot's exemplars are its traces with the smallest IDs, and blocks are sorted by ID: so a scan of a
//! block's first rows finds them. The rollup tells when that scan can stop, and for quiet intervals which rows to read instead.

use std::ops::RangeInclusive;

use crate::exemplars::Reservoir;
use crate::limits::EXEMPLARS_PER_SLOT;
use crate::partials::Partials;

const _: () = assert!(EXEMPLARS_PER_SLOT <= 2, "rollups store two rows of a cell");

/// The two smallest distinct rows of two ascending pairs. `u32::MAX` stands for none.
#[inline]
pub fn first_two_rows(one: [u32; 2], other: [u32; 2]) -> [u32; 2] {
    let (first, later) = (one[0].min(other[0]), one[0].max(other[0]));
    let later = if later == first { u32::MAX } else { later };
    [first, later.min(one[1]).min(other[1])]
}

/// The spans that count in some time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Need {
    spans: u64,
    /// The first two rows that have any. None: not known.
    rows: Option<[u32; 2]>,
}

impl Need {
    pub(super) const NONE: Self = Self {
        spans: 0,
        rows: Some([u32::MAX; 2]),
    };

    #[inline]
    pub(super) fn add(&mut self, spans: u64, rows: Option<[u32; 2]>) {
        self.spans = self.spans.saturating_add(spans);
        self.rows = (self.rows.zip(rows)).map(|(known, more)| first_two_rows(known, more));
    }
}

/// Where in a block the exemplars of the cells that were counted are.
#[derive(Debug, Default)]
pub struct ExemplarSearch {
    /// By leaf and slot.
    needs: Vec<Vec<Need>>,
    /// The spans of all cells that were counted.
    pub spans: u64,
}

impl ExemplarSearch {
    pub(super) fn note(
        &mut self,
        leaf: usize,
        reservoir: &Reservoir,
        starts: &RangeInclusive<u64>,
        need: Need,
    ) {
        self.spans = self.spans.saturating_add(need.spans);
        if need.spans == 0 || reservoir.slots.is_empty() {
            return;
        }
        self.needs
            .resize(self.needs.len().max(leaf + 1), Vec::new());
        let needs = &mut self.needs[leaf];
        needs.resize(reservoir.slots.len(), Need::NONE);
        let (first, last) = (
            reservoir.slot(*starts.start()),
            reservoir.slot(*starts.end()),
        );
        // Of cells that reach into several slots it is not known in which one their rows are.
        let rows = need.rows.filter(|_| first == last);
        for slot in needs.get_mut(first..=last).unwrap_or_default() {
            slot.add(need.spans, rows);
        }
    }

    /// Slots that may lack an exemplar, where `partials` have those of the first rows of the block.
    fn unfilled<'s>(&'s self, partials: &'s Partials) -> impl Iterator<Item = &'s Need> {
        let leaves = self.needs.iter().zip(&partials.leaves);
        let slots = leaves.flat_map(|(needs, leaf)| needs.iter().zip(&leaf.exemplars.slots));
        let unfilled = slots.filter(|(need, chosen)| {
            chosen.len() < EXEMPLARS_PER_SLOT && (chosen.len() as u64) < need.spans
        });
        unfilled.map(|(need, _)| need)
    }

    /// Whether the scan from the start of the block has to go on.
    pub fn needs_scan(&self, partials: &Partials) -> bool {
        self.unfilled(partials).any(|need| need.rows.is_none())
    }

    /// Once the scan has ended: the rows with the remaining exemplars, ascending.
    pub fn rows(&self, partials: &Partials) -> Vec<u32> {
        let known = self.unfilled(partials).filter_map(|need| need.rows);
        let mut rows: Vec<u32> = known.flatten().filter(|row| *row != u32::MAX).collect();
        rows.sort_unstable();
        rows.dedup();
        rows
    }
}

impl Partials {
    /// Takes the exemplars of spans that these have counted already.
    pub fn merge_exemplars(&mut self, other: Self) {
        for (leaf, other) in self.leaves.iter_mut().zip(other.leaves) {
            if !other.comparison.is_empty() {
                leaf.exemplars.merge(other.exemplars, Some);
                continue;
            }
            let mut numbers = vec![None; other.groups.all.len()];
            for chosen in other.exemplars.slots.iter().flatten() {
                if let Some((key, _)) = other.groups.all.get(chosen.series as usize) {
                    let number = leaf.groups.number_of(key.clone());
                    let exists = (number as usize) < leaf.groups.all.len();
                    numbers[chosen.series as usize] = exists.then_some(number);
                }
            }
            let number = |series: u32| numbers.get(series as usize).copied().flatten();
            leaf.exemplars.merge(other.exemplars, number);
        }
    }
}
