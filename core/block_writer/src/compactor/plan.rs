//! Which rows are copied, and which have to be put together first.

use crate::CopiedRow;
use vivace_model::TraceId;

use crate::compactor::source::Source;

/// The rows of all inputs up to a trace.
pub(crate) struct Plan {
    /// By id.
    pub(crate) copied: Vec<CopiedRow>,
    /// By input: rows that can't be copied as they are.
    pub(crate) combined: Vec<Vec<u32>>,
}

impl Plan {
    pub(crate) fn new(sources: &[Source<'_>], last: TraceId, without: &[TraceId]) -> Self {
        let mut plan = Self {
            copied: Vec::new(),
            combined: vec![Vec::new(); sources.len()],
        };
        for (number, source) in sources.iter().enumerate() {
            let ids = source.ids_until(last).iter().zip(0..);
            let rows = ids.filter(|(id, _)| without.binary_search(id).is_err());
            if source.can_be_copied() {
                plan.copied.extend(rows.map(|(id, row)| CopiedRow {
                    id: *id,
                    source: number,
                    row,
                }));
            } else {
                plan.combined[number].extend(rows.map(|(_, row)| row));
            }
        }
        // Stable, since it finds what is sorted already.
        plan.copied.sort_by_key(|row| row.id);
        plan
    }
}
