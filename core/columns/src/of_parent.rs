//! Columns of the parent scope: another column's cells, moved from spans to their children.

use vivace_pause::Pacer;

use crate::batch::pause::parts;
use crate::bitmap::Bitmap;
use crate::cells::{CellKind, Cells};
use crate::chunk::Chunk;
use crate::column::{Column, Level};
use crate::gather::OWNERS_PER_LOOKUP;
use crate::group::kinds_of;
use crate::tree::NO_PARENT;

/// What the parents of some spans (None: all) have in `source`, a column of spans or resources. That and
/// `Column::ParentRow` must be loaded for their traces.
pub(crate) async fn of_parents(
    chunk: &dyn Chunk,
    source: &Column,
    children: Option<&Bitmap>,
    pause: &mut Pacer,
) -> Cells {
    let shape = chunk.shape();
    let nil = Cells::nil(Level::Span, shape.spans());
    let (Some(rows), Some(values)) = (chunk.cells(&Column::ParentRow), chunk.cells(source)) else {
        return nil;
    };
    if values.is_empty() && values.hidden.is_empty() {
        return nil;
    }
    let all = Bitmap::full(shape.spans());
    let children = children.unwrap_or(&all);
    let spans = children.count() as usize;
    // Parents come in any order, so a sparse column would take a binary search for each span.
    let is_worth_a_table = spans * OWNERS_PER_LOOKUP >= values.owners as usize;
    let cell_of = values.at.as_ref().filter(|_| is_worth_a_table).map(|at| {
        let mut cell_of = vec![u32::MAX; at.last().map_or(0, |last| *last as usize + 1)];
        for (cell, &owner) in (0..).zip(at) {
            if let Some(place) = cell_of.get_mut(owner as usize) {
                *place = cell;
            }
        }
        cell_of
    });
    let expected = match values.at {
        None => spans,
        Some(_) => spans.min(values.len()),
    };
    let (mut at, mut bits) = (Vec::with_capacity(expected), Vec::with_capacity(expected));
    let (mut kinds, mut hidden) = (Vec::with_capacity(expected), Vec::new());
    for part in parts(shape.spans() as usize) {
        let part = part.start as u32..part.end as u32;
        let count = children.count_of(part.clone()) as usize;
        for span in children.iter_range(part) {
            let owner = match (rows.get(span), values.level) {
                ((CellKind::Int, row), Level::Resource) => {
                    shape.resource_of_span.get(row as usize).copied()
                }
                ((CellKind::Int, row), _) => Some(row as u32).filter(|row| *row != NO_PARENT),
                _ => None,
            };
            let Some(owner) = owner else {
                continue;
            };
            let cell = match &cell_of {
                Some(cell_of) => cell_of.get(owner as usize).map(|cell| *cell as usize),
                None => values.cell_of(owner),
            };
            match cell.filter(|&cell| cell < values.len() && values.kind(cell) != CellKind::Nil) {
                Some(cell) => {
                    at.push(span);
                    kinds.push(values.kind(cell));
                    bits.push(values.bits[cell]);
                }
                None if values.hidden.binary_search(&owner).is_ok() => hidden.push(span),
                None => {}
            }
        }
        pause.after(count).await;
    }
    Cells {
        at: Some(at),
        kinds: kinds_of(kinds),
        bits,
        elements: values.elements.clone(),
        strings: values.strings.clone(),
        hidden,
        ..nil
    }
}
