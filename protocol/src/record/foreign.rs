//! Records as an upstream distributor writes them (write-path.md §5): a protobuf `PushBytesRequest`.

use std::ops::Range;

use bytes::Bytes;
use prost::Message as _;
use vivace_boxed::boxed;
use vivace_model::{SpanBatch, View};
use vivace_pause::{Pacer, Pause, block_on, never};

use super::RecordError;
use crate::otlp::write_trace;
use crate::pause::STEPS_PER_PAUSE;
use crate::tempopb::PushBytesRequest;

/// A record in the upstream format. It names neither tenant nor time: those are the log entry's key
/// and timestamp.
#[derive(Debug, Clone, PartialEq)]
pub struct ForeignRecord {
    pub traces: Vec<ForeignTrace>,
    pub skip_metrics_generation: bool,
}

/// One trace, or a part of one.
#[derive(Debug, Clone, PartialEq)]
pub struct ForeignTrace {
    /// As sent: 16 bytes, unless somebody broke it.
    pub id: Bytes,
    /// An encoded `Trace`, which is byte for byte an `ExportTraceServiceRequest`: feed it to the OTLP
    /// scanner. Shares the record's memory.
    pub otlp: Bytes,
}

impl ForeignRecord {
    /// Unknown fields are ignored, as upstream does.
    pub(super) fn decode(record: Bytes) -> Result<Self, RecordError> {
        let request = PushBytesRequest::decode(record)
            .map_err(|error| RecordError::NeitherFormat(error.to_string()))?;
        if request.traces.len() != request.ids.len() {
            return Err(RecordError::NeitherFormat(format!(
                "{} traces but {} trace IDs",
                request.traces.len(),
                request.ids.len()
            )));
        }
        let traces = request
            .ids
            .into_iter()
            .zip(request.traces)
            .map(|(id, otlp)| ForeignTrace { id, otlp })
            .collect();
        Ok(Self {
            traces,
            skip_metrics_generation: request.skip_metrics_generation,
        })
    }
}

/// The spans of a batch as records in the upstream format, each of `most_bytes` at most: traces in their order, as many as fit. Only a span that is
/// larger than that makes a larger record.
pub fn encode_foreign(
    batch: &SpanBatch,
    skip_metrics_generation: bool,
    most_bytes: usize,
) -> Vec<Bytes> {
    let encoded = encode_foreign_pausing(batch, skip_metrics_generation, most_bytes, never);
    block_on(encoded)
}

/// [`encode_foreign`], calling `pause` every few spans.
#[boxed]
pub async fn encode_foreign_pausing(
    batch: &SpanBatch,
    skip_metrics_generation: bool,
    most_bytes: usize,
    pause: Pause,
) -> Vec<Bytes> {
    let view = batch.view();
    let open = PushBytesRequest {
        skip_metrics_generation,
        ..PushBytesRequest::default()
    };
    let mut packed = Packed {
        most_bytes,
        empty_bytes: open.encoded_len(),
        open_bytes: open.encoded_len(),
        open,
        records: Vec::new(),
    };
    let mut pause = Pacer::new(pause, STEPS_PER_PAUSE);
    for (_, rows) in view.trace_runs() {
        packed.add(&view, rows, &mut pause).await;
    }
    packed.end();
    packed.records
}

/// Records, the last of which is still open.
struct Packed {
    most_bytes: usize,
    /// Of a record without traces.
    empty_bytes: usize,
    open: PushBytesRequest,
    open_bytes: usize,
    records: Vec<Bytes>,
}

impl Packed {
    /// Adds spans of one trace. Where they are too large for a record they become several traces of the same id, as if they had been sent one
    /// after the other.
    async fn add(&mut self, view: &View<'_>, rows: Range<usize>, pause: &mut Pacer) {
        let mut waiting = vec![rows];
        while let Some(rows) = waiting.pop() {
            let trace = write_trace(view, rows.clone(), pause).await;
            let entry = PushBytesRequest {
                traces: vec![trace.into()],
                ids: vec![Bytes::copy_from_slice(&view.trace_id(rows.start).0)],
                skip_metrics_generation: false,
            };
            let bytes = entry.encoded_len();
            if self.empty_bytes + bytes > self.most_bytes && rows.len() > 1 {
                let middle = rows.start + rows.len() / 2;
                waiting.extend([middle..rows.end, rows.start..middle]);
                continue;
            }
            if self.open_bytes + bytes > self.most_bytes {
                self.end();
            }
            self.open.traces.extend(entry.traces);
            self.open.ids.extend(entry.ids);
            self.open_bytes += bytes;
        }
    }

    /// The next trace begins another record.
    fn end(&mut self) {
        if !self.open.ids.is_empty() {
            self.records.push(self.open.encode_to_vec().into());
            self.open.traces.clear();
            self.open.ids.clear();
            self.open_bytes = self.empty_bytes;
        }
    }
}
