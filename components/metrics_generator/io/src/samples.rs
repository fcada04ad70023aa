//! What one collection gave, encoded for the queue.

use std::collections::HashMap;

use foldhash::fast::RandomState;
use prost::Message;

use crate::limits::{CHUNK_BYTES, CHUNK_SAMPLES, COMPRESSION_LEVEL};
use crate::native::RemoteHistogram;
use crate::wire::v2::{Exemplar as WireExemplar, Metadata, Request, TimeSeries};
use crate::wire::{MetricType, STALE_BITS, Sample};

/// What a metric is, for receivers that keep it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoteMetricKind {
    Counter,
    Gauge,
    /// Classic or native. Names of classic ones end in `_bucket`, `_sum` and `_count`.
    Histogram,
}

/// What a series is worth at one time.
#[derive(Clone, Copy, Debug)]
pub enum RemoteValue<'a> {
    Number(f64),
    Native(&'a RemoteHistogram),
    /// The series has ended.
    Stale,
}

/// One observation behind a sample.
#[derive(Clone, Copy, Debug)]
pub struct Exemplar<'a> {
    /// The name of its label, such as `trace_id`.
    pub label: &'a str,
    pub value_of_label: &'a str,
    pub value: f64,
    pub at_ms: i64,
}

/// The samples of one collection. They are encoded and compressed while they come.
#[derive(Default)]
pub struct Samples {
    /// Chunks that are complete: each its length and a compressed [`Request`].
    done: Vec<u8>,
    open: Chunk,
    count: u32,
    newest_ms: Option<i64>,
    problem: Option<std::io::Error>,
}

/// Series with a table of texts of their own.
#[derive(Default)]
struct Chunk {
    symbols: HashMap<String, u32, RandomState>,
    request: Request,
    samples: usize,
    /// About what it takes encoded.
    bytes: usize,
}

impl Samples {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a sample. Labels are sorted by name, with `__name__`. Samples of one series come in the order of their times.
    pub fn push(
        &mut self,
        labels: &[(&str, &str)],
        kind: RemoteMetricKind,
        at_ms: i64,
        value: RemoteValue<'_>,
        exemplars: &[Exemplar<'_>],
    ) {
        debug_assert!(
            labels.is_sorted_by(|a, b| a.0 < b.0),
            "not sorted: {labels:?}"
        );
        self.open.push(labels, kind, at_ms, value, exemplars);
        self.count = self.count.saturating_add(1);
        self.newest_ms = self.newest_ms.max(Some(at_ms));
        if self.open.samples >= CHUNK_SAMPLES || self.open.bytes >= CHUNK_BYTES {
            self.finish_chunk();
        }
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// How many samples there are.
    pub fn len(&self) -> usize {
        self.count as usize
    }

    pub(crate) fn newest_ms(&self) -> Option<i64> {
        self.newest_ms
    }

    fn finish_chunk(&mut self) {
        let chunk = std::mem::take(&mut self.open);
        if chunk.samples > 0
            && let Err(error) = chunk.write(&mut self.done)
        {
            self.problem = Some(error);
        }
    }

    /// All chunks, as they stand in an entry.
    pub(crate) fn encoded(&self) -> std::io::Result<Vec<u8>> {
        if let Some(error) = &self.problem {
            return Err(std::io::Error::new(error.kind(), error.to_string()));
        }
        let mut all = self.done.clone();
        if self.open.samples > 0 {
            self.open.write(&mut all)?;
        }
        Ok(all)
    }
}

impl std::fmt::Debug for Samples {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Samples")
            .field("len", &self.count)
            .finish_non_exhaustive()
    }
}

impl Chunk {
    fn symbol(&mut self, text: &str) -> u32 {
        if let Some(known) = self.symbols.get(text) {
            return *known;
        }
        if self.request.symbols.is_empty() {
            self.request.symbols.push(String::new());
            self.symbols.insert(String::new(), 0);
            if text.is_empty() {
                return 0;
            }
        }
        // A chunk is closed long before there are so many.
        let index = self.request.symbols.len() as u32;
        self.request.symbols.push(text.to_owned());
        self.symbols.insert(text.to_owned(), index);
        self.bytes += text.len() + 2;
        index
    }

    fn push(
        &mut self,
        labels: &[(&str, &str)],
        kind: RemoteMetricKind,
        at_ms: i64,
        value: RemoteValue<'_>,
        exemplars: &[Exemplar<'_>],
    ) {
        let mut series = TimeSeries {
            labels_refs: Vec::with_capacity(labels.len() * 2),
            ..TimeSeries::default()
        };
        for (name, text) in labels {
            series.labels_refs.push(self.symbol(name));
            series.labels_refs.push(self.symbol(text));
        }
        let number = |value| Sample {
            value,
            timestamp: at_ms,
        };
        match value {
            RemoteValue::Number(value) => series.samples.push(number(value)),
            RemoteValue::Stale => series.samples.push(number(f64::from_bits(STALE_BITS))),
            RemoteValue::Native(native) => series.histograms.push(native.to_wire(at_ms)),
        }
        for exemplar in exemplars {
            series.exemplars.push(WireExemplar {
                labels_refs: vec![
                    self.symbol(exemplar.label),
                    self.symbol(exemplar.value_of_label),
                ],
                value: exemplar.value,
                timestamp: exemplar.at_ms,
            });
        }
        let kind = match kind {
            RemoteMetricKind::Counter => MetricType::Counter,
            RemoteMetricKind::Gauge => MetricType::Gauge,
            RemoteMetricKind::Histogram => MetricType::Histogram,
        };
        series.metadata = Some(Metadata { kind: kind as i32 });
        self.bytes += series.encoded_len();
        self.samples += 1;
        self.request.timeseries.push(series);
    }

    fn write(&self, out: &mut Vec<u8>) -> std::io::Result<()> {
        let compressed = zstd::bulk::compress(&self.request.encode_to_vec(), COMPRESSION_LEVEL)?;
        // A chunk has some MiB.
        out.extend((compressed.len() as u32).to_le_bytes());
        out.extend(compressed);
        Ok(())
    }
}
