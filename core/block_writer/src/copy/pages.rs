//! Which rows of which source go to which page.

use std::ops::Range;
use std::sync::Arc;

use vivace_block_reader::{Column, Group, Slots};
use vivace_pause::Pacer;

use super::shared::{Row, Shared, Starts, Unit};
use crate::column::Levels;
use crate::limits::{PAGE_BYTES, UNITS_AT_ONCE};

/// Rows that follow each other in one source.
#[derive(Debug)]
pub(super) struct Piece {
    pub(super) source: usize,
    pub(super) slots: Range<u32>,
    /// Numbers of the slots that have an owner.
    pub(super) owners: Range<u32>,
}

/// A page of a group, or its beginning.
pub(super) struct Page {
    pub(super) levels: Levels,
    pub(super) rows: u32,
    /// Slots that it had before what is added now.
    pub(super) old_slots: usize,
    /// What is added now.
    pub(super) pieces: Vec<Piece>,
    pub(super) is_full: bool,
    /// Bytes of texts without a dictionary.
    bytes: u64,
}

/// Bytes that the rows of a source have in texts without a dictionary.
pub(super) type Weights = Vec<u64>;

impl Page {
    pub(super) fn new(level: u8) -> Self {
        Self {
            levels: Levels::new(level, level),
            rows: 0,
            old_slots: 0,
            pieces: Vec::new(),
            is_full: false,
            bytes: 0,
        }
    }

    /// Adds rows to this page and to others behind it, of `most` slots each.
    pub(super) async fn fill(
        self,
        rows: &[Row],
        input: &Input<'_>,
        most: usize,
        pause: &mut Pacer,
    ) -> Vec<Self> {
        let level = self.levels.max_rep;
        let mut pages = vec![self];
        let mut taken = 0;
        for row in rows {
            if pages.last().is_none_or(|page| page.is_full) {
                pages.push(Self::new(level));
            }
            let Some(page) = pages.last_mut() else {
                continue;
            };
            match *row {
                Row::Copied { source, row } => page.push(input, source as usize, row),
                Row::Shared(trace) => match input.shared.units(input.group, trace) {
                    // Made anew: as if of one more source.
                    None => page.push(input, input.slots.len() - 1, trace),
                    Some(units) => {
                        for unit in units {
                            page.push_unit(input, *unit);
                            taken += 1;
                            if taken % UNITS_AT_ONCE == 0 {
                                pause.now().await;
                            }
                        }
                        let parts = input.shared.parts(trace).iter();
                        let weights =
                            parts.map(|part| input.weight(part.source as usize, part.row));
                        page.bytes += weights.sum::<u64>();
                    }
                },
            }
            page.rows += 1;
            page.is_full = page.levels.len() >= most || page.bytes >= PAGE_BYTES as u64;
        }
        pages
    }

    fn push(&mut self, input: &Input<'_>, source: usize, row: u32) {
        let slots = &input.slots[source];
        let (range, owners) = slots.of_row(row);
        self.add(source, slots, range, owners, 0);
        self.bytes += input.weight(source, row);
    }

    /// What hangs below a resource, scope or span, which may get another place.
    fn push_unit(&mut self, input: &Input<'_>, unit: Unit) {
        let source = unit.source();
        let (slots, starts) = (&input.slots[source], &input.starts[source]);
        let at = unit.slot as usize;
        let ((start, first), (end, behind)) = (starts[at], starts[at + 1]);
        let Some(order) = input.shared.order(input.group, unit) else {
            self.add(source, slots, start..end, first..behind, unit.rep());
            return;
        };
        let mut rep = unit.rep();
        for slot in order {
            let owner = first + slot - start;
            self.add(source, slots, *slot..slot + 1, owner..owner + 1, rep);
            rep = input.group.level();
        }
    }

    /// Adds slots, the first with this repetition level.
    #[inline]
    fn add(
        &mut self,
        source: usize,
        slots: &Slots,
        range: Range<u32>,
        owners: Range<u32>,
        rep: u8,
    ) {
        let levels = range.start as usize..range.end as usize;
        if let Some((first, others)) = slots.def_levels[levels.clone()].split_first() {
            self.levels.push(rep, *first);
            if !others.is_empty() {
                let rep_levels = &slots.rep_levels[levels.start + 1..levels.end];
                self.levels.extend(rep_levels, others);
            }
        }
        match self.pieces.last_mut() {
            Some(last) if last.source == source && last.slots.end == range.start => {
                last.slots.end = range.end;
                last.owners.end = owners.end;
            }
            _ => self.pieces.push(Piece {
                source,
                slots: range,
                owners,
            }),
        }
    }
}

/// What pages of a group are filled input. Lists are by source.
pub(super) struct Input<'f> {
    pub(super) group: Group,
    pub(super) slots: &'f [Arc<Slots>],
    /// By resource, scope or span, whichever the group hangs below; only where traces are shared.
    pub(super) starts: &'f [Starts],
    pub(super) weights: &'f [Weights],
    pub(super) shared: &'f Shared,
}

impl Input<'_> {
    fn weight(&self, source: usize, row: u32) -> u64 {
        let weights = self.weights.get(source);
        let weight = weights.and_then(|weights| weights.get(row as usize));
        weight.copied().unwrap_or_default()
    }
}

/// Adds the bytes of a column's values to those of their rows.
pub(super) fn weigh(column: &Column, slots: &Slots, weights: &mut Weights) {
    weights.resize(slots.rows(), 0);
    let mut value = 0;
    for (row, weight) in (0..).zip(weights) {
        let end = value + column.count(&slots.of_row(row).0);
        *weight += column.bytes(value..end);
        value = end;
    }
}
