//! Reads what the spans of a chunk say about their messages.

use vivace_causes::Span;
use vivace_columns::{Bitmap, CellKind, Chunk, Column};
use vivace_semconv::RECEIVE_OPERATIONS;
use vivace_semconv::keys::{MESSAGING_OPERATION, MESSAGING_PARTITION, MESSAGING_SCHEDULE};

use super::peers::{attribute, is_set, spans_with};

/// Returns the columns that tell whether a span fetches messages.
pub(super) fn operation_columns() -> [Column; 3] {
    MESSAGING_OPERATION.map(attribute)
}

/// Returns all columns that this module reads.
pub(super) fn messaging_columns() -> Vec<Column> {
    let keys = [
        &MESSAGING_OPERATION[..],
        &MESSAGING_PARTITION,
        &MESSAGING_SCHEDULE,
    ]
    .concat();
    keys.into_iter().map(attribute).collect()
}

/// The spans of a chunk that have each of the flags of a [`Span`] about messages.
pub(super) struct MessagingMarks {
    pub receives: Bitmap,
    scheduled: Bitmap,
    partitioned: Bitmap,
}

impl MessagingMarks {
    pub fn new(chunk: &dyn Chunk) -> Self {
        Self {
            receives: spans_with(chunk, &MESSAGING_OPERATION, &|(kind, bits), strings| {
                kind == CellKind::String
                    && RECEIVE_OPERATIONS
                        .iter()
                        .any(|word| word.as_bytes() == strings.get(bits))
            }),
            scheduled: spans_with(chunk, &MESSAGING_SCHEDULE, &is_set),
            partitioned: spans_with(chunk, &MESSAGING_PARTITION, &|(kind, _), _| {
                kind != CellKind::Nil
            }),
        }
    }

    #[inline]
    pub fn mark(&self, row: u32, span: &mut Span) {
        span.is_receive = self.receives.contains(row);
        span.is_scheduled = self.scheduled.contains(row);
        span.has_partition = self.partitioned.contains(row);
    }
}
