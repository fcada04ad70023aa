//! Evaluates the traces of live data whole, where they are.
//!
//! A sweep goes through the records, newest first, and selects traces. They are collected into segments. The summaries of runs say which
//! records have the traces of a segment, and these are joined in ranges that fit into memory. A trace belongs to the job whose offsets
//! have its last record.

use std::collections::HashMap;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use futures_util::future::{OptionFuture, join};
use vivace_columns::{BatchChunk, Chunk as _, Looked, in_both};
use vivace_engine::{Order, Plan, Scope, find};
use vivace_messages::{LiveRun, RunSummary};
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{Cost, LiveTraces, Mask, QueryJob, TraceSet};
use vivace_shards::breathe;
use vivace_traceql::parse;

use crate::limits::{FIRST_JOINED_TRACES, JOINED_GROWTH};
use crate::query::live::candidates;
use crate::query::plan::{Evaluation, QueryPlan};
use crate::query::room::chunk_spans;
use crate::query::search::pipeline_plan;
use crate::query::source::prune::Lookups;
use crate::query::split::gather::Gathering;
use crate::query::walk::{VisitError, Visitor, live_error};
use crate::runs::RunReader;
use crate::{Error, FoundMemory};

/// The first segment of a search has so many traces for each that the search needs.
const TRACES_PER_RESULT: usize = 2;

/// The newest records that needles are tried on.
const SAMPLED_RECORDS: usize = 4;

/// A needle that rules out fewer than one in so many traces of the records that are read for it does not pay for reading them twice.
const RULED_OUT_SHARE: usize = 8;

/// The most runs after which such a needle is tried again.
const UNFILTERED_RUNS: u32 = 32;

/// A segment's IDs are searched for in a summary that has so many times more. Otherwise the summary's are looked up in the segment.
const SEARCHED_SHARE: usize = 8;

/// What a trace takes in a set, and in a segment.
const SET_BYTES: usize = 40;
const SEGMENT_BYTES: usize = 96;

/// The position of a run, and that of a record in it.
type Record = (u32, u16);

/// Which traces a sweep takes.
enum Selector<'j> {
    All,
    /// Those with a span that meets a needle.
    Needle(Box<(Plan, Lookups)>),
    /// Those with a span that a restricted reader sees, so that hidden spans do not decide which traces a limit lets through.
    Visible(&'j Mask),
    /// Those that have spans elsewhere too. The visitor reports them as parts.
    Deferred,
}

/// The newest records can make a common needle look rare, if they come from other services. While it rules out few traces, it is tried
/// on ever fewer runs. Of the others, the sweep takes all traces of the records that may have it.
#[derive(Default)]
struct NeedleBackoff {
    /// Runs until the next try.
    remaining: u32,
    /// What that becomes if the next try rules out few traces too.
    next: u32,
}

impl NeedleBackoff {
    fn tried(&mut self, hits: usize, traces: usize) {
        (self.remaining, self.next) = match (traces - hits) * RULED_OUT_SHARE < traces {
            true => (self.next, (2 * self.next + 1).min(UNFILTERED_RUNS)),
            false => (0, 0),
        };
    }
}

/// Traces in the order in which they were selected.
#[derive(Default)]
struct Segment {
    ids: Vec<TraceId>,
    numbers: HashMap<TraceId, u32, foldhash::fast::RandomState>,
    /// By trace: its last entry in `records`.
    last: Vec<Option<u32>>,
    /// Each with the entry of the trace's record before it.
    records: Vec<(Record, Option<u32>)>,
    /// By trace: whether it may begin before the end of the query's range, and whether it may end after its start.
    overlaps: Vec<[bool; 2]>,
    memory: FoundMemory,
}

impl Segment {
    fn add(&mut self, id: TraceId) {
        self.numbers.entry(id).or_insert_with(|| {
            self.ids.push(id);
            self.ids.len() as u32 - 1
        });
    }

    /// The last one first.
    fn records_of(&self, trace: usize) -> impl Iterator<Item = Record> {
        let entry = |at: Option<u32>| at.map(|at| &self.records[at as usize]);
        let entries = std::iter::successors(entry(self.last[trace]), move |one| entry(one.1));
        entries.map(|one| one.0)
    }
}

/// One job's way through some runs.
pub(in crate::query) struct LiveJoin<'j> {
    job: &'j QueryJob,
    plan: &'j QueryPlan,
    looked: Looked,
    runs: &'j [LiveRun],
    /// By run, for as long as there is memory for those that the run does not keep.
    summaries: Vec<Option<Arc<RunSummary>>>,
    memory: FoundMemory,
    /// The number of traces that are joined next.
    range_traces: usize,
    backoff: NeedleBackoff,
    /// Some traces were selected without reading their records, so the join counts what it inspects.
    has_unfiltered: bool,
    /// A sweep takes only these traces.
    is_included: &'j dyn Fn(&TraceId) -> bool,
    visitor: &'j mut dyn Visitor,
    cost: &'j mut Cost,
}

impl<'j> LiveJoin<'j> {
    pub fn new(
        (job, plan): (&'j QueryJob, &'j QueryPlan),
        runs: &'j [LiveRun],
        visitor: &'j mut dyn Visitor,
        cost: &'j mut Cost,
    ) -> Self {
        Self {
            job,
            plan,
            looked: plan.looked(),
            runs,
            summaries: vec![None; runs.len()],
            memory: FoundMemory::default(),
            range_traces: FIRST_JOINED_TRACES,
            backoff: NeedleBackoff::default(),
            has_unfiltered: false,
            is_included: &|_| true,
            visitor,
            cost,
        }
    }

    /// Leaves out all other traces. The runs need not have the records of those.
    pub fn only(self, is_included: &'j dyn Fn(&TraceId) -> bool) -> Self {
        Self {
            is_included,
            ..self
        }
    }

    /// Shows the visitor these traces, until it has enough. Returns those of [`LiveTraces::Named`] that the runs have.
    pub async fn walk(mut self, traces: &LiveTraces) -> Result<Vec<TraceId>, Error> {
        match traces {
            LiveTraces::Named(ids) => {
                let mut segment = Segment::default();
                ids.iter().for_each(|id| segment.add(*id));
                self.locate(&mut segment).await?;
                let found = (0..segment.ids.len()).filter(|at| segment.last[*at].is_some());
                let found: Vec<usize> = found.collect();
                let _ = self.join(&segment, &found, false).await?;
                Ok(found.into_iter().map(|at| segment.ids[at]).collect())
            }
            LiveTraces::EndingIn(offsets) => {
                let selector = self.selector().await?;
                if self.sweep(&selector, offsets).await?.is_continue()
                    && !self.job.excluded.is_empty()
                {
                    let _ = self.sweep(&Selector::Deferred, offsets).await?;
                }
                Ok(Vec::new())
            }
        }
    }

    /// The needle that the fewest of the newest traces have. One that most of them have would only make the job read records twice.
    async fn selector(&self) -> Result<Selector<'j>, Error> {
        if let Some(mask) = &self.plan.mask {
            return Ok(Selector::Visible(mask));
        }
        let needles = self.plan.common_needles(&self.job.question);
        let Some(newest) = self.runs.last().filter(|_| !needles.is_empty()) else {
            return Ok(Selector::All);
        };
        let Range { start, end } = newest.records;
        let sampled = Vec::from_iter(start.max(end.saturating_sub(SAMPLED_RECORDS))..end);
        let batches = RunReader::new(newest).batches(&sampled).await?;
        let traces: usize = batches
            .iter()
            .map(|(_, batch)| batch.view().trace_count())
            .sum();
        let mut best = ((traces / 2 + 1, false), Selector::All);
        for needle in needles {
            // Its text may be nested more deeply than a query may be.
            let Ok(query) = parse(&needle) else { continue };
            let plan = pipeline_plan(&query, &self.job.dedicated)?;
            let lookups = Lookups::new(&plan.required(false));
            let is_scan = lookups.summary.is_none() && lookups.trace_ids.is_none();
            let (selector, mut hits) = (Selector::Needle(Box::new((plan, lookups))), 0);
            for (_, batch) in &batches {
                hits += selected(&selector, batch).await.map_err(live_error)?.len();
            }
            if (hits, is_scan) < best.0 {
                best = ((hits, is_scan), selector);
            }
        }
        Ok(best.1)
    }

    async fn sweep(
        &mut self,
        selector: &Selector<'_>,
        offsets: &Range<u64>,
    ) -> Result<ControlFlow<()>, Error> {
        let (job, plan, most) = (self.job, self.plan, chunk_spans() as usize);
        let mut wanted = match &plan.evaluation {
            Evaluation::Search(search)
                if search.options.order != Order::Slowest && search.options.limit > 0 =>
            {
                (search.options.limit as usize)
                    .saturating_mul(TRACES_PER_RESULT)
                    .min(most)
            }
            _ => most,
        };
        let is_deferred = matches!(selector, Selector::Deferred);
        let is_included = self.is_included;
        let is_wanted = |id: &TraceId| {
            job.excluded.contains(id) == is_deferred && plan.samples(*id) && is_included(id)
        };
        // It has the traces of earlier segments that the sweep will meet again.
        let (mut seen, mut of_seen) = (TraceSet::default(), FoundMemory::default());
        let mut segment = Segment::default();
        for run in (0..self.runs.len()).rev() {
            let hits = self.select(selector, run, offsets).await?;
            for of_record in hits.chunk_by(|a, b| a.0 == b.0) {
                let ids = of_record.iter().map(|(_, id)| *id);
                ids.filter(|id| is_wanted(id) && !seen.contains(id))
                    .for_each(|id| segment.add(id));
                if segment.ids.len() < wanted {
                    continue;
                }
                if self
                    .evaluate(&mut segment, selector, offsets)
                    .await?
                    .is_break()
                {
                    return Ok(ControlFlow::Break(()));
                }
                let swept = (run as u32, of_record[0].0);
                for (trace, id) in segment.ids.iter().enumerate() {
                    if segment.records_of(trace).any(|record| record < swept) {
                        seen.insert(*id);
                    }
                    if trace % FIRST_JOINED_TRACES == 0 {
                        of_seen.is_now(seen.len() * SET_BYTES)?;
                        breathe().await;
                    }
                }
                segment = Segment::default();
                wanted = (wanted * JOINED_GROWTH).min(most);
            }
            segment.memory.is_now(segment.ids.len() * SEGMENT_BYTES)?;
            breathe().await;
        }
        self.evaluate(&mut segment, selector, offsets).await
    }

    /// The traces that a selector takes of each record of a run, the newest record first.
    async fn select(
        &mut self,
        selector: &Selector<'_>,
        run: usize,
        offsets: &Range<u64>,
    ) -> Result<Vec<(u16, TraceId)>, Error> {
        let live = &self.runs[run];
        let (start, end) = (
            live.run.position(offsets.start),
            live.run.position(offsets.end),
        );
        let end = end.min(live.records.end);
        let mut reader = RunReader::new(live);
        // The selected span of a trace may lie before the job's offsets.
        let mut records = match selector {
            _ if end <= live.records.start => return Ok(Vec::new()),
            Selector::Needle(needle) => candidates(live, &mut reader, &needle.1, None).await?,
            Selector::Visible(_) => live.records.clone().collect(),
            Selector::All | Selector::Deferred if start >= end => return Ok(Vec::new()),
            Selector::All | Selector::Deferred => {
                let (summary, own) = (self.summary(run).await?, start.max(live.records.start)..end);
                return Ok(traces_of(&summary, |at| own.contains(&at)));
            }
        };
        records.retain(|at| *at < end);
        if records.is_empty() {
            return Ok(Vec::new());
        }
        if self.backoff.remaining > 0 {
            self.backoff.remaining -= 1;
            self.has_unfiltered = true;
            let summary = self.summary(run).await?;
            return Ok(traces_of(&summary, |at| records.binary_search(&at).is_ok()));
        }
        let (mut hits, mut traces) = (Vec::new(), 0);
        for (offset, batch) in reader.batches(&records).await?.iter().rev() {
            self.inspect(batch);
            let ids = selected(selector, batch).await.map_err(live_error)?;
            let at = live.run.position(*offset) as u16;
            hits.extend(ids.into_iter().map(|id| (at, id)));
            traces += batch.view().trace_count();
            breathe().await;
        }
        // A mask is applied to every run.
        if matches!(selector, Selector::Needle(_)) {
            self.backoff.tried(hits.len(), traces);
        }
        Ok(hits)
    }

    fn inspect(&mut self, batch: &SpanBatch) {
        self.cost.inspected_bytes += batch.as_bytes().len() as u64;
        self.cost.inspected_spans += batch.span_count() as u64;
    }

    async fn summary(&mut self, run: usize) -> Result<Arc<RunSummary>, Error> {
        if let Some(known) = &self.summaries[run] {
            return Ok(Arc::clone(known));
        }
        let mut reader = RunReader::new(&self.runs[run]);
        let summary = reader.summary_of_traces().await?;
        let bytes = size_of_val(&summary.traces[..]) + size_of_val(&summary.records[..]);
        if reader.known_summary().is_some() || self.memory.grows(bytes).is_ok() {
            self.summaries[run] = Some(Arc::clone(&summary));
        }
        Ok(summary)
    }

    /// Joins the traces of a segment that belong to the job, and may lie in the query's time range.
    async fn evaluate(
        &mut self,
        segment: &mut Segment,
        selector: &Selector<'_>,
        offsets: &Range<u64>,
    ) -> Result<ControlFlow<()>, Error> {
        self.locate(segment).await?;
        // The time range is judged of a whole trace, and never by hidden spans.
        let skips = matches!(selector, Selector::All | Selector::Needle(_));
        let is_own = |trace: &usize| {
            let offset =
                |(run, at): Record| self.runs[run as usize].run.records[usize::from(at)].offset;
            let last = segment.records_of(*trace).next().map(offset);
            last.is_some_and(|last| offsets.contains(&last))
                && (!skips || segment.overlaps[*trace] == [true; 2])
        };
        let own: Vec<usize> = (0..segment.ids.len()).filter(is_own).collect();
        let inspects =
            std::mem::take(&mut self.has_unfiltered) || matches!(selector, Selector::All);
        self.join(segment, &own, inspects).await
    }

    /// Finds the records of a segment's traces.
    async fn locate(&mut self, segment: &mut Segment) -> Result<(), Error> {
        let count = segment.ids.len();
        if count == 0 {
            return Ok(());
        }
        (segment.last, segment.overlaps) = (vec![None; count], vec![[false; 2]; count]);
        let (start, end) = self.plan.window().into_inner();
        let times = [0..=end, start.max(self.visitor.earliest_start())..=u64::MAX];
        let (mut sorted, mut found) = (Vec::new(), Vec::new());
        for (run, live) in self.runs.iter().enumerate() {
            let summary = self.summary(run).await?;
            if count * SEARCHED_SHARE < summary.traces.len() {
                if sorted.is_empty() {
                    sorted.clone_from(&segment.ids);
                    sorted.sort_unstable();
                }
                let both = in_both(&summary.traces, &sorted);
                found.extend(
                    both.map(|(at, own)| (at as usize, segment.numbers[&sorted[own as usize]])),
                );
            } else {
                let all = summary.traces.iter().enumerate();
                found.extend(all.filter_map(|(at, id)| Some((at, *segment.numbers.get(id)?))));
            }
            for (at, trace) in found.drain(..) {
                let (record, trace) = (summary.records[at], trace as usize);
                if !live.records.contains(&usize::from(record)) {
                    continue;
                }
                let before = segment.last[trace].replace(segment.records.len() as u32);
                segment.records.push(((run as u32, record), before));
                if segment.overlaps[trace] != [true; 2] {
                    let values = summary.values_of(record.into());
                    for (overlaps, time) in segment.overlaps[trace].iter_mut().zip(&times) {
                        *overlaps |= values.is_none_or(|values| values.may_overlap(time));
                    }
                }
            }
            let bytes = count * SEGMENT_BYTES + 2 * size_of_val(&segment.records[..]);
            segment.memory.is_now(bytes)?;
            breathe().await;
        }
        Ok(())
    }

    /// Shows the visitor some traces of a segment, by their numbers. `inspects`: no selector has counted their records.
    async fn join(
        &mut self,
        segment: &Segment,
        mut traces: &[usize],
        inspects: bool,
    ) -> Result<ControlFlow<()>, Error> {
        while !traces.is_empty() {
            let (range, rest) = traces.split_at(self.range_traces.min(traces.len()));
            let mut ids: Vec<TraceId> = range.iter().map(|trace| segment.ids[*trace]).collect();
            ids.sort_unstable();
            let mut records =
                Vec::from_iter(range.iter().flat_map(|trace| segment.records_of(*trace)));
            records.sort_unstable();
            records.dedup();
            let gathering = Gathering::new(&ids, &self.looked, false, self.plan.mask.as_ref());
            if let Err(error) = self.gather(&gathering, &records, inspects).await {
                self.range_traces = gathering.fewer_traces(error)?;
                continue;
            }
            match gathering.show(self.visitor, self.cost).await? {
                ControlFlow::Continue(next) => self.range_traces = next,
                ControlFlow::Break(()) => return Ok(ControlFlow::Break(())),
            }
            traces = rest;
        }
        Ok(ControlFlow::Continue(()))
    }

    async fn gather(
        &mut self,
        gathering: &Gathering<'_>,
        records: &[Record],
        inspects: bool,
    ) -> Result<(), Error> {
        let runs = self.runs;
        let read = async |of_run: &[Record]| {
            let positions: Vec<usize> = of_run.iter().map(|(_, at)| usize::from(*at)).collect();
            let reader = RunReader::new(&runs[of_run[0].0 as usize]);
            reader.batches(&positions).await
        };
        let (mut by_run, mut ahead) = (records.chunk_by(|a, b| a.0 == b.0).peekable(), None);
        while let Some(of_run) = by_run.next() {
            let batches = match ahead.take() {
                Some(Ok(batches)) => batches,
                // There may have been no memory for two runs.
                Some(Err(_)) | None => read(of_run).await?,
            };
            // The partition's owner reads the next run from its log meanwhile.
            let next = OptionFuture::from(by_run.peek().copied().map(&read));
            let adding = gathering.add_live(batches.iter().map(|(_, batch)| batch));
            let (next, added) = join(next, adding).await;
            added?;
            ahead = next;
            if inspects {
                self.cost.inspected_bytes += batches
                    .iter()
                    .map(|(_, batch)| batch.as_bytes().len() as u64)
                    .sum::<u64>();
            }
        }
        if inspects {
            self.cost.inspected_spans += gathering.spans() as u64;
        }
        Ok(())
    }
}

/// The traces of some records of a run, the newest record first.
fn traces_of(summary: &RunSummary, is_wanted: impl Fn(usize) -> bool) -> Vec<(u16, TraceId)> {
    let all = (summary.records.iter().copied()).zip(summary.traces.iter().copied());
    let mut traces = Vec::from_iter(all.filter(|(at, _)| is_wanted(usize::from(*at))));
    traces.sort_unstable_by_key(|(at, _)| std::cmp::Reverse(*at));
    traces
}

/// The traces of a batch that have a span which a selector takes, ascending.
async fn selected(selector: &Selector<'_>, batch: &SpanBatch) -> Result<Vec<TraceId>, VisitError> {
    let mut chunk = BatchChunk::new(batch, breathe);
    let spans = match selector {
        Selector::Needle(needle) => {
            find(&needle.0, &mut chunk, &Scope::default(), breathe)
                .await?
                .selection
                .spans
        }
        Selector::Visible(mask) => mask.visible(&mut chunk, breathe).await?,
        Selector::All | Selector::Deferred => vivace_columns::Bitmap::full(chunk.shape().spans()),
    };
    let ids = batch.view().trace_ids();
    let traces = chunk.shape().traces_with(&spans);
    Ok(traces
        .map(|trace| TraceId(ids.get(trace as usize)))
        .collect())
}
