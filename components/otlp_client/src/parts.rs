//! The requests that a batch is sent in, and those that are left after a failure.

use std::collections::VecDeque;
use std::ops::Range;

use vivace_model::{SpanBatch, View};
use vivace_protocol::otlp::Sizes;
use vivace_shards::breathe;
use xxhash_rust::xxh64::xxh64;

use crate::limits::{REQUEST_BYTES, UNFINISHED_BATCHES};

/// The rows of one request.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    pub rows: Range<usize>,
    /// Estimated size as OTLP.
    pub bytes: u64,
}

/// Parts that are not delivered yet, in order.
pub(crate) type Parts = VecDeque<Part>;

impl Part {
    /// `None` for a single span.
    pub fn halves(&self) -> Option<[Part; 2]> {
        let Range { start, end } = self.rows;
        let (middle, bytes) = (start.midpoint(end), self.bytes / 2);
        (end - start > 1).then(|| [start..middle, middle..end].map(|rows| Part { rows, bytes }))
    }
}

/// Parts of at most [`REQUEST_BYTES`]. A trace is cut only if it is larger than that.
pub(crate) async fn plan(view: &View<'_>) -> Parts {
    let mut sizes = Sizes::new(view);
    let mut parts = Parts::new();
    for (_, rows) in view.trace_runs() {
        add(&mut parts, &mut sizes, rows);
        breathe().await;
    }
    parts
}

fn add(parts: &mut Parts, sizes: &mut Sizes<'_>, rows: Range<usize>) {
    let bytes = sizes.of(rows.clone());
    let part = Part { rows, bytes };
    if bytes > REQUEST_BYTES
        && let Some(halves) = part.halves()
    {
        for half in halves {
            add(parts, sizes, half.rows);
        }
        return;
    }
    match parts.back_mut() {
        Some(last) if last.bytes + bytes <= REQUEST_BYTES => {
            last.rows.end = part.rows.end;
            last.bytes += bytes;
        }
        _ => parts.push_back(part),
    }
}

/// What is left of batches whose export failed, oldest first.
///
/// A retry that began at the first row would spend a rate limit's tokens on spans that were delivered, and never reach the end of a
/// batch above the burst size.
#[derive(Default)]
pub(crate) struct Unfinished(VecDeque<(Key, Parts)>);

/// A hash of tenant and batch, and the number of spans.
type Key = (u64, usize);

fn key(tenant: &str, batch: &SpanBatch) -> Key {
    let hash = xxh64(batch.as_bytes(), xxh64(tenant.as_bytes(), 0));
    (hash, batch.view().span_count())
}

impl Unfinished {
    pub fn put(&mut self, tenant: &str, batch: &SpanBatch, parts: Parts) {
        if self.0.len() >= UNFINISHED_BATCHES {
            self.0.pop_front();
        }
        self.0.push_back((key(tenant, batch), parts));
    }

    pub fn take(&mut self, tenant: &str, batch: &SpanBatch) -> Option<Parts> {
        if self.0.is_empty() {
            return None;
        }
        let key = key(tenant, batch);
        let index = self.0.iter().position(|(known, _)| *known == key)?;
        self.0.remove(index).map(|(_, parts)| parts)
    }
}
