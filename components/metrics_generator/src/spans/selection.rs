//! The spans of a batch that count, some at a time.

use vivace_model::View;

use super::Row;
use super::once::{Once, SpanHash};
use crate::counts::SpanCounts;
use crate::limits::SPANS_AT_ONCE;

/// Chooses spans that ended near their arrival, and did not come before.
pub(crate) struct Selection {
    slack_nanos: u64,
    once: Once,
    /// The first trace and row of the batch that were not looked at.
    trace: usize,
    row: usize,
    chosen: Vec<Row>,
    hashes: Vec<SpanHash>,
}

impl Selection {
    pub fn new(slack_ms: i64) -> Self {
        Self {
            slack_nanos: slack_ms.unsigned_abs() * 1_000_000,
            once: Once::new(slack_ms),
            trace: 0,
            row: 0,
            chosen: Vec::new(),
            hashes: Vec::new(),
        }
    }

    /// Begins a batch.
    pub fn begin(&mut self, arrived_ms: i64) {
        self.once.begin(arrived_ms);
        (self.trace, self.row) = (0, 0);
    }

    /// Looks at the next spans of the batch. None: there are no more.
    pub fn next(
        &mut self,
        view: &View<'_>,
        arrived_ms: i64,
        counts: &mut SpanCounts,
    ) -> Option<&[Row]> {
        if self.trace >= view.trace_count() {
            return None;
        }
        let arrived = arrived_ms.unsigned_abs().saturating_mul(1_000_000);
        let most = self.row + SPANS_AT_ONCE;
        self.chosen.clear();
        while self.row < most && self.trace < view.trace_count() {
            let (trace_id, rows) = view.trace_run(self.trace);
            for row in self.row..rows.end.min(most) {
                let span = view.identity(row);
                let end = span.start.saturating_add(span.duration);
                if end.abs_diff(arrived) > self.slack_nanos {
                    counts.outside_slack += 1;
                } else {
                    self.hashes.push(self.once.hash(trace_id, span));
                    self.chosen.push(Row { row, trace_id });
                }
            }
            self.row = rows.end.min(most);
            self.trace += usize::from(self.row == rows.end);
        }
        // Apart from the loop above: by now the memory that this looks at has come near.
        let (in_time, mut hashes) = (self.chosen.len(), self.hashes.drain(..));
        let once = &mut self.once;
        self.chosen
            .retain(|_| hashes.next().is_some_and(|hash| once.is_first(hash)));
        counts.copies += (in_time - self.chosen.len()) as u64;
        Some(&self.chosen)
    }

    pub fn heap_bytes(&self) -> usize {
        self.once.heap_bytes()
    }
}
