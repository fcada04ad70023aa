//! Which rows belong to one trace.

use super::{Shared, Trace};
use crate::copy::CopiedRow;

/// A row of the block under construction.
#[derive(Clone, Copy, Debug)]
pub(in crate::copy) enum Row {
    Copied {
        source: u32,
        row: u32,
    },
    /// A trace by its number.
    Shared(u32),
}

/// What a source has of a shared trace.
#[derive(Clone, Copy, Debug)]
pub(in crate::copy) struct Part {
    pub(in crate::copy) source: u32,
    pub(in crate::copy) row: u32,
    /// The number of its first span among those that were found.
    pub(super) first: u32,
}

/// The parts of each of so many sources, in the order in which they stand.
pub(super) fn by_source(parts: &[Part], sources: usize) -> Vec<Vec<Part>> {
    let mut by_source = vec![Vec::new(); sources];
    for part in parts {
        by_source[part.source as usize].push(*part);
    }
    by_source
}

impl Shared {
    /// Rows with equal ids, which follow each other, become one.
    pub(super) fn find(&mut self, rows: &[CopiedRow]) -> Vec<Row> {
        let mut found = Vec::with_capacity(rows.len());
        for alike in rows.chunk_by(|a, b| a.id == b.id) {
            if let [row] = alike {
                let source = row.source as u32;
                found.push(Row::Copied {
                    source,
                    row: row.row,
                });
                continue;
            }
            let first = self.parts.len() as u32;
            self.parts.extend(alike.iter().map(|row| Part {
                source: row.source as u32,
                row: row.row,
                first: 0,
            }));
            found.push(Row::Shared(self.traces.len() as u32));
            self.traces.push(Trace {
                id: alike[0].id,
                parts: (first, self.parts.len() as u32),
                ..Trace::default()
            });
        }
        found
    }
}
