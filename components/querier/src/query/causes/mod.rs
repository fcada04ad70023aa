//! Summarizes traces for `/api/causes`.

mod attributes;
mod messaging;
mod peers;
mod plan;
mod rare;
mod spans;
mod texts;

use std::ops::{ControlFlow, RangeInclusive};

use async_trait::async_trait;
use vivace_causes::Recorder;
use vivace_causes::limits::TRACE_SPANS;
use vivace_columns::{Bitmap, Chunk, Column};
use vivace_engine::{Part, Plan, Scope, find, traces_of};
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, ExcludedTraces, JobOutput, Partial};
use vivace_shards::breathe;

pub(super) use self::plan::CausesPlan;
use self::spans::SpanReader;
use crate::query::masked::{InPlace, Shortcut};
use crate::query::walk::{VisitError, Visitor};
use crate::{FoundMemory, JobAnswer};

const TRACE_TIMES: [Column; 2] = [Column::TraceStart, Column::TraceEnd];
const SECOND: u64 = 1_000_000_000;
const SPANS_PER_BREATH: usize = 2048;

/// The traces of one source, summarized.
pub(in crate::query) struct Summarizing<'j> {
    plan: &'j CausesPlan,
    /// Traces that are split, or are being redacted.
    excluded: Option<&'j ExcludedTraces>,
    recorder: Recorder,
    parts: Vec<Part>,
    /// Of `recorder` and `parts`, and of the reader of the current chunk.
    memory: FoundMemory,
}

/// Of a trace, or of the part of it that a chunk has.
struct Extent {
    id: TraceId,
    start: u64,
    end: u64,
}

async fn extents(chunk: &mut dyn Chunk) -> Result<Vec<Extent>, VisitError> {
    let loaded = chunk.load(&TRACE_TIMES, None).await;
    loaded.map_err(VisitError::load)?;
    chunk.load_trace_ids().await.map_err(VisitError::load)?;
    let [starts, ends] = TRACE_TIMES.map(|column| chunk.cells(&column));
    let ids = (0..).zip(chunk.trace_ids().unwrap_or_default());
    let extents = ids.map(|(trace, &id)| Extent {
        id,
        start: starts.map_or(0, |cells| cells.bits_of(trace)),
        end: ends.map_or(0, |cells| cells.bits_of(trace)),
    });
    Ok(extents.collect())
}

/// Returns the spans of some whole traces that match a query.
async fn matching(
    plan: &Plan,
    chunk: &mut dyn Chunk,
    traces: &Bitmap,
) -> Result<Bitmap, VisitError> {
    let among = chunk.shape().spans_of_all(traces);
    let scope = Scope {
        among: Some(&among),
        ..Scope::default()
    };
    Ok(find(plan, chunk, &scope, breathe).await?.selection.spans)
}

impl<'j> Summarizing<'j> {
    pub fn new(plan: &'j CausesPlan, excluded: Option<&'j ExcludedTraces>) -> Self {
        Self {
            plan,
            excluded,
            recorder: plan.recorder(),
            parts: Vec::new(),
            memory: FoundMemory::default(),
        }
    }

    pub fn answer(self) -> JobAnswer {
        JobAnswer {
            partial: Partial {
                found: JobOutput::Causes(Box::new(self.recorder.finish())),
                split_parts: self.parts,
                cost: Cost::default(),
            },
            memory: self.memory,
        }
    }

    fn charge(&mut self, more: usize) -> Result<(), VisitError> {
        let bytes = self.recorder.memory_bytes() + size_of_val(&self.parts[..]) + more;
        self.memory.is_now(bytes).map_err(VisitError::Other)
    }

    /// The whole traces of the chunk that the question selects. Notes the parts of others.
    async fn select(
        &mut self,
        chunk: &mut dyn Chunk,
        extents: &[Extent],
    ) -> Result<Bitmap, VisitError> {
        let (plan, excluded, count) = (self.plan, self.excluded, chunk.shape().traces());
        let is_sampled = |id| plan.samples(id);
        let within = |window: &RangeInclusive<u64>| {
            Bitmap::from_fn(count, |trace| {
                let extent = extents.get(trace as usize);
                extent.is_some_and(|one| {
                    window.contains(&one.start) && is_sampled(one.id) && !plan.excludes(one.start)
                })
            })
        };
        let candidates = within(&plan.window);
        // The earliest part of a trace tells whether it is in the window, but any part may be the one that matches the query.
        let is_wanted = |id: TraceId| {
            let found = extents.binary_search_by_key(&id, |extent| extent.id);
            let start = found.map_or(0, |at| extents[at].start);
            let is_early = start != 0 && start < *plan.window.start();
            let is_late = plan.selects_all && start > *plan.window.end();
            !is_early && !is_late
        };
        if candidates.is_empty() && excluded.is_none() {
            return Ok(candidates);
        }
        if !plan.shared.is_empty() {
            let loaded = chunk.load(&plan.shared, None).await;
            loaded.map_err(VisitError::load)?;
        }
        let among = chunk.shape().spans_of_all(&candidates);
        let is_split =
            |id: TraceId| is_sampled(id) && excluded.is_some_and(|excluded| excluded.contains(&id));
        let scope = Scope {
            among: Some(&among),
            is_split: match excluded {
                Some(_) => Some(&is_split),
                None => None,
            },
            ..Scope::default()
        };
        let matches = find(&plan.plan, chunk, &scope, breathe).await?;
        let parts = matches.split_parts.into_iter();
        self.parts
            .extend(parts.filter(|part| is_wanted(part.trace)));
        let mut selected = traces_of(chunk.shape(), &matches.selection.spans);
        selected.and(&candidates);
        if let Some((except, window)) = &plan.except {
            let mut doubtful = within(window);
            doubtful.and(&selected);
            if !doubtful.is_empty() {
                let spans = matching(except, chunk, &doubtful).await?;
                selected.subtract(&traces_of(chunk.shape(), &spans));
            }
        }
        Ok(selected)
    }

    async fn record(
        &mut self,
        chunk: &mut dyn Chunk,
        traces: &Bitmap,
        extents: &[Extent],
    ) -> Result<(), VisitError> {
        let columns = &self.plan.columns;
        let loaded = columns.load(chunk, traces).await;
        loaded.map_err(VisitError::load)?;
        let reader_bytes = SpanReader::memory_bytes(columns, &*chunk);
        self.charge(reader_bytes)?;
        let mut reader = SpanReader::new(columns, &*chunk);
        let (mut spans, mut unpaused) = (Vec::new(), 0);
        for trace in traces.iter() {
            reader.read(trace, &mut self.recorder, &mut spans);
            let Extent { id, start, .. } = extents[trace as usize];
            match columns.is_timeline {
                true => self.recorder.add_to_timeline(start, &spans),
                false => self.recorder.add(id, &spans),
            }
            unpaused += spans.len();
            if unpaused >= SPANS_PER_BREATH {
                unpaused = 0;
                self.charge(reader_bytes)?;
                breathe().await;
            }
        }
        self.recorder.release_names();
        Ok(())
    }
}

#[async_trait(?Send)]
impl Visitor for Summarizing<'_> {
    fn first_columns(&self) -> &[Column] {
        static COLUMNS: [Column; 2] = TRACE_TIMES;
        &COLUMNS
    }

    async fn visit(&mut self, chunk: &mut dyn Chunk) -> Result<ControlFlow<()>, VisitError> {
        if let Some(common) = self.plan.common_operations() {
            let spans = Bitmap::full(chunk.shape().spans());
            return self.record_rare(chunk, spans, common).await;
        }
        let extents = extents(chunk).await?;
        let selected = self.select(chunk, &extents).await?;
        let mut recorded = selected.clone();
        for trace in selected.iter() {
            let extent = &extents[trace as usize];
            self.recorder.note_start(extent.start);
            if self.plan.only_counts() {
                self.recorder.note_id(extent.id);
            }
            let is_large = chunk.shape().spans_of(trace).len() > TRACE_SPANS;
            if is_large || extent.end >= self.plan.question.settled {
                self.recorder.leave_out();
                recorded.remove(trace);
            }
        }
        if !recorded.is_empty() {
            match self.plan.comparisons.is_empty() {
                true => self.record(chunk, &recorded, &extents).await?,
                false => Box::pin(self.record_attributes(chunk, &recorded, &extents)).await?,
            }
        }
        self.charge(0)?;
        Ok(ControlFlow::Continue(()))
    }
}

#[async_trait(?Send)]
impl Shortcut for Summarizing<'_> {
    /// Trees depend on other spans, so for those the visible ones are joined.
    async fn in_place(
        &mut self,
        chunk: &mut dyn Chunk,
        visible: Bitmap,
    ) -> Result<InPlace, VisitError> {
        match self.plan.common_operations() {
            Some(common) => self
                .record_rare(chunk, visible, common)
                .await
                .map(InPlace::Done),
            None => Ok(InPlace::Join(visible)),
        }
    }
}
