//! Splits a batch by the ends of its spans, after a change of the partition ring or of the adaptive topic's partitions.

use std::collections::BTreeMap;

use vivace_model::hash::fnv1_32;
use vivace_model::{SpanBatch, SpanBatchBuilder};
use vivace_shards::breathe;
use vivace_shards::memory::{Charge, Kind, try_charge};

use super::PushError;

/// Spans that are routed or copied before other tasks have a turn.
const SPANS_AT_ONCE: usize = 512;

/// The spans of a batch that go to one partition.
pub struct Part {
    pub partition: u32,
    pub batch: SpanBatch,
    /// None: it is the whole batch, and no copy.
    _charge: Option<Charge>,
}

/// `route` gives a span's partition, by the hash of its tenant and trace, and by its end.
pub async fn reroute(
    tenant: &str,
    batch: &SpanBatch,
    route: &dyn Fn(u32, u64) -> u32,
) -> Result<Vec<Part>, PushError> {
    let view = batch.view();
    let mut rows: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    for (trace, run) in view.trace_runs() {
        let hash = fnv1_32(tenant, trace);
        for row in run {
            let partition = route(hash, view.span(row).end_unix_nano());
            rows.entry(partition).or_default().push(row);
            if (row + 1).is_multiple_of(SPANS_AT_ONCE) {
                breathe().await;
            }
        }
    }
    let mut parts = Vec::new();
    for (partition, rows) in rows {
        if rows.len() == view.span_count() {
            parts.push(Part {
                partition,
                batch: batch.clone(),
                _charge: None,
            });
            break;
        }
        let charge = try_charge(batch.as_bytes().len() as u64, Kind::Ingest);
        let mut charge = charge.map_err(|error| PushError::Busy(error.to_string()))?;
        let mut builder = SpanBatchBuilder::new();
        for rows in rows.chunks(SPANS_AT_ONCE) {
            let ranges = rows.iter().map(|row| *row..*row + 1);
            let copied = builder.append_row_ranges(&view, ranges);
            copied.map_err(|error| PushError::TooLarge(error.to_string()))?;
            breathe().await;
        }
        if let Some(batch) = builder.finish() {
            charge.shrink_to(batch.as_bytes().len() as u64);
            parts.push(Part {
                partition,
                batch,
                _charge: Some(charge),
            });
        }
    }
    Ok(parts)
}
