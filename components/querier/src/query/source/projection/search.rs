//! Finds the rows that match a search in the projection. Their results are then read from the block.

use std::ops::RangeInclusive;
use std::sync::Arc;

use vivace_columns::{Bitmap, Chunk, Column};
use vivace_engine::{Dedicated, EngineError, Scope, find};
use vivace_protocol::internal::{Cost, ScanReason};
use vivace_sidecar::projection::{Detail, Piece, ProjectionChunk, SECOND, SegmentAt};

use super::{Fallback, ProjectionJob};
use crate::cache::KeptPart;
use crate::query::Derived;
use crate::query::search::SearchPlan;
use crate::query::source::choice::{BlockJob, Choice};
use crate::query::source::prune::Candidates;
use crate::{Error, Querier};

/// The traces of a segment that pass a query's filters, whatever their times.
struct SegmentMatches {
    dedicated: Arc<Dedicated>,
    /// The row of each in the block, and the start of one of its spans, rounded up to a second.
    traces: Vec<(u32, u64)>,
    /// What was inspected to find them.
    cost: Cost,
}

impl Querier {
    /// Returns the rows of each of a job's row groups that pass the filters and may overlap a window. None: the job has to scan.
    pub(in crate::query) async fn matching_rows(
        &self,
        block: BlockJob<'_>,
        search: &SearchPlan,
        (candidates, window): (&Candidates<'_>, &RangeInclusive<u64>),
        cost: &mut Cost,
    ) -> Result<Option<Vec<(usize, Bitmap)>>, Error> {
        let choice = match candidates.are_needles {
            true => Choice::Scan(ScanReason::RareValue),
            false => self.choose(block, false, cost).await,
        };
        let rows = Box::pin(self.on_projection(block, choice, cost, async |job| {
            job.matching_rows(search, candidates, window).await
        }))
        .await?;
        Ok(rows.map_err(|reason| self.count_scan(reason, cost)).ok())
    }
}

impl ProjectionJob<'_> {
    async fn matching_rows(
        &self,
        search: &SearchPlan,
        candidates: &Candidates<'_>,
        window: &RangeInclusive<u64>,
    ) -> Result<Vec<(usize, Bitmap)>, Fallback> {
        let (starts, mut groups) = (&self.index.group_starts, Vec::<(usize, Bitmap)>::new());
        for at in self.segments_among(candidates) {
            let near = window.start().saturating_sub(at.reach)
                ..=window.end().saturating_add(at.reach).saturating_add(SECOND);
            let matches = self.cached_matches(search, at).await?;
            for (row, _) in matches
                .traces
                .iter()
                .filter(|(row, start)| self.rows.contains(row) && near.contains(start))
            {
                if groups
                    .last()
                    .is_none_or(|(group, _)| starts[group + 1] <= *row)
                {
                    let group = starts.partition_point(|start| start <= row) - 1;
                    groups.push((group, Bitmap::empty(starts[group + 1] - starts[group])));
                }
                if let Some((group, rows)) = groups.last_mut() {
                    rows.insert(row - starts[*group]);
                }
            }
        }
        Ok(groups)
    }

    /// The jobs of a search are not aligned with segments, so those that share one evaluate it once. Each counts its share as inspected.
    async fn cached_matches(
        &self,
        search: &SearchPlan,
        at: &SegmentAt,
    ) -> Result<Arc<SegmentMatches>, Fallback> {
        let BlockJob { job, meta, .. } = self.block;
        let key = Derived::MatchingRows(at.number, Arc::clone(&search.query))
            .of(&job.caller.tenant, meta.block_id);
        let cached = self
            .querier
            .caches()
            .parts
            .get_or_insert_async(&key, async {
                let matches = match self.matches(search, at).await {
                    Err(Fallback::Scan(
                        reason @ (ScanReason::QueryError | ScanReason::ColumnLeftOut),
                    )) => return Ok(KeptPart::Derived(Arc::new(reason), search.query.len())),
                    other => other?,
                };
                let bytes = size_of_val(&matches.traces[..]) + search.query.len();
                Ok::<_, Fallback>(KeptPart::Derived(matches, bytes))
            });
        let cached = match cached.await? {
            KeptPart::Derived(matches, _) => match matches.downcast::<ScanReason>() {
                Ok(reason) => return Err((*reason).into()),
                Err(matches) => matches.downcast::<SegmentMatches>().ok(),
            },
            _ => None,
        };
        let matches = match cached.filter(|matches| matches.dedicated == job.dedicated) {
            Some(matches) => matches,
            None => self.matches(search, at).await?,
        };
        let own = (at.rows.start.max(self.rows.start)..at.rows.end.min(self.rows.end)).len() as u64;
        let mut cost = matches.cost;
        for count in [
            &mut cost.inspected_bytes,
            &mut cost.inspected_spans,
            &mut cost.sources.projection_spans,
        ] {
            *count = (*count * own).div_ceil(at.rows.len().max(1) as u64);
        }
        self.add_cost(cost);
        Ok(matches)
    }

    async fn matches(
        &self,
        search: &SearchPlan,
        at: &SegmentAt,
    ) -> Result<Arc<SegmentMatches>, Fallback> {
        let (before, segment) = (self.cost.take(), self.open(at).await?);
        let (mut scan, _room) = self.fetch(&segment, Detail::None).await?;
        let mut matched = Vec::new();
        let (mut seen, mut traces) = (Bitmap::empty(at.rows.len() as u32), Vec::new());
        for pieces in scan.divide(&scan.pieces(std::slice::from_ref(&at.rows))?) {
            let mut chunk = self.chunk(&scan, pieces).await?;
            let spans = find(
                &search.plan,
                &mut chunk,
                &Scope::default(),
                vivace_shards::breathe,
            )
            .await?
            .selection
            .spans;
            matched.extend(Piece::selected(pieces, &spans));
        }
        scan.fetch_seconds(&matched, self.sidecar).await?;
        for pieces in scan.divide(&matched) {
            vivace_shards::breathe().await;
            let mut chunk = ProjectionChunk::new(&scan, pieces)?;
            chunk
                .load(&[Column::SpanStart], None)
                .await
                .map_err(EngineError::Load)?;
            let (rows, starts) = (chunk.rows(), chunk.cells(&Column::SpanStart));
            for (span, &row) in (0..).zip(rows) {
                if at.rows.contains(&row) && !seen.contains(row - at.rows.start) {
                    seen.insert(row - at.rows.start);
                    traces.extend(starts.map(|starts| (row, starts.bits_of(span))));
                }
            }
        }
        traces.sort_unstable_by_key(|(row, _)| *row);
        traces.shrink_to_fit();
        Ok(Arc::new(SegmentMatches {
            dedicated: Arc::clone(&self.block.job.dedicated),
            traces,
            cost: self.cost.replace(before),
        }))
    }
}
