//! Reads the runs of a live store's snapshot, on any shard: only the records that their summaries do not rule out.

use std::sync::Arc;

use vivace_boxed::boxed;
use vivace_columns::in_both;
use vivace_engine::BatchSummaryBuilder;
use vivace_messages::{LiveRun, LiveStoreError, ReadBack, RunSummary};
use vivace_model::{SpanBatch, SpanBatchBuilder, TraceId};
use vivace_shards::breathe;
use vivace_shards::mailbox::oneshot;

use crate::dedup::without_rows;
use crate::limits::LIVE_UNIT_BYTES;
use crate::{Error, FoundMemory};

/// Smaller batches share a summary of their values with those that follow, since most of their terms are the same.
const GRANULE_BYTES: usize = 16 << 10;

/// The spans of some traces are copied out of a batch if they are no more than so many, or one in so many of its spans.
const COPIED_SPANS: usize = 16;
const COPIED_SHARE: usize = 4;

/// Copies are put together into batches of about this size.
const GATHERED_BYTES: usize = 1 << 20;

/// Offsets with their batches, ascending.
type Batches = Vec<(u64, SpanBatch)>;

/// Reads one run, and no record of it twice.
pub(crate) struct RunReader<'r> {
    live: &'r LiveRun,
    /// Everything, if it was read for the summary.
    loaded: Option<Batches>,
}

impl<'r> RunReader<'r> {
    pub fn new(live: &'r LiveRun) -> Self {
        Self { live, loaded: None }
    }

    /// The summary, if there is one that covers the query's records.
    pub fn known_summary(&self) -> Option<Arc<RunSummary>> {
        let known = self.live.run.summary();
        known.filter(|summary| summary.first <= self.live.records.start)
    }

    /// Makes the summary if there is none.
    pub async fn summary(&mut self) -> Result<Arc<RunSummary>, Error> {
        if let Some(known) = self.known_summary() {
            return Ok(known);
        }
        let (run, first) = (&self.live.run, self.live.records.start);
        let batches = load(self.live, &Vec::from_iter(first..run.records.len())).await?;
        let (mut values, mut granules) = (BatchSummaryBuilder::default(), Vec::new());
        let (mut traces, mut start, mut bytes) = (Vec::new(), first, 0);
        for (number, (offset, batch)) in batches.iter().enumerate() {
            let position = run.position(*offset);
            let ids = batch.view().trace_ids().iter();
            traces.extend(ids.map(|id| (u128::from_be_bytes(id), position as u16)));
            values.add(batch, breathe).await;
            bytes += batch.as_bytes().len();
            if bytes >= GRANULE_BYTES || number + 1 == batches.len() {
                granules.push((start..position + 1, values.finish(breathe).await));
                (start, bytes) = (position + 1, 0);
                breathe().await;
            }
        }
        // It merges the batches' lists, which are sorted.
        traces.sort_by_key(|(id, _)| *id);
        let ids = traces.iter().map(|(id, _)| TraceId(id.to_be_bytes()));
        let summary = Arc::new(RunSummary {
            first,
            granules: granules.into(),
            traces: ids.collect(),
            records: traces.iter().map(|(_, position)| *position).collect(),
        });
        run.keep_summary(&summary);
        self.loaded = Some(batches);
        Ok(summary)
    }

    /// The positions of the query's records that have any of some traces; both ascending.
    pub fn records_with(&self, summary: &RunSummary, ids: &[TraceId]) -> Vec<usize> {
        let entries = in_both(&summary.traces, ids);
        let records = entries.map(|(at, _)| usize::from(summary.records[at as usize]));
        let mut records = Vec::from_iter(records.filter(|at| self.live.records.contains(at)));
        records.sort_unstable();
        records.dedup();
        records
    }

    /// The batches at some positions, these ascending.
    pub async fn batches(self, records: &[usize]) -> Result<Vec<SpanBatch>, Error> {
        let batches = match self.loaded {
            Some(mut all) => {
                let run = &self.live.run;
                all.retain(|(offset, _)| records.binary_search(&run.position(*offset)).is_ok());
                all
            }
            None => load(self.live, records).await?,
        };
        Ok(batches.into_iter().map(|(_, batch)| batch).collect())
    }
}

/// The records at some positions, these ascending, without duplicates. What is read back is charged for as long as it exists.
#[boxed]
async fn load(live: &LiveRun, records: &[usize]) -> Result<Batches, Error> {
    let (run, first_resident) = (&live.run, live.first_resident());
    let (in_log, resident) = records.split_at(records.partition_point(|at| *at < first_resident));
    let mut batches = Vec::new();
    if let Some(&first) = in_log.first() {
        let stopped = || LiveStoreError::Read {
            partition: run.partition,
            offset: run.records[first].offset,
            source: "the live store has stopped".into(),
        };
        let (reply, answer) = oneshot();
        let request = ReadBack {
            partition: run.partition,
            records: in_log.iter().map(|at| run.records[*at]).collect(),
            reply,
        };
        let log = live.log.as_ref().ok_or_else(stopped)?;
        log.send(request).await.map_err(|_| stopped())?;
        batches = answer.await.map_err(|_| stopped())??;
    }
    batches.extend(resident.iter().map(|at| {
        let batch = live.resident[at - first_resident].clone();
        (run.records[*at].offset, batch)
    }));
    let is_loaded = |offset: &u64| batches.binary_search_by_key(offset, |one| one.0).is_ok();
    let copies = run.copies.iter().filter(|(offset, _)| is_loaded(offset));
    let copies = copies.cloned().collect();
    Ok(without_rows(batches, copies).await)
}

/// All batches of a run, with their offsets.
#[boxed]
pub async fn read(live: &LiveRun) -> Result<Vec<(u64, SpanBatch)>, Error> {
    load(live, &Vec::from_iter(live.records.clone())).await
}

/// Makes the summary of a run before a query needs it.
#[boxed]
pub async fn summarize(live: &LiveRun) -> Result<(), Error> {
    RunReader::new(live).summary().await.map(drop)
}

/// The traces of each run, ascending; twice those that are in several of its batches. The memory is that of the lists.
#[boxed]
pub async fn trace_ids(runs: &[LiveRun]) -> Result<(Vec<Vec<TraceId>>, FoundMemory), Error> {
    let (mut lists, mut memory) = (Vec::new(), FoundMemory::default());
    for live in runs {
        let summary = RunReader::new(live).summary().await?;
        memory.grows(size_of_val(&summary.traces[..]))?;
        let mut ids: Vec<TraceId> = Vec::with_capacity(summary.traces.len());
        for (id, record) in summary.traces.iter().zip(&summary.records) {
            let is_there_twice = ids.iter().nth_back(1) == Some(id);
            if !is_there_twice && live.records.contains(&usize::from(*record)) {
                ids.push(*id);
            }
        }
        lists.push(ids);
        breathe().await;
    }
    Ok((lists, memory))
}

/// Batches with all spans of some traces, these ascending, and maybe others. A trace is in several of them if it is in several records.
pub async fn gather(runs: &[LiveRun], ids: &[TraceId]) -> Result<Vec<SpanBatch>, Error> {
    let gathered = gather_within(runs, ids, usize::MAX).await?;
    Ok(gathered.unwrap_or_default())
}

/// The same, or None as soon as the spans of these traces take more than about `most_bytes`.
#[boxed]
pub async fn gather_within(
    runs: &[LiveRun],
    ids: &[TraceId],
    most_bytes: usize,
) -> Result<Option<Vec<SpanBatch>>, Error> {
    if is_likely_above(runs, ids, most_bytes as u64).await {
        return Ok(None);
    }
    let mut gathered = Gathered {
        ids,
        bytes: 0,
        has_part: vec![false; ids.len()],
        builders: Default::default(),
        batches: Vec::new(),
    };
    for live in runs {
        let mut reader = RunReader::new(live);
        let summary = reader.summary().await?;
        let records = reader.records_with(&summary, ids);
        if !records.is_empty() {
            for batch in reader.batches(&records).await? {
                gathered.add(batch)?;
                if gathered.bytes > most_bytes {
                    return Ok(None);
                }
                breathe().await;
            }
        }
        breathe().await;
    }
    gathered.flush()?;
    Ok(Some(gathered.batches))
}

/// Judges the size of some traces without reading a record, by their share of the traces in each summary.
async fn is_likely_above(runs: &[LiveRun], ids: &[TraceId], most_bytes: u64) -> bool {
    if runs.iter().map(LiveRun::bytes).sum::<u64>() <= most_bytes {
        return false;
    }
    let mut bytes = 0;
    for live in runs {
        if let Some(summary) = RunReader::new(live).known_summary() {
            let own = in_both(&summary.traces, ids).count() as u64;
            bytes += live.bytes() * own / summary.traces.len().max(1) as u64;
        }
        if bytes > most_bytes {
            return true;
        }
        breathe().await;
    }
    false
}

/// Copies small parts of batches together: they take less memory then, and each batch has a fixed cost wherever it is sent and joined.
struct Gathered<'i> {
    ids: &'i [TraceId],
    /// Their share of `batches`.
    bytes: usize,
    /// By trace: one of its parts has been added.
    has_part: Vec<bool>,
    /// For first parts, and for later ones. A search completes only those of its results that are in several batches.
    builders: [SpanBatchBuilder; 2],
    batches: Vec<SpanBatch>,
}

impl Gathered<'_> {
    fn add(&mut self, batch: SpanBatch) -> Result<(), Error> {
        let view = batch.view();
        let own: Vec<TraceId> = view.trace_ids().iter().map(TraceId).collect();
        let (mut parts, mut spans) = ([Vec::new(), Vec::new()], 0);
        for (trace, at) in in_both(&own, self.ids) {
            let (_, rows) = view.trace_run(trace as usize);
            let is_later = std::mem::replace(&mut self.has_part[at as usize], true);
            spans += rows.len();
            parts[usize::from(is_later)].push(rows);
        }
        if spans > COPIED_SPANS.max(view.span_count() / COPIED_SHARE) {
            // The parts of a trace keep their order.
            self.flush()?;
            self.bytes += batch.as_bytes().len() / view.span_count() * spans;
            self.batches.push(batch);
            return Ok(());
        }
        let mut bytes = 0;
        for (builder, rows) in self.builders.iter_mut().zip(parts) {
            if !rows.is_empty() {
                let appended = builder.append_row_ranges(&view, rows);
                appended.map_err(|full| Error::Gather {
                    why: full.to_string(),
                })?;
            }
            bytes += builder.estimated_bytes();
        }
        if bytes >= GATHERED_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Error> {
        let used = (self.builders.iter_mut()).filter(|builder| builder.span_count() > 0);
        for batch in used.filter_map(SpanBatchBuilder::finish) {
            let mut memory = FoundMemory::default();
            memory.grows(batch.as_bytes().len())?;
            self.bytes += batch.as_bytes().len();
            self.batches.push(batch.with_owner(memory));
        }
        Ok(())
    }
}

/// Cuts runs into the sources of jobs, each with its bytes. There are no more than `workers`, since all of them start at once.
pub fn units(runs: &[LiveRun], workers: usize) -> Vec<(Arc<[LiveRun]>, u64)> {
    let sizes: Vec<u64> = runs.iter().map(LiveRun::bytes).collect();
    let share = sizes.iter().sum::<u64>().div_ceil(workers.max(1) as u64);
    let (mut units, mut start, mut bytes) = (Vec::new(), 0, 0);
    for (end, size) in (1..).zip(sizes) {
        bytes += size;
        if bytes >= share.max(LIVE_UNIT_BYTES) || end == runs.len() {
            units.push((Arc::from(&runs[start..end]), bytes));
            (start, bytes) = (end, 0);
        }
    }
    units
}
