//! Runs the filters of a set over a batch, and sums up each of its traces.

use std::ops::Range;
use std::sync::Arc;

use vivace_columns::{BatchChunk, Bitmap, Chunk};
use vivace_engine::{Compiler, Keep, PlanError, select};
use vivace_model::{Sizes, SpanBatch, StringId, View};
use vivace_pause::{block_on, never};

use crate::coin::{States, Upstream};
use crate::condition::{Key, by_key};
use crate::join::{self, TraceQueries};
use crate::learned::Sensitivity;
use crate::limits::MAX_FILTER_RETRIES;
use crate::problem::{Code, Problem};
use crate::program::{Filter, SpanTest};
use crate::rules::Rules;
use crate::summary::Summary;
use crate::trace_state::member;

#[derive(Default)]
pub(crate) struct Observer {
    on_columns: Vec<ColumnFilter>,
    /// Bit, key and values.
    trace_states: Vec<(u8, String, Vec<String>)>,
    sampled_flag: Option<u8>,
    pub anomaly: Option<(u8, Sensitivity)>,
    pub queries: Option<Arc<TraceQueries>>,
    measures_bytes: bool,
}

/// A filter, or some of its alternatives.
struct ColumnFilter {
    filter: vivace_engine::Filter,
    needs: Option<Key>,
    bit: u8,
    error_bit: Option<u8>,
}

impl Rules {
    /// Sets `out` to one summary for each trace run of the batch, in their order.
    pub fn observe(&mut self, batch: &SpanBatch, out: &mut Vec<Summary>) {
        let view = batch.view();
        out.clear();
        self.observer.measure(&view, batch.as_bytes().len(), out);
        self.observer.read_context(&view, out);
        if let Some(queries) = &self.observer.queries {
            queries.mark_stale(out);
        }
        let mut columns = None;
        for filter in &self.observer.on_columns {
            if filter.needs.as_ref().is_some_and(|key| !key.is_in(&view)) {
                continue;
            }
            let (chunk, all) = columns.get_or_insert_with(|| {
                let all = Bitmap::full(view.span_count() as u32);
                (BatchChunk::new(batch, never), all)
            });
            if !filter.mark(chunk, all, out) {
                filter.mark_errors(chunk, out);
            }
        }
    }
}

impl Observer {
    pub(crate) fn new(
        filters: impl Iterator<Item = Filter>,
        measures_bytes: bool,
    ) -> Result<Self, Problem> {
        let mut observer = Self {
            on_columns: Vec::new(),
            trace_states: Vec::new(),
            sampled_flag: None,
            anomaly: None,
            queries: None,
            measures_bytes,
        };
        let problem = |error: PlanError| Problem {
            path: "policies".to_owned(),
            code: Code::BadTraceql,
            message: error.to_string(),
            column: None,
        };
        let mut queries = TraceQueries::default();
        for filter in filters {
            let (bit, error_bit) = (filter.bit, filter.error_bit);
            let (compiler, expr) = match filter.test {
                SpanTest::TraceQl(expr) => (Compiler::default(), expr),
                SpanTest::Ottl(expr) => (Compiler::default().with_values_as_text(), expr),
                SpanTest::TraceState { key, values } => {
                    observer.trace_states.push((bit, key, values));
                    continue;
                }
                SpanTest::Joined(pipeline) => {
                    queries.add(bit, join::plan(&pipeline).map_err(problem)?);
                    continue;
                }
                SpanTest::Anomaly(sensitivity) => {
                    observer.anomaly = Some((bit, sensitivity));
                    continue;
                }
                SpanTest::SampledFlag => {
                    observer.sampled_flag = Some(bit);
                    continue;
                }
            };
            for (needs, expr) in by_key(&expr) {
                let filter = compiler.filter(&expr).map_err(problem)?;
                observer.on_columns.push(ColumnFilter {
                    filter,
                    needs,
                    bit,
                    error_bit,
                });
            }
        }
        observer.queries = queries.shared();
        Ok(observer)
    }

    fn measure(&self, view: &View<'_>, batch_bytes: usize, out: &mut Vec<Summary>) {
        let (starts, durations) = (view.start_unix_nanos(), view.duration_nanos());
        let mut sizes = self.measures_bytes.then(|| Sizes::new(view));
        let bytes_per_span = batch_bytes / view.span_count().max(1);
        let mut states = States::default();
        out.extend(view.trace_runs().map(|(_, rows)| {
            let end = |row| starts.get(row).saturating_add(durations.get(row));
            let bytes = match &mut sizes {
                Some(sizes) => sizes.of(rows.clone()),
                None => (bytes_per_span * rows.len()) as u64,
            };
            Summary {
                bits: [0; 2],
                // Rows are sorted by start.
                first_start: starts.get(rows.start),
                last_end: rows.clone().map(end).max().unwrap_or(0),
                spans: u32::try_from(rows.len()).unwrap_or(u32::MAX),
                bytes: u32::try_from(bytes).unwrap_or(u32::MAX),
                upstream: Upstream::of_rows(view, rows, &mut states),
            }
        }));
    }

    /// The conditions on `tracestate` and flags, for which TraceQL has no fields.
    fn read_context(&self, view: &View<'_>, out: &mut [Summary]) {
        let (flags, states) = (view.flags(), view.trace_states());
        if let Some(bit) = self.sampled_flag.filter(|_| !flags.is_absent()) {
            mark_rows(view, bit, out, |row| flags.get(row) & 1 != 0);
        }
        for (bit, key, values) in self.trace_states.iter().filter(|_| !states.is_absent()) {
            let mut last = (0, false);
            mark_rows(view, *bit, out, |row| {
                let id = states.get(row);
                if id != last.0 {
                    let value = member(view.string(StringId(id)), key);
                    last = (id, values.iter().any(|one| Some(one.as_str()) == value));
                }
                last.1
            });
        }
    }
}

fn mark_rows(view: &View<'_>, bit: u8, out: &mut [Summary], mut passes: impl FnMut(usize) -> bool) {
    for ((_, mut rows), summary) in view.trace_runs().zip(out) {
        if rows.any(&mut passes) {
            summary.set(bit);
        }
    }
}

impl ColumnFilter {
    /// Sets the bit of the traces with a span of `among` that passes. False if the filter fails.
    fn mark(&self, chunk: &mut dyn Chunk, among: &Bitmap, out: &mut [Summary]) -> bool {
        let mut keep = Keep::all();
        let selected = block_on(select(&self.filter, chunk, among, &mut keep, never));
        let Ok(selected) = selected else {
            return false;
        };
        for trace in chunk.shape().traces_with(&selected.spans) {
            out[trace as usize].set(self.bit);
        }
        true
    }

    /// After a failure on the whole batch: bisects it, so that one bad span does not cost the traces beside it their vote.
    fn mark_errors(&self, chunk: &mut dyn Chunk, out: &mut [Summary]) {
        let mut failed: Vec<Range<u32>> = Vec::new();
        failed.push(0..chunk.shape().traces());
        let mut retries = 0;
        while let Some(traces) = failed.pop() {
            if traces.len() <= 1 || retries >= MAX_FILTER_RETRIES {
                for summary in &mut out[traces.start as usize..traces.end as usize] {
                    self.error_bit.into_iter().for_each(|bit| summary.set(bit));
                }
                continue;
            }
            let middle = traces.start.midpoint(traces.end);
            for half in [traces.start..middle, middle..traces.end] {
                let shape = chunk.shape();
                let mut among = Bitmap::empty(shape.spans());
                let (first, last) = (shape.spans_of(half.start), shape.spans_of(half.end - 1));
                among.insert_range(first.start..last.end);
                retries += 1;
                if !self.mark(chunk, &among, out) {
                    failed.push(half);
                }
            }
        }
    }
}
