//! Reads packed columns of the cache without widening all of their cells.

use std::sync::Arc;

use super::GroupChunk;
use crate::bitmap::Bitmap;
use crate::cells::{CellKind, Cells, Kinds};
use crate::column::{Column, Level};
use crate::group::error::LoadError;
use crate::group::limits::SPANS_PER_SELECTED;
use crate::group::packed::Packed;
use crate::group::parts::{PartName, Shared};

impl GroupChunk<'_> {
    /// Uses a column if it is packed in the cache. Its bytes count as inspected only if that gives a result.
    fn with_packed<T>(
        &mut self,
        column: &Column,
        read: impl FnOnce(&Packed) -> Option<T>,
    ) -> Option<T> {
        if !self.packs() {
            return None;
        }
        let part = self.parts.get(&PartName::Cells(column.clone()))?;
        let Shared::Packed(packed) = &part.shared else {
            return None;
        };
        let result = read(packed)?;
        self.source.look_at(&part.made_of);
        Some(result)
    }

    pub(super) fn filter_packed(
        &mut self,
        column: &Column,
        range: impl FnOnce(&Cells, usize) -> Option<(u64, u64)>,
    ) -> Option<Bitmap> {
        let (owners, has_texts) = self.with_packed(column, |packed| {
            let (first, more) = range(&packed.rest, packed.len())?;
            let has_texts = matches!(packed.rest.kinds, Kinds::All(CellKind::String));
            Some((packed.between(first, more), has_texts))
        })?;
        if has_texts {
            // Without the cache, the filter would have inspected the dictionary too.
            let _noted = self.take(&PartName::Texts(column.clone()));
        }
        Some(owners)
    }

    /// Takes the cells of a few spans from packed columns, and returns the other columns.
    pub(super) fn select_packed(
        &mut self,
        columns: &[Column],
        spans: &Bitmap,
    ) -> Result<Vec<Column>, LoadError> {
        if !self.packs() || spans.count() > spans.len() / SPANS_PER_SELECTED {
            return Ok(columns.to_vec());
        }
        let mut selected = Vec::with_capacity(spans.count() as usize);
        spans.iter().for_each(|span| selected.push(span));
        let mut others = Vec::new();
        for column in columns {
            // Start times are gathered by position, which a sparse column makes slow.
            let is_wanted = column.level() == Level::Span
                && *column != Column::SpanStart
                && !self.columns.contains_key(column);
            let cells = is_wanted.then(|| self.with_packed(column, |all| all.select(&selected)));
            let Some(cells) = cells.flatten() else {
                others.push(column.clone());
                continue;
            };
            let leaf = self.leaf_for_errors(column);
            self.source.share(leaf, cells.memory_bytes())?;
            self.columns.insert(column.clone(), Arc::new(cells));
            // It has no trace whole, so any later load replaces it.
            self.picked.insert(column.clone(), Arc::default());
        }
        Ok(others)
    }
}
