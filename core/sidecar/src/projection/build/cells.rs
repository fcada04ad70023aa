//! The cells of a run while it is built.

use std::convert::identity;

use vivace_columns::CellKind;

use crate::projection::packed::{Ascending, Packed};
use crate::projection::run::Run;

/// Most runs have consecutive owners and one kind, and then need only their values.
#[derive(Default)]
pub(super) struct RunCells {
    first_owner: u64,
    first_kind: u64,
    /// Both are empty while the owners are consecutive and the kinds equal.
    owners: Vec<u64>,
    kinds: Vec<u64>,
    /// Strings and arrays are numbers of a dictionary.
    pub values: Vec<u64>,
    /// If not 0, `values` has one value, which so many further cells have too. Most columns are constant within an operation.
    repeats: usize,
}

impl RunCells {
    /// Replaces the cells with those of consecutive owners.
    #[inline]
    pub fn fill(
        &mut self,
        first_owner: u32,
        kind: CellKind,
        values: impl Iterator<Item = u64>,
    ) -> &mut Self {
        self.clear();
        (self.first_owner, self.first_kind) = (first_owner.into(), kind as u64);
        self.values.extend(values);
        self
    }

    /// The same for so many owners with one value.
    pub fn fill_constant(
        &mut self,
        first_owner: u32,
        kind: CellKind,
        value: u64,
        count: usize,
    ) -> &mut Self {
        self.fill(first_owner, kind, std::iter::once(value).take(count));
        self.repeats = count.saturating_sub(1);
        self
    }

    /// Keeps only one of the values that `fill` was given, if all are equal.
    #[inline]
    pub fn collapse_constant(&mut self) {
        if let [first, others @ ..] = &self.values[..]
            && others.last() == Some(first)
            && others.iter().fold(0, |bits, value| bits | (value ^ first)) == 0
        {
            self.repeats = others.len();
            self.values.truncate(1);
        }
    }

    /// Returns a value for each cell, also of a constant.
    pub fn expanded_values(&mut self) -> &mut Vec<u64> {
        if self.repeats > 0 {
            self.values.resize(self.len(), self.values[0]);
            self.repeats = 0;
        }
        &mut self.values
    }

    #[inline]
    fn len(&self) -> usize {
        self.values.len() + self.repeats
    }

    /// Whether a cell needs neither its owner nor its kind listed.
    #[inline(always)]
    fn continues(&mut self, owner: u64, kind: u64) -> bool {
        if self.values.is_empty() {
            (self.first_owner, self.first_kind) = (owner, kind);
        }
        self.owners.is_empty()
            && owner == self.first_owner + self.len() as u64
            && kind == self.first_kind
    }

    fn list_owners_and_kinds(&mut self) {
        if self.owners.is_empty() {
            self.owners
                .extend(self.first_owner..self.first_owner + self.values.len() as u64);
            self.kinds.resize(self.values.len(), self.first_kind);
        }
    }

    /// Appends a cell, unless the last one has the same owner.
    #[inline(always)]
    pub fn push(&mut self, owner: u32, kind: CellKind, value: u64) {
        debug_assert_eq!(self.repeats, 0);
        if !self.continues(owner.into(), kind as u64) {
            self.list_owners_and_kinds();
            if self.owners.last() == Some(&owner.into()) {
                return;
            }
            self.owners.push(owner.into());
            self.kinds.push(kind as u64);
        }
        self.values.push(value);
    }

    /// Returns the code of each cell's kind, and its value. A constant may come only once.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (u64, &mut u64)> {
        let (kinds, first) = (&self.kinds[..], self.first_kind);
        self.values
            .iter_mut()
            .enumerate()
            .map(move |(cell, value)| (kinds.get(cell).copied().unwrap_or(first), value))
    }

    pub fn clear(&mut self) {
        self.owners.clear();
        self.kinds.clear();
        self.values.clear();
        self.repeats = 0;
    }

    /// Moves the cells, of which there is at least one, to `data`.
    pub fn pack(&mut self, data: &mut Vec<u8>) -> Run {
        let (owners, kinds) = match self.owners.is_empty() {
            true => (
                Ascending {
                    first: self.first_owner as u32,
                    ..Ascending::ALL
                },
                Packed::constant(self.first_kind),
            ),
            false => (
                Ascending::pack(&mut self.owners, data),
                Packed::pack(&self.kinds, data),
            ),
        };
        let run = Run {
            count: self.len() as u32,
            owners,
            kinds,
            values: Packed::pack(&self.values, data),
        };
        self.clear();
        run
    }

    /// Appends the cells of a run that `pack` has made.
    pub fn append(&mut self, run: &Run, data: &[u8]) {
        let (mut last, [owners, kinds, values]) = (u64::from(run.owners.first), run.split(data));
        let continues = run.owners.steps == Ascending::ALL.steps
            && run.kind().is_some()
            && self.continues(last, run.kinds.base);
        if continues
            && run.values.max_code == 0
            && (self.values.is_empty() || self.values == [run.values.base])
        {
            self.repeats = self.len() + run.count as usize - 1;
            self.values.resize(1, run.values.base);
            return;
        }
        self.expanded_values();
        if !continues {
            self.list_owners_and_kinds();
            self.owners.push(last);
            run.owners.steps.unpack(
                owners,
                (run.count - 1, None),
                &mut self.owners,
                move |step| {
                    last += step;
                    last
                },
            );
            run.kinds
                .unpack(kinds, (run.count, None), &mut self.kinds, identity);
        }
        run.values
            .unpack(values, (run.count, None), &mut self.values, identity);
    }
}
