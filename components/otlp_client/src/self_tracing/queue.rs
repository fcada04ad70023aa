//! The finished spans of a shard that wait for export.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use prometheus::IntCounter;
use vivace_shards::event::Event;
use vivace_shards::memory::{self, Charge, Kind};
use vivace_shards::metrics::counter_vec;
use vivace_shards::trace::{Record, Value};

use crate::self_tracing::limits::{BATCH_BYTES, QUEUE_BYTES};

/// `vivace_self_tracing_spans_total` with one result.
pub fn spans_total(result: &str) -> IntCounter {
    let help = "Spans of Vivace's own traces, by result: exported, failed (to export), or dropped (the queue was full).";
    counter_vec("vivace_self_tracing_spans_total", help, &["result"]).with_label_values(&[result])
}

pub struct Queue {
    spans: RefCell<VecDeque<(Record, Charge)>>,
    bytes: Cell<u64>,
    max_spans: usize,
    batch_spans: usize,
    grown: Event,
    dropped: IntCounter,
}

impl Queue {
    pub fn new(max_spans: usize, batch_spans: usize) -> Self {
        Self {
            spans: RefCell::default(),
            bytes: Cell::new(0),
            max_spans,
            batch_spans,
            grown: Event::default(),
            dropped: spans_total("dropped"),
        }
    }

    /// Drops the span if the queue is full or memory is short: requests never wait for their traces.
    pub fn push(&self, record: Record) {
        let bytes = size(&record);
        let fits =
            self.spans.borrow().len() < self.max_spans && self.bytes.get() + bytes <= QUEUE_BYTES;
        let Some(Ok(charge)) = fits.then(|| memory::try_charge(bytes, Kind::Query)) else {
            return self.dropped.inc();
        };
        self.bytes.set(self.bytes.get() + bytes);
        self.spans.borrow_mut().push_back((record, charge));
        if self.has_batch() {
            self.grown.set();
        }
    }

    fn has_batch(&self) -> bool {
        self.spans.borrow().len() >= self.batch_spans || self.bytes.get() >= BATCH_BYTES
    }

    /// Waits for a full batch.
    pub async fn filled(&self) {
        while !self.has_batch() {
            self.grown.wait().await;
        }
    }

    /// The oldest spans, at most a batch.
    pub fn take(&self) -> (Vec<Record>, Vec<Charge>) {
        let (mut spans, mut bytes) = (self.spans.borrow_mut(), 0);
        let oldest = spans
            .iter()
            .take(self.batch_spans)
            .take_while(|(_, charge)| {
                let has_room = bytes < BATCH_BYTES;
                bytes += if has_room { charge.bytes() } else { 0 };
                has_room
            });
        let count = oldest.count();
        self.bytes.set(self.bytes.get() - bytes);
        spans.drain(..count).unzip()
    }
}

fn size(record: &Record) -> u64 {
    let attributes = record.attributes.iter().map(|attribute| {
        let text = match &attribute.1 {
            Value::Text(text) => text.len(),
            Value::Int(_) => 0,
        };
        size_of_val(attribute) + attribute.0.len() + text
    });
    let error = record.error.as_ref().map_or(0, String::len);
    let state = record.parent.state.as_ref().map_or(0, |state| state.len());
    (size_of::<Record>() + record.name.len() + error + state + attributes.sum::<usize>()) as u64
}

#[cfg(test)]
mod tests {
    use vivace_shards::sim::Sim;
    use vivace_shards::trace::{self, Parent};

    use super::*;

    fn record(span_id: u64, error_bytes: usize) -> Record {
        Record {
            parent: Parent {
                trace_id: 1,
                span_id: 0,
                is_sampled: true,
                state: None,
            },
            span_id,
            name: "test".into(),
            kind: trace::Kind::Internal,
            start_unix_nanos: 1,
            end_unix_nanos: 2,
            attributes: Vec::new(),
            error: Some("x".repeat(error_bytes)),
        }
    }

    #[test]
    fn a_full_queue_drops_new_spans_and_batches_are_bounded() {
        let run = Sim::new(1).run(|| async {
            let batches = |queue: &Queue| {
                let ids = || {
                    queue
                        .take()
                        .0
                        .iter()
                        .map(|one| one.span_id)
                        .collect::<Vec<_>>()
                };
                [ids(), ids(), ids()]
            };
            let by_count = Queue::new(3, 2);
            (1..=5).for_each(|id| by_count.push(record(id, 0)));
            by_count.filled().await;
            assert_eq!(batches(&by_count), [vec![1, 2], vec![3], vec![]]);

            let by_size = Queue::new(100, 100);
            (1..=9).for_each(|id| by_size.push(record(id, QUEUE_BYTES as usize / 5)));
            by_size.filled().await;
            assert_eq!(batches(&by_size), [vec![1, 2], vec![3, 4], vec![]]);
            assert_eq!(by_size.bytes.get(), 0);
            assert_eq!(by_size.dropped.get(), 2 + 5);
            Ok(())
        });
        run.unwrap();
    }
}
