//! What a job gives back.

use std::time::Duration;

use vivace_causes::Summary;
use vivace_engine::{FoundTags, Part, SortPosition, TraceResult};
use vivace_model::TraceId;
use vivace_query_metrics::Partials;

use super::Sources;

/// The part of an answer that one job has found. Those of a query merge in any order.
#[derive(Clone, Debug)]
pub struct Partial {
    pub found: JobOutput,
    /// Parts of traces that are left to the last jobs.
    pub split_parts: Vec<Part>,
    pub cost: Cost,
}

impl Partial {
    /// Returns about what it takes in memory.
    pub fn memory_bytes(&self) -> usize {
        /// For the struct, the slots of exemplars and the allocator.
        const FIXED_BYTES: usize = 2048;
        const TAG_BYTES: usize = 64;
        /// Of more traces, about so many stand for all.
        const SAMPLED_TRACES: usize = 1024;
        let found = match &self.found {
            JobOutput::Traces(traces) => {
                let step = traces.len().div_ceil(SAMPLED_TRACES).max(1);
                step * traces
                    .iter()
                    .step_by(step)
                    .map(TraceResult::memory_bytes)
                    .sum::<usize>()
            }
            JobOutput::Metrics(partials) => partials.memory_bytes(),
            JobOutput::Causes(summary) => summary.memory_bytes(),
            JobOutput::Tags(FoundTags { names, values }) => {
                let texts = names
                    .iter()
                    .map(|name| &name.1)
                    .chain(values.iter().map(|value| &value.1));
                texts.map(|text| TAG_BYTES + text.len()).sum()
            }
            JobOutput::Splits(splits) => splits
                .by_block
                .iter()
                .map(|(_, ids)| size_of_val(&ids[..]))
                .sum(),
            JobOutput::SortKeys(keys) => size_of_val(&keys[..]),
        };
        FIXED_BYTES + found + size_of_val(&self.split_parts[..])
    }
}

/// As it was asked for.
#[derive(Clone, Debug)]
pub enum JobOutput {
    Traces(Vec<TraceResult>),
    Metrics(Partials),
    Causes(Box<Summary>),
    Tags(FoundTags),
    Splits(Splits),
    /// Of a [`Source::SortKeys`](super::Source::SortKeys), in the search's order.
    SortKeys(Vec<SortPosition>),
}

/// The traces of a range of IDs that lie in several places.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Splits {
    /// Every block that has a trace in the range, by its position in the source, with those that are split; both ascending.
    pub by_block: Vec<(u32, Vec<TraceId>)>,
    /// The job has stopped before this ID. None: at the end of its range.
    pub next: Option<TraceId>,
}

/// What work has cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// Bytes of batches and blocks that were looked at.
    pub inspected_bytes: u64,
    pub inspected_spans: u64,
    /// Reads of the object store, and their bytes.
    pub reads: u64,
    pub read_bytes: u64,
    pub sources: Sources,
    /// The time for which it had a shard.
    pub cpu_time: Duration,
}

impl Cost {
    pub fn add(&mut self, other: Self) {
        let sum = |one: &mut u64, other| *one = one.saturating_add(other);
        sum(&mut self.inspected_bytes, other.inspected_bytes);
        sum(&mut self.inspected_spans, other.inspected_spans);
        sum(&mut self.reads, other.reads);
        sum(&mut self.read_bytes, other.read_bytes);
        self.cpu_time = self.cpu_time.saturating_add(other.cpu_time);
        self.sources.add(other.sources);
    }

    /// Returns the spans that were read from `data.parquet` or from live data.
    pub fn scanned_spans(&self) -> u64 {
        self.inspected_spans
            .saturating_sub(self.sources.projection_spans)
    }
}
