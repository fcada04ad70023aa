//! How large the largest of some rows is, decoded.

use std::sync::Arc;

use vivace_block_reader::{Column, Slots};

use super::shared::{Row, Shared};
use crate::limits::VALUE_BYTES;

/// Adds up, leaf by leaf, what the largest row has of each. These may be different rows: the estimate errs upwards.
pub(super) struct RowWeight {
    pub(super) bytes: u64,
    /// A leaf that gets less from all rows together is not looked at.
    least: u64,
}

impl RowWeight {
    pub(super) fn new(least: u64) -> Self {
        Self { bytes: 0, least }
    }

    /// `columns` and `slots` by source. `texts`: bytes by which the leaf has grown; a repeated text is in its dictionary once.
    pub(super) fn add(
        &mut self,
        (columns, slots): (&[Option<Column>], &[Arc<Slots>]),
        (rows, shared): (&[Row], &Shared),
        texts: u64,
    ) {
        let values = columns.iter().flatten().map(|column| column.values.len());
        if texts.max(values.sum::<usize>() as u64 * VALUE_BYTES) < self.least {
            return;
        }
        let sources = columns.iter().zip(slots);
        let sources: Vec<_> = sources
            .map(|(column, slots)| column.as_ref().map(|column| by_row(column, slots)))
            .collect();
        let of = |source: u32, row: u32| {
            let rows = sources.get(source as usize).and_then(Option::as_ref);
            let found = rows.and_then(|rows| rows.get(row as usize));
            found.copied().unwrap_or_default()
        };
        let weights = rows.iter().map(|row| {
            let (values, bytes) = match *row {
                Row::Copied { source, row } => of(source, row),
                Row::Shared(trace) => (shared.parts(trace).iter())
                    .map(|part| of(part.source, part.row))
                    .fold((0, 0), |all, one| (all.0 + one.0, all.1 + one.1)),
            };
            values * VALUE_BYTES + bytes.min(texts)
        });
        self.bytes += weights.max().unwrap_or(0);
    }
}

/// The values of each row, and the bytes of their texts.
fn by_row(column: &Column, slots: &Slots) -> Vec<(u64, u64)> {
    let mut end = 0;
    let weigh = |row: u32| {
        let (slots, owners) = slots.of_row(row);
        let count = match column.presence.is_empty() {
            true => owners.len(),
            false => column.count(&slots),
        };
        let start = end;
        end = column.values.len().min(start + count);
        (count as u64, column.bytes(start..end))
    };
    (0..slots.rows() as u32).map(weigh).collect()
}
