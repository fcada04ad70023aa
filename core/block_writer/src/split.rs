//! Divides batches that do not fit into one block.

use std::cmp::Ordering;

use vivace_boxed::boxed;
use vivace_model::{BatchFull, SpanBatch, SpanBatchBuilder, TraceId, View};
use vivace_pause::Pause;

/// Cuts in the middle of a trace: lower trace IDs and its earlier spans, and all others. Duplicates of a span stay together, so each
/// span is in one block. Both sides have spans if the trace has two that differ.
#[boxed]
pub async fn split(
    batches: Vec<SpanBatch>,
    trace: TraceId,
    pause: Pause,
) -> Result<[Vec<SpanBatch>; 2], BatchFull> {
    let key = |view: &View<'_>, row: usize| {
        let identity = view.identity(row);
        (identity.start, identity)
    };
    let mut keys = Vec::new();
    for batch in &batches {
        let view = batch.view();
        for (_, rows) in view.trace_runs().filter(|(id, _)| *id == trace) {
            keys.extend(rows.map(|row| key(&view, row)));
        }
        pause().await;
    }
    keys.sort_unstable();
    keys.dedup();
    let middle = keys.get(keys.len() / 2).copied();
    drop(keys);
    let mut sides = [Vec::new(), Vec::new()];
    for batch in batches {
        let view = batch.view();
        let mut rows = [Vec::new(), Vec::new()];
        for (id, run) in view.trace_runs() {
            match id.cmp(&trace) {
                Ordering::Less => rows[0].push(run),
                Ordering::Greater => rows[1].push(run),
                Ordering::Equal => {
                    for row in run {
                        rows[usize::from(Some(key(&view, row)) >= middle)].push(row..row + 1);
                    }
                }
            }
        }
        match rows.iter().position(Vec::is_empty) {
            Some(empty) => sides[1 - empty].push(batch.clone()),
            None => {
                for (side, rows) in sides.iter_mut().zip(rows) {
                    let mut builder = SpanBatchBuilder::new();
                    builder.append_row_ranges(&view, rows)?;
                    side.extend(builder.finish());
                }
            }
        }
        pause().await;
    }
    Ok(sides)
}
