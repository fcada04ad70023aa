//! Splits a batch that is too large for one record.

use std::ops::Range;

use vivace_boxed::boxed;
use vivace_model::{SpanBatch, SpanBatchBuilder, View};
use vivace_shards::breathe;

/// Spans that are copied before other tasks have a turn.
const SPANS_AT_ONCE: usize = 512;

/// Each part repeats the resources and strings that its spans share. All parts together may be this many times the batch.
const MAX_GROWTH: usize = 8;

/// The spans in their order, in batches of at most `max_bytes`. A span that is larger makes a batch of its own.
///
/// Returns the batch as it is if the parts would grow too much, as with a resource that fills a record alone.
#[boxed]
pub async fn split(batch: SpanBatch, max_bytes: usize) -> Vec<SpanBatch> {
    if batch.as_bytes().len() <= max_bytes {
        return vec![batch];
    }
    let parts = parts(&batch, max_bytes.max(1)).await;
    parts.unwrap_or_else(|| vec![batch])
}

async fn parts(batch: &SpanBatch, max_bytes: usize) -> Option<Vec<SpanBatch>> {
    let (view, bytes) = (batch.view(), batch.as_bytes().len());
    let mut budget = MAX_GROWTH * bytes;
    let mut builder = SpanBatchBuilder::new();
    let mut parts = Vec::new();
    // The next rows are the last.
    let mut waiting = Vec::new();
    divide(0..view.span_count(), bytes, max_bytes, &mut waiting);
    while let Some(rows) = waiting.pop() {
        let part = copy(&mut builder, &view, rows.clone()).await?;
        let bytes = part.as_bytes().len();
        if bytes > max_bytes && rows.len() > 1 {
            divide(rows, bytes, max_bytes, &mut waiting);
        } else {
            budget = budget.checked_sub(bytes)?;
            parts.push(part);
        }
    }
    Some(parts)
}

/// Adds equal ranges, last first, that fit with an eighth to spare if the spans are alike.
fn divide(rows: Range<usize>, bytes: usize, max_bytes: usize, waiting: &mut Vec<Range<usize>>) {
    let count = (bytes + bytes / 8).div_ceil(max_bytes);
    let step = rows.len().div_ceil(count).max(1);
    let starts = rows.clone().step_by(step).rev();
    waiting.extend(starts.map(|start| start..rows.end.min(start + step)));
}

async fn copy(
    builder: &mut SpanBatchBuilder,
    view: &View<'_>,
    rows: Range<usize>,
) -> Option<SpanBatch> {
    for start in rows.clone().step_by(SPANS_AT_ONCE) {
        builder
            .append_rows(view, start..rows.end.min(start + SPANS_AT_ONCE))
            .ok()?;
        breathe().await;
    }
    builder.finish()
}
