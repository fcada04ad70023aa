//! Goes through the sources of a trace in the order in which spans move: to build its skeleton, or to confirm a cached one.

use std::cell::RefCell;
use std::hash::{BuildHasher as _, Hash};
use std::sync::Arc;

use foldhash::quality::FixedState;
use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use vivace_block::{BlockMeta, Countable};
use vivace_messages::{FragmentSink, Origin, block_error};
use vivace_protocol::internal::{BlockLookup, Gaps, LiveData};
use vivace_protocol::trace::Fragment;
use vivace_querier::{BuiltSkeleton, Collector, Place};
use vivace_query_frontend::{LookupMode, Recent, TraceSourceError};
use vivace_shards::breathe;
use vivace_shards::memory::Kind;

use super::Lookup;
use crate::traces::without_bucket;

/// Blocks whose columns are in memory at once.
const BLOCKS_AT_ONCE: usize = 4;

const ROWS_PER_BREATH: usize = 8192;

/// What the sources said.
#[derive(Default)]
pub(super) struct SourceState {
    pub gaps: Gaps,
    pub outage: Option<TraceSourceError>,
    fingerprint: u64,
    places: Vec<(usize, Place)>,
    /// By caller.
    logs: Vec<Vec<LiveData>>,
    /// Live stores have other records than those of the cached skeleton.
    has_other_records: bool,
}

impl SourceState {
    /// Whether the skeleton that it has built may be cached.
    pub fn is_complete(&self, built: &BuiltSkeleton) -> bool {
        let mut gaps = self.gaps.clone();
        gaps.forget_limited();
        gaps.is_empty() && built.skeleton.span_count() > 0
    }

    /// Adds to the fingerprint, in any order.
    fn note(&mut self, what: impl Hash) {
        self.fingerprint = (self.fingerprint).wrapping_add(FixedState::default().hash_one(what));
    }

    fn add_place(&mut self, caller: usize, place: Place) -> Result<u16, TraceSourceError> {
        let number = u16::try_from(self.places.len()).map_err(|_| {
            TraceSourceError::Failed(format!("the trace is in more than {} blocks", u16::MAX))
        })?;
        self.places.push((caller, place));
        Ok(number)
    }
}

#[derive(Clone, Copy)]
enum Purpose<'p> {
    Build(&'p Collector),
    Confirm(&'p BuiltSkeleton),
}

/// Takes spans that have no offset or block to be known by, so that they are part of the fingerprint themselves.
struct FingerprintSink<'l> {
    survey: &'l mut SourceState,
    purpose: Purpose<'l>,
    caller: usize,
    /// Of live data, samplers and the external endpoint.
    places: [Option<u16>; 3],
}

impl FingerprintSink<'_> {
    async fn add(&mut self, place: Place, fragments: &[Fragment]) -> Result<(), TraceSourceError> {
        let source = match place {
            Place::Live => 0,
            Place::Samplers => 1,
            _ => 2,
        };
        for Fragment { batch, rows } in fragments {
            let view = batch.view();
            for first in rows.clone().step_by(ROWS_PER_BREATH) {
                for row in first..rows.end.min(first + ROWS_PER_BREATH) {
                    self.survey.note((self.caller, source, view.identity(row)));
                }
                breathe().await;
            }
        }
        let (Purpose::Build(collector), false) = (self.purpose, fragments.is_empty()) else {
            return Ok(());
        };
        let number = match self.places[source] {
            Some(number) => number,
            None => self.survey.add_place(self.caller, place)?,
        };
        self.places[source] = Some(number);
        let added = collector.add_fragments(fragments, number, source > 0).await;
        added.map_err(|error| block_error(&error))
    }
}

impl FragmentSink for FingerprintSink<'_> {
    fn take(
        &mut self,
        origin: Origin,
        fragments: Vec<Fragment>,
    ) -> LocalBoxFuture<'_, Result<(), TraceSourceError>> {
        let place = match origin {
            Origin::Stored => Place::Live,
            Origin::Unsampled => Place::Samplers,
        };
        async move { self.add(place, &fragments).await }.boxed_local()
    }

    /// Records are known by their offsets, so a cached skeleton needs only those behind what it has read.
    fn first_offset(&mut self, live: &LiveData, commit: u64) -> Option<u64> {
        let (number, partition) = (self.caller, end_of(live).0);
        self.survey.note((number, partition, live.log));
        self.survey.logs[number].push(live.clone());
        let Purpose::Confirm(cached) = self.purpose else {
            return Some(commit);
        };
        // Records below a commit are in blocks, or have been redacted.
        self.survey.has_other_records |= cached.places.iter().any(|(caller, place)| {
            matches!(place, Place::Records(live, from) if (*caller, end_of(live).0) == (number, partition) && *from < commit)
        });
        let mut ends = cached.logs[number].iter().map(end_of);
        Some(
            ends.find(|end| end.0 == partition)
                .map_or(commit, |end| end.1.max(commit)),
        )
    }

    fn take_records(
        &mut self,
        live: &LiveData,
        from: u64,
        fragments: Vec<Fragment>,
    ) -> LocalBoxFuture<'_, Result<(), TraceSourceError>> {
        let place = Place::Records(live.clone(), from);
        async move {
            match self.purpose {
                _ if fragments.is_empty() => {}
                Purpose::Confirm(_) => self.survey.has_other_records = true,
                Purpose::Build(collector) => {
                    let place = self.survey.add_place(self.caller, place)?;
                    let added = collector.add_fragments(&fragments, place, false).await;
                    added.map_err(|error| block_error(&error))?;
                }
            }
            Ok(())
        }
        .boxed_local()
    }
}

/// The partition and the end of the one range that live stores are asked for.
fn end_of(live: &LiveData) -> (u32, u64) {
    live.ranges
        .first()
        .map_or((0, 0), |range| (range.partition, range.to))
}

impl Lookup {
    pub(super) async fn build(
        &self,
    ) -> Result<(Arc<BuiltSkeleton>, SourceState), TraceSourceError> {
        let (mut collector, mut survey) = (Collector::default(), SourceState::default());
        for (number, caller) in self.callers.iter().enumerate() {
            collector
                .begin(caller)
                .map_err(|error| block_error(&error))?;
            let purpose = Purpose::Build(&collector);
            self.survey(number, purpose, &mut survey).await?;
        }
        let (skeleton, memory) = collector
            .finish()
            .await
            .map_err(|error| block_error(&error))?;
        let built = BuiltSkeleton {
            skeleton,
            // It may stay in the cache, where it must not use up the floor of lookups.
            memory: memory.into_kind(Kind::Retained),
            places: std::mem::take(&mut survey.places),
            fingerprint: survey.fingerprint,
            logs: std::mem::take(&mut survey.logs),
        };
        Ok((Arc::new(built), survey))
    }

    /// None: the skeleton is stale.
    pub(super) async fn confirm(
        &self,
        cached: &BuiltSkeleton,
    ) -> Result<Option<SourceState>, TraceSourceError> {
        let mut survey = SourceState::default();
        for number in 0..self.callers.len() {
            let purpose = Purpose::Confirm(cached);
            self.survey(number, purpose, &mut survey).await?;
        }
        let is_same = survey.fingerprint == cached.fingerprint && !survey.has_other_records;
        Ok(is_same.then_some(survey))
    }

    /// The sources of one tenant.
    async fn survey(
        &self,
        number: usize,
        purpose: Purpose<'_>,
        survey: &mut SourceState,
    ) -> Result<(), TraceSourceError> {
        let (caller, mode) = (self.callers[number].before_mask(), self.params.mode);
        let is_hidden = self.is_hidden(&caller)?;
        let has_recent = matches!(mode, LookupMode::All | LookupMode::Recent);
        survey.note((number, is_hidden, has_recent));
        survey.logs.push(Vec::new());
        let without_bucket = without_bucket(&self.traces.redactions);
        without_bucket
            .iter()
            .for_each(|gaps| survey.gaps.merge(gaps));
        if is_hidden {
            return Ok(());
        }
        let mut sink = FingerprintSink {
            survey: &mut *survey,
            purpose,
            caller: number,
            places: [None; 3],
        };
        sink.add(Place::External, &self.external[number]).await?;
        let (mut recent, blocks) = match has_recent {
            true => {
                (self.traces)
                    .walk_recent(&caller, self.params.trace_id, &mut sink)
                    .await?
            }
            false => (Recent::default(), None),
        };
        let blocks = blocks.map_or_else(|| self.traces.blocks(&caller), Ok)?;
        if self.callers[number].policy.is_restricted() {
            recent.gaps.forget_limited();
        }
        survey.gaps.merge(&recent.gaps);
        survey.outage = survey.outage.take().or(recent.outage);
        match mode {
            _ if without_bucket.is_some() || recent.gaps.has_all_blocks() => Ok(()),
            LookupMode::All | LookupMode::Blocks => {
                let read = self.survey_blocks(number, purpose, &blocks, survey);
                self.traces.timeout.bound(read).await
            }
            LookupMode::Recent | LookupMode::External => Ok(()),
        }
    }

    async fn survey_blocks(
        &self,
        number: usize,
        purpose: Purpose<'_>,
        blocks: &Countable,
        survey: &mut SourceState,
    ) -> Result<(), TraceSourceError> {
        let (querier, tenant) = (&self.traces.querier, &self.callers[number].tenant);
        let lookup = BlockLookup {
            trace_id: self.params.trace_id,
            blocks: self.params.block_start..=self.params.block_end,
            start_seconds: self.params.start_seconds,
            end_seconds: self.params.end_seconds,
        };
        let unreadable = querier.unreadable(tenant, |id| lookup.blocks.contains(&id.as_u128()));
        survey.gaps.merge(&unreadable);
        let metas = querier.blocks_of_trace(tenant, blocks, &lookup).await;
        let mut places: Vec<(Arc<BlockMeta>, u16)> = Vec::new();
        for meta in metas.map_err(|error| block_error(&error))? {
            survey.note((number, meta.block_id));
            let place = survey.add_place(number, Place::Block(Arc::clone(&meta)))?;
            places.push((meta, place));
        }
        let Purpose::Build(collector) = purpose else {
            return Ok(());
        };
        let (trace, gaps) = (lookup.trace_id, RefCell::new(&mut survey.gaps));
        let reads = stream::iter(places).map(async |(meta, place): (Arc<BlockMeta>, u16)| {
            let read = querier
                .collect_block(collector, tenant, &meta, trace, place)
                .await;
            read.or_else(|error| error.into_gap(&mut gaps.borrow_mut()).map(drop))
        });
        let read = reads
            .buffer_unordered(BLOCKS_AT_ONCE)
            .try_collect::<()>()
            .await;
        read.map_err(|error| block_error(&error))
    }
}
