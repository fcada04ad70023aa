//! Late materialization for ordered searches. A job on a block returns only the sort keys of its best traces. The coordinator merges
//! them, and has the results built for the traces of the answer alone (`rows.rs`).

use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::Arc;

use async_trait::async_trait;
use vivace_block::BlockMeta;
use vivace_columns::{Bitmap, Chunk, Column};
use vivace_engine::{AnswerOptions, Dedicated, Order, Part, Scope, SortPosition, find, traces_of};
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, ExcludedTraces, JobOutput, Partial, QueryJob};
use vivace_shards::breathe;
use vivace_traceql::Intrinsic;

use crate::Error;
use crate::FoundMemory;
use crate::JobAnswer;
use crate::Querier;
use crate::query::derived::Derived;
use crate::query::search::SearchPlan;
use crate::query::source::choice::BlockJob;
use crate::query::source::projection::RowSearch;
use crate::query::source::prune::{Candidates, row_groups_of};
use crate::query::walk::{VisitError, Visitor};

/// The first places of an order.
pub(super) struct Top {
    pub options: AnswerOptions,
    pub places: Vec<SortPosition>,
}

impl Top {
    /// No place after this one can enter.
    pub fn until(&self) -> Option<SortPosition> {
        self.places.get(self.options.limit as usize - 1).copied()
    }

    pub fn add(&mut self, places: impl Iterator<Item = SortPosition>) {
        let (from, until, limit) = (self.options.from, self.until(), self.options.limit as usize);
        let places = places.filter(|place| from.is_none_or(|from| *place >= from));
        let places = places.filter(|place| until.is_none_or(|until| *place < until));
        self.places.extend(places);
        if self.places.len() > limit {
            self.places.select_nth_unstable(limit);
            self.places.truncate(limit);
        }
        self.places.sort_unstable();
    }
}

impl Querier {
    /// Runs a search with a limit on a part of a block. Without an order, all keys are 0, so the first rows win.
    pub(in crate::query) async fn sort_keys(
        &self,
        block: BlockJob<'_>,
        plan: &SearchPlan,
        cost: &mut Cost,
    ) -> Result<JobAnswer, Error> {
        let BlockJob {
            job, meta, part, ..
        } = block;
        assert!(
            block.plan.mask.is_none(),
            "stored times include hidden spans"
        );
        let mut scan = Scan {
            plan,
            excluded: (!job.excluded.is_empty()).then_some(&job.excluded),
            top: Top {
                options: plan.options,
                places: Vec::new(),
            },
            matching: None,
            parts: Vec::new(),
            memory: FoundMemory::default(),
        };
        if let Some(candidates) = &self.candidates(job, block.plan, meta, part, cost).await {
            // The index has the matches of any time range, so errors outside this one would fail the query.
            if plan.options.order == Order::Newest && plan.never_fails && job.excluded.is_empty() {
                self.rank_by_time_index(block, plan, candidates, &mut scan.top, cost)
                    .await?;
            } else {
                self.rank_matches(block, candidates, &mut scan, cost)
                    .await?;
            }
        }
        scan.memory
            .is_now(size_of_val(&scan.top.places[..]) + size_of_val(&scan.parts[..]))?;
        Ok(JobAnswer {
            partial: Partial {
                found: JobOutput::SortKeys(scan.top.places),
                split_parts: scan.parts,
                cost: Cost::default(),
            },
            memory: scan.memory,
        })
    }

    async fn rank_by_time_index(
        &self,
        block: BlockJob<'_>,
        plan: &SearchPlan,
        candidates: &Candidates<'_>,
        top: &mut Top,
        cost: &mut Cost,
    ) -> Result<(), Error> {
        let BlockJob {
            job, meta, part, ..
        } = block;
        let chunks = self.chunks_of(job, meta, (part, candidates), cost).await?;
        let is_indexed = |(group, rows): &(usize, Range<u32>)| {
            let key = Derived::Matching(*group, rows.clone(), Arc::clone(&plan.query));
            self.caches()
                .parts
                .contains_key(&key.of(&job.caller.tenant, meta.block_id))
        };
        let request = RowSearch {
            search: plan,
            candidates,
            window: &(0..=u64::MAX),
            wants_sort_keys: false,
            probed_traces: None,
        };
        let matches = if chunks.iter().all(is_indexed) {
            None
        } else {
            let rows = self.matching_rows(block, request, cost).await?;
            rows.map_err(|reason| self.count_scan(reason, cost)).ok()
        };
        for (group, rows) in chunks {
            let traces = matches
                .as_ref()
                .map(|matches| matches.of_chunk(group, &rows));
            let index = self
                .time_index(job, plan, (meta, group, rows), traces, cost)
                .await?;
            index.newest(&plan.window, top, cost);
            breathe().await;
        }
        Ok(())
    }

    async fn rank_matches(
        &self,
        block: BlockJob<'_>,
        candidates: &Candidates<'_>,
        scan: &mut Scan<'_>,
        cost: &mut Cost,
    ) -> Result<(), Error> {
        let BlockJob {
            job, meta, part, ..
        } = block;
        let request = RowSearch {
            search: scan.plan,
            candidates,
            window: &scan.plan.window,
            wants_sort_keys: true,
            probed_traces: None,
        };
        let rows = self.matching_rows(block, request, cost).await?;
        let Ok(matches) = rows.map_err(|reason| self.count_scan(reason, cost)) else {
            return self
                .walk_candidates(&job.caller.tenant, meta, (part, candidates), scan, cost)
                .await;
        };
        scan.top.add(matches.sort_keys.iter().copied());
        // The projection has dealt with split and redacted traces.
        (scan.parts, scan.excluded) = (matches.split_parts.clone(), None);
        if matches.by_group.is_empty() {
            return Ok(());
        }
        // Without a tree, the times of the matches come from the block.
        for (group, rows) in self.chunks_of(job, meta, (part, candidates), cost).await? {
            let (traces, mut read) = (matches.of_chunk(group, &rows), Cost::default());
            if !traces.is_empty() {
                scan.matching = Some(traces);
                self.walk_range(&job.caller.tenant, meta, group, rows, scan, &mut read)
                    .await
                    .map(drop)?;
                // Only columns of traces were read.
                cost.add(Cost {
                    inspected_spans: 0,
                    ..read
                });
            }
            breathe().await;
        }
        Ok(())
    }

    /// Row group and rows of each chunk of a part of a block that may match.
    async fn chunks_of(
        &self,
        job: &QueryJob,
        meta: &Arc<BlockMeta>,
        (part, candidates): ((u32, u32), &Candidates<'_>),
        cost: &mut Cost,
    ) -> Result<Vec<(usize, Range<u32>)>, Error> {
        let open = self.opened(&job.caller.tenant, meta, cost).await?;
        let mut chunks = Vec::new();
        for group in row_groups_of(part, open.row_groups().len()) {
            let ranges = self.candidate_chunks(&open, group, candidates).into_iter();
            chunks.extend(ranges.map(|rows| (group, rows)));
        }
        Ok(chunks)
    }

    /// From the cache, or with the matches that the projection has found; what is missing is read.
    async fn time_index<'p>(
        &self,
        job: &QueryJob,
        plan: &'p SearchPlan,
        (meta, group, rows): (&Arc<BlockMeta>, usize, Range<u32>),
        projected: Option<Bitmap>,
        cost: &mut Cost,
    ) -> Result<TimeIndex<'p>, Error> {
        let (caches, tenant) = (self.caches(), &job.caller.tenant);
        let key = |derived: Derived| derived.of(tenant, meta.block_id);
        let by_start = key(Derived::ByStart(group, rows.clone()));
        let query = Arc::clone(&plan.query);
        let matching = key(Derived::Matching(group, rows.clone(), query));
        let keep = |new: &Arc<Matching>| {
            let bytes = new.traces.len() as usize / 8 + plan.query.len();
            caches.put_derived(matching.clone(), Arc::clone(new), bytes);
        };
        let projected = projected.map(|traces| {
            Arc::new(Matching {
                dedicated: Arc::clone(&job.dedicated),
                traces,
            })
        });
        let known = projected
            .inspect(keep)
            .or_else(|| caches.derived(&matching));
        let mut index = TimeIndex {
            plan,
            dedicated: Arc::clone(&job.dedicated),
            matching: known.filter(|known| known.dedicated == job.dedicated),
            by_start: caches.derived(&by_start),
        };
        let (had_matching, had_rows) = (index.matching.is_some(), index.by_start.is_some());
        self.count_cache("time-index", index.is_complete());
        if index.is_complete() {
            return Ok(index);
        }
        let mut read = Cost::default();
        let walked = self.walk_range(tenant, meta, group, rows, &mut index, &mut read);
        walked.await.map(drop)?;
        if had_matching || plan.passes_all {
            // Only columns of traces were read.
            read.inspected_spans = 0;
        }
        cost.add(read);
        index
            .matching
            .iter()
            .filter(|_| !had_matching)
            .for_each(keep);
        if let Some(new) = index.by_start.as_ref().filter(|_| !had_rows) {
            caches.put_derived(by_start, Arc::clone(new), size_of_val(&new[..]));
        }
        Ok(index)
    }
}

/// A trace of a chunk.
struct Row {
    place: SortPosition,
    /// Never before its start.
    end: u64,
    number: u32,
    spans: u32,
}

/// The traces of a chunk that pass a query's filters, whatever their times.
struct Matching {
    dedicated: Arc<Dedicated>,
    traces: Bitmap,
}

/// Finds the newest matches of a chunk without its columns, for any time range and cursor.
struct TimeIndex<'p> {
    plan: &'p SearchPlan,
    dedicated: Arc<Dedicated>,
    /// Not needed if the query has no condition.
    matching: Option<Arc<Matching>>,
    /// The traces that have spans, newest first. Not needed if none matches.
    by_start: Option<Arc<Vec<Row>>>,
}

impl TimeIndex<'_> {
    fn is_complete(&self) -> bool {
        match &self.matching {
            Some(matching) => self.by_start.is_some() || matching.traces.is_empty(),
            None => self.by_start.is_some() && self.plan.passes_all,
        }
    }

    fn newest(&self, window: &RangeInclusive<u64>, top: &mut Top, cost: &mut Cost) {
        let rows = self.by_start.as_deref().map_or(&[][..], Vec::as_slice);
        let (from, until) = (top.options.from, top.until());
        let first = rows.partition_point(|row| {
            row.place.nanos > *window.end() || from.is_some_and(|from| row.place < from)
        });
        let matches = |row: &&Row| {
            let matching = self.matching.as_ref();
            row.end >= *window.start() && matching.is_none_or(|it| it.traces.contains(row.number))
        };
        let found = rows[first..]
            .iter()
            .take_while(|row| until.is_none_or(|until| row.place < until))
            .filter(matches)
            .take(top.options.limit as usize);
        top.add(found.map(|row| {
            cost.inspected_spans += u64::from(row.spans);
            cost.inspected_bytes += size_of::<Row>() as u64;
            row.place
        }));
    }
}

#[async_trait(?Send)]
impl Visitor for TimeIndex<'_> {
    async fn visit(&mut self, chunk: &mut dyn Chunk) -> Result<ControlFlow<()>, VisitError> {
        let columns = [Column::TraceStart, Column::TraceEnd];
        if self.matching.is_none() && !self.plan.passes_all {
            let matches = find(&self.plan.plan, chunk, &Scope::default(), breathe).await?;
            self.matching = Some(Arc::new(Matching {
                dedicated: Arc::clone(&self.dedicated),
                traces: traces_of(chunk.shape(), &matches.selection.spans),
            }));
        }
        if self.is_complete() {
            return Ok(ControlFlow::Continue(()));
        }
        chunk.load(&columns, None).await.map_err(VisitError::load)?;
        chunk.load_trace_ids().await.map_err(VisitError::load)?;
        let ids = chunk.trace_ids().unwrap_or_default();
        let mut rows = Vec::with_capacity(ids.len());
        if let [Some(starts), Some(ends)] = columns.map(|column| chunk.cells(&column)) {
            let all = (0..).zip(ids).map(|(number, &trace)| {
                let nanos = starts.bits_of(number);
                Row {
                    place: SortPosition { nanos, trace },
                    end: ends.bits_of(number).max(nanos),
                    number,
                    spans: chunk.shape().spans_of(number).len() as u32,
                }
            });
            rows.extend(all.filter(|row| row.spans > 0));
        }
        rows.sort_unstable_by_key(|row| row.place);
        self.by_start = Some(Arc::new(rows));
        Ok(ControlFlow::Continue(()))
    }
}

/// Evaluates any query on each chunk, and keeps the best places.
struct Scan<'j> {
    plan: &'j SearchPlan,
    /// Traces that are split, or are being redacted.
    excluded: Option<&'j ExcludedTraces>,
    top: Top,
    /// The traces of the next chunk that pass the filters, if the projection has found them.
    matching: Option<Bitmap>,
    parts: Vec<Part>,
    /// Of `parts`.
    memory: FoundMemory,
}

#[async_trait(?Send)]
impl Visitor for Scan<'_> {
    async fn visit(&mut self, chunk: &mut dyn Chunk) -> Result<ControlFlow<()>, VisitError> {
        let excluded = self.excluded;
        let is_split = |id: TraceId| excluded.is_some_and(|excluded| excluded.contains(&id));
        let among = self
            .matching
            .take()
            .map(|traces| chunk.shape().spans_of_all(&traces));
        let plan = if among.is_some() {
            &self.plan.unfiltered
        } else {
            &self.plan.plan
        };
        let scope = Scope {
            among: among.as_ref(),
            window: Some(self.plan.window.clone()),
            is_split: excluded.map(|_| &is_split as &dyn Fn(TraceId) -> bool),
            ..Scope::default()
        };
        let mut matches = find(plan, chunk, &scope, breathe).await?;
        let parts = size_of_val(&matches.split_parts[..]);
        self.memory.grows(parts).map_err(VisitError::Other)?;
        self.parts.append(&mut matches.split_parts);
        let spans = matches.selection.spans;
        if spans.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        let order = self.plan.options.order;
        let key = [match order {
            Order::Slowest => Column::Intrinsic(Intrinsic::TraceDuration),
            Order::Newest | Order::Any => Column::TraceStart,
        }];
        chunk.load(&key, None).await.map_err(VisitError::load)?;
        chunk.load_trace_ids().await.map_err(VisitError::load)?;
        let (nanos, ids) = (chunk.cells(&key[0]), chunk.trace_ids().unwrap_or_default());
        let place = |trace: u32| {
            Some(SortPosition {
                nanos: if order == Order::Any {
                    0
                } else {
                    nanos?.bits_of(trace)
                },
                trace: *ids.get(trace as usize)?,
            })
        };
        let traces = chunk.shape().traces_with(&spans);
        self.top.add(traces.filter_map(place));
        if order == Order::Any && self.top.until().is_some() {
            return Ok(ControlFlow::Break(()));
        }
        Ok(ControlFlow::Continue(()))
    }
}
