//! Summarizes whole traces for `/api/causes`.

use std::ops::{ControlFlow, RangeInclusive};

use vivace_causes::limits::TRACE_SPANS;
use vivace_causes::{Recorder, is_in_sample};
use vivace_columns::{Bitmap, Chunk, Column, Looked};
use vivace_engine::{Dedicated, Part, Plan, Scope, find, traces_of};
use vivace_model::TraceId;
use vivace_protocol::internal::{
    CausesQuestion, Cost, ExcludedTraces, JobOutput, Partial, TraceSelection,
};
use vivace_shards::breathe;
use vivace_traceql::parse;

use crate::query::masked::{InPlace, Shortcut};
use crate::query::metrics::cause_spans::{SpanColumns, SpanReader};
use crate::query::search::pipeline_plan;
use crate::query::walk::{VisitError, Visitor};
use crate::{Error, FoundMemory, JobAnswer};

const TRACE_TIMES: [Column; 2] = [Column::TraceStart, Column::TraceEnd];
const SECOND: u64 = 1_000_000_000;
const SPANS_PER_BREATH: usize = 2048;

pub(in crate::query) struct CausesPlan {
    /// Selects the traces.
    pub plan: Plan,
    pub window: RangeInclusive<u64>,
    except: Option<(Plan, RangeInclusive<u64>)>,
    settled: u64,
    sample_rate: f64,
    columns: SpanColumns,
    /// Columns that are read again after `plan`, which would load them only where it looks.
    shared: Vec<Column>,
    /// The query is `{}`.
    selects_all: bool,
}

impl CausesPlan {
    pub fn new(question: &CausesQuestion, dedicated: &Dedicated) -> Result<Self, Error> {
        let compile = |selection: &TraceSelection| {
            let plan = pipeline_plan(&parse(&selection.query)?, dedicated)?;
            Ok::<_, Error>((plan, selection.window.clone()))
        };
        let (plan, window) = compile(&question.traces)?;
        let except = question.except.as_ref().map(compile).transpose()?;
        let (columns, own) = (
            SpanColumns::new(question.is_timeline),
            plan.looked().columns,
        );
        let mut shared = except
            .as_ref()
            .map_or_else(Vec::new, |one| one.0.looked().columns);
        let all = columns.all().into_iter();
        shared.extend(all.filter(|column| own.contains(column)));
        Ok(Self {
            selects_all: own.is_empty() && !plan.needs_whole_traces() && !plan.is_never(),
            plan,
            window,
            except,
            settled: question.settled,
            sample_rate: question.sample_rate,
            columns,
            shared,
        })
    }

    pub fn samples(&self, trace: TraceId) -> bool {
        self.sample_rate >= 1.0 || is_in_sample(trace, self.sample_rate)
    }

    pub fn looked(&self) -> Looked {
        let mut looked = self.plan.looked();
        looked.columns.extend(self.shared.iter().cloned());
        // Otherwise traces are only counted.
        if self.settled > 0 {
            looked.columns.extend(self.columns.all());
        }
        looked
    }
}

/// The traces of one source, summarized.
pub(in crate::query) struct Summarizing<'j> {
    plan: &'j CausesPlan,
    /// Traces that may have spans elsewhere.
    apart: Option<&'j ExcludedTraces>,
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

impl<'j> Summarizing<'j> {
    pub fn new(plan: &'j CausesPlan, apart: Option<&'j ExcludedTraces>) -> Self {
        Self {
            plan,
            apart,
            recorder: match plan.columns.is_timeline {
                true => Recorder::of_timeline(
                    plan.window.end().saturating_sub(*plan.window.start()) / SECOND,
                ),
                false => Recorder::default(),
            },
            parts: Vec::new(),
            memory: FoundMemory::default(),
        }
    }

    pub fn answer(self) -> JobAnswer {
        JobAnswer {
            partial: Partial {
                found: JobOutput::Causes(Box::new(self.recorder.finish())),
                apart: self.parts,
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
        let (plan, apart, count) = (self.plan, self.apart, chunk.shape().traces());
        let is_sampled = |id| plan.samples(id);
        let within = |window: &RangeInclusive<u64>| {
            Bitmap::from_fn(count, |trace| {
                let extent = extents.get(trace as usize);
                extent.is_some_and(|one| window.contains(&one.start) && is_sampled(one.id))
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
        if candidates.is_empty() && apart.is_none() {
            return Ok(candidates);
        }
        if !plan.shared.is_empty() {
            let loaded = chunk.load(&plan.shared, None).await;
            loaded.map_err(VisitError::load)?;
        }
        let among = chunk.shape().spans_of_all(&candidates);
        let is_elsewhere =
            |id: TraceId| is_sampled(id) && apart.is_some_and(|apart| apart.contains(&id));
        let scope = Scope {
            among: Some(&among),
            elsewhere: match apart {
                Some(_) => Some(&is_elsewhere),
                None => None,
            },
            ..Scope::default()
        };
        let matches = find(&plan.plan, chunk, &scope, breathe).await?;
        let parts = matches.elsewhere.into_iter();
        self.parts
            .extend(parts.filter(|part| is_wanted(part.trace)));
        let mut selected = traces_of(chunk.shape(), &matches.selection.spans);
        selected.and(&candidates);
        if let Some((except, window)) = &plan.except {
            let mut doubtful = within(window);
            doubtful.and(&selected);
            if !doubtful.is_empty() {
                let among = chunk.shape().spans_of_all(&doubtful);
                let scope = Scope {
                    among: Some(&among),
                    ..Scope::default()
                };
                let matches = find(except, chunk, &scope, breathe).await?;
                selected.subtract(&traces_of(chunk.shape(), &matches.selection.spans));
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

impl Visitor for Summarizing<'_> {
    fn first_columns(&self) -> &[Column] {
        static COLUMNS: [Column; 2] = TRACE_TIMES;
        &COLUMNS
    }

    async fn visit(&mut self, chunk: &mut dyn Chunk) -> Result<ControlFlow<()>, VisitError> {
        let extents = extents(chunk).await?;
        let selected = self.select(chunk, &extents).await?;
        let mut recorded = selected.clone();
        for trace in selected.iter() {
            let extent = &extents[trace as usize];
            self.recorder.note_start(extent.start);
            let is_large = chunk.shape().spans_of(trace).len() > TRACE_SPANS;
            if is_large || extent.end >= self.plan.settled {
                self.recorder.leave_out();
                recorded.remove(trace);
            }
        }
        if !recorded.is_empty() {
            self.record(chunk, &recorded, &extents).await?;
        }
        self.charge(0)?;
        Ok(ControlFlow::Continue(()))
    }
}

impl Shortcut for Summarizing<'_> {
    /// Trees depend on other spans, so the visible ones are always joined.
    async fn in_place(
        &mut self,
        _: &mut dyn Chunk,
        visible: Bitmap,
    ) -> Result<InPlace, VisitError> {
        Ok(InPlace::Join(visible))
    }
}
