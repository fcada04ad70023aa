//! Converts the texts of a column for `vivace_causes`, each once.

use vivace_causes::{Name, Recorder};
use vivace_columns::{CellKind, Cells, Chunk, Column, elements_of};

/// A column of texts, each converted when it is first met.
pub(super) struct Texts<'c, T> {
    cells: &'c Cells,
    converted: Vec<Option<T>>,
    /// Of a sparse column: the first cell that is not before the last owner.
    next: usize,
}

impl<'c, T: Copy> Texts<'c, T> {
    /// None: nobody has a value.
    pub fn new(chunk: &'c dyn Chunk, column: &Column) -> Option<Self> {
        let cells = chunk.cells(column).filter(|cells| !cells.is_empty())?;
        Some(Self {
            cells,
            converted: vec![None; cells.strings.len()],
            next: 0,
        })
    }

    /// Quick if owners ascend.
    #[inline]
    fn cell_of(&mut self, owner: u32) -> Option<usize> {
        const NEAR: usize = 16;
        let cells = self.cells;
        let Some(at) = &cells.at else {
            return cells.cell_of(owner);
        };
        let (before, after) = at.split_at(self.next);
        let near = after.iter().take(NEAR).position(|other| *other >= owner);
        self.next = match near.filter(|_| before.last().is_none_or(|last| *last < owner)) {
            Some(near) => self.next + near,
            None => at.partition_point(|other| *other < owner),
        };
        (at.get(self.next) == Some(&owner)).then_some(self.next)
    }

    /// Returns the owner's value as a port. Some SDKs send it as text.
    #[inline]
    pub fn port(&mut self, owner: u32) -> Option<u16> {
        let cell = self.cell_of(owner)?;
        match (self.cells.kind(cell), self.cells.bits[cell]) {
            (CellKind::Int, bits) => bits.try_into().ok(),
            (CellKind::String, number) => str::from_utf8(self.cells.strings.get(number))
                .ok()?
                .parse()
                .ok(),
            _ => None,
        }
    }

    /// None: the owner has no text, or an empty one.
    #[inline]
    pub fn get(&mut self, owner: u32, convert: impl FnOnce(&[u8]) -> T) -> Option<T> {
        let (cell, cells) = (self.cell_of(owner)?, self.cells);
        let first = match (cells.kind(cell), cells.bits[cell]) {
            (kind @ CellKind::Several, bits) => elements_of(kind, cells.array(bits)).next()?,
            one => one,
        };
        let (CellKind::String, number) = first else {
            return None;
        };
        let known = self.converted.get_mut(number as usize)?;
        if known.is_none() {
            let text = cells.strings.get(number);
            *known = (!text.is_empty()).then(|| convert(text));
        }
        *known
    }
}

#[inline]
pub(super) fn name_of(
    texts: Option<&mut Texts<'_, Name>>,
    owner: u32,
    recorder: &mut Recorder,
) -> Option<Name> {
    texts?.get(owner, |text| recorder.name(&String::from_utf8_lossy(text)))
}
