//! Attributes that stand several times on one owner: their values read as one array.

use crate::cells::{CellKind, array_bits, elements_of, words_of};
use crate::table::AttributeTable;

/// One cell of several values, in their order; what it holds is appended to `elements`.
pub(crate) fn several(
    values: impl Iterator<Item = (CellKind, u64)>,
    elements: &mut Vec<u64>,
) -> (CellKind, u64) {
    let mut all = Vec::new();
    for (kind, bits) in values {
        match kind.is_array() {
            true => all.extend(elements_of(kind, words_of(elements, bits))),
            false => all.push((kind, bits)),
        }
    }
    match all[..] {
        [] => (CellKind::StringArray, array_bits(0, 0)),
        [only] => only,
        _ => {
            let start = elements.len();
            elements.extend(all.iter().flat_map(|&(kind, bits)| [kind as u64, bits]));
            (CellKind::Several, array_bits(start, all.len() * 2))
        }
    }
}

/// Values of one key, none of them nil, by owner: ascending, and as often as the owner has it.
#[derive(Default)]
pub(crate) struct Found {
    pub at: Vec<u32>,
    pub kinds: Vec<CellKind>,
    pub bits: Vec<u64>,
}

impl Found {
    pub fn push(&mut self, owner: u32, kind: CellKind, bits: u64) {
        self.at.push(owner);
        self.kinds.push(kind);
        self.bits.push(bits);
    }

    /// Drops texts that say nothing.
    pub fn drop_empty_texts(&mut self, is_empty: impl Fn(u64) -> bool) {
        let all = std::mem::take(self);
        for ((owner, kind), bits) in all.at.into_iter().zip(all.kinds).zip(all.bits) {
            if kind != CellKind::String || !is_empty(bits) {
                self.push(owner, kind, bits);
            }
        }
    }

    /// Leaves each owner one value.
    pub fn join(&mut self, elements: &mut Vec<u64>) {
        let all = std::mem::take(self);
        let mut values = all.at.into_iter().zip(all.kinds.into_iter().zip(all.bits));
        let mut next = values.next();
        while let Some((owner, first)) = next {
            next = values.next();
            if next.is_none_or(|(other, _)| other != owner) {
                self.push(owner, first.0, first.1);
                continue;
            }
            let mut of_owner = Vec::from([first]);
            while let Some((_, value)) = next.filter(|(other, _)| *other == owner) {
                of_owner.push(value);
                next = values.next();
            }
            let (kind, bits) = several(of_owner.into_iter(), elements);
            self.push(owner, kind, bits);
        }
    }
}

/// Fills a table, each key once an owner.
pub(crate) struct Rows {
    table: AttributeTable,
    /// By key: the last row that has it, counted from 1.
    last: Vec<u32>,
    /// Further values of a row.
    more: Vec<(u32, (CellKind, u64))>,
}

impl Rows {
    /// `keys`: how many there are.
    pub fn new(table: AttributeTable, keys: usize) -> Self {
        Self {
            table,
            last: vec![0; keys],
            more: Vec::new(),
        }
    }

    /// Where arrays are put before they are pushed.
    pub fn elements(&mut self) -> &mut Vec<u64> {
        &mut self.table.elements
    }

    /// Owners come in ascending order. Nil is left out.
    #[inline]
    pub fn push(&mut self, owner: u32, key: u32, (kind, bits): (CellKind, u64)) {
        let Some(last) = self.last.get_mut(key as usize) else {
            return;
        };
        if kind == CellKind::Nil {
            return self.table.hidden.push((owner, key));
        }
        let table = &mut self.table;
        if let Some(row) = last.checked_sub(1)
            && table.owners.get(row as usize) == Some(&owner)
        {
            self.more.push((row, (kind, bits)));
            return;
        }
        table.owners.push(owner);
        table.keys.push(key);
        table.kinds.push(kind);
        table.bits.push(bits);
        *last = table.owners.len() as u32;
    }

    pub fn finish(mut self) -> AttributeTable {
        self.more.sort_by_key(|(row, _)| *row);
        let table = &mut self.table;
        for of_row in self.more.chunk_by(|a, b| a.0 == b.0) {
            let row = of_row.first().map_or(0, |(row, _)| *row as usize);
            if let (Some(kind), Some(bits)) = (table.kinds.get_mut(row), table.bits.get_mut(row)) {
                let values = std::iter::once((*kind, *bits)).chain(of_row.iter().map(|one| one.1));
                (*kind, *bits) = several(values, &mut table.elements);
            }
        }
        self.table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_an_owner_become_one() {
        let mut elements = vec![7, 8];
        let mut found = Found::default();
        found.push(1, CellKind::Int, 5);
        found.push(3, CellKind::String, 0);
        found.push(3, CellKind::IntArray, array_bits(0, 2));
        found.push(3, CellKind::Bool, 1);
        found.push(4, CellKind::StringArray, array_bits(0, 0));
        found.push(4, CellKind::Float, 9);
        found.push(6, CellKind::StringArray, array_bits(0, 0));
        found.push(6, CellKind::StringArray, array_bits(0, 0));
        found.join(&mut elements);
        assert_eq!(found.at, [1, 3, 4, 6]);
        let kinds = [
            CellKind::Int,
            CellKind::Several,
            CellKind::Float,
            CellKind::StringArray,
        ];
        assert_eq!(found.kinds, kinds);
        let words = words_of(&elements, found.bits[1]);
        let all: Vec<_> = elements_of(CellKind::Several, words).collect();
        let expected = [
            (CellKind::String, 0),
            (CellKind::Int, 7),
            (CellKind::Int, 8),
            (CellKind::Bool, 1),
        ];
        assert_eq!(all, expected);
        assert_eq!((found.bits[0], found.bits[2], found.bits[3]), (5, 9, 0));
    }
}
