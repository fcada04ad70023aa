//! Runs jobs on the projections of blocks.

mod causes;
mod ids;
mod metrics;
mod plan;
mod search;
mod tags;

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

use futures_util::future::{join, try_join_all};
use vivace_columns::{Chunk, LoadError};
use vivace_engine::EngineError;
use vivace_protocol::internal::{Cost, ScanReason};
use vivace_sidecar::Damaged;
use vivace_sidecar::projection::{
    Detail, Head, Index, Piece, ProjectionChunk, SectionReader, Segment, SegmentAt, SegmentScan,
    Unusable,
};

pub(in crate::query) use self::plan::ProjectionPlan;
use crate::query::masked::Shortcut;
use crate::query::plan::Kind;
use crate::query::room::ChunkRoom;
use crate::query::source::choice::BlockJob;
use crate::query::source::prune::{Candidates, row_groups_of};
use crate::query::walk::VisitError;
use crate::sidecar::Sidecar;
use crate::{Error, JobAnswer, Querier};

/// Why a job gets no answer from the projection.
pub(in crate::query) enum Fallback {
    Scan(ScanReason),
    Damaged(&'static str),
    /// A scan would fail too.
    Failed(Error),
}

impl From<ScanReason> for Fallback {
    fn from(reason: ScanReason) -> Self {
        Self::Scan(reason)
    }
}

impl From<Error> for Fallback {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl From<Damaged> for Fallback {
    fn from(Damaged(why): Damaged) -> Self {
        Self::Damaged(why)
    }
}

impl From<Unusable> for Fallback {
    fn from(unusable: Unusable) -> Self {
        match unusable {
            Unusable::LeftOut => ScanReason::ColumnLeftOut.into(),
            Unusable::TooManyColumns => ScanReason::TooLarge.into(),
            Unusable::Unreadable => ScanReason::Unreadable.into(),
            Unusable::Damaged(damaged) => damaged.into(),
        }
    }
}

impl From<EngineError> for Fallback {
    fn from(error: EngineError) -> Self {
        match error {
            // Which error comes first depends on the order of spans.
            EngineError::Query(_) => ScanReason::QueryError.into(),
            EngineError::Load(LoadError::Projection(why)) => Self::Damaged(why),
            EngineError::Load(_) => ScanReason::UnsupportedField.into(),
        }
    }
}

impl From<VisitError> for Fallback {
    fn from(error: VisitError) -> Self {
        match error {
            VisitError::Engine(error) => error.into(),
            VisitError::Other(error) => error.into(),
        }
    }
}

/// A job, and the segments that have its rows.
pub(in crate::query) struct ProjectionJob<'j> {
    querier: &'j Querier,
    block: BlockJob<'j>,
    plan: &'j ProjectionPlan,
    sidecar: &'j Sidecar<'j>,
    index: &'j Index,
    /// Counted from the start of the block.
    rows: Range<u32>,
    segments: &'j [SegmentAt],
    /// Without the reads of the sidecar.
    pub cost: Cell<Cost>,
}

impl<'j> ProjectionJob<'j> {
    /// None: some of the job's rows are in no segment.
    pub fn new(
        querier: &'j Querier,
        block: BlockJob<'j>,
        plan: &'j ProjectionPlan,
        sidecar: &'j Sidecar<'j>,
        index: &'j Index,
    ) -> Option<Self> {
        let (rows, segments) = index.covering(row_groups_of(block.part, index.row_groups()))?;
        Some(Self {
            querier,
            block,
            plan,
            sidecar,
            index,
            rows,
            segments,
            cost: Cell::default(),
        })
    }

    pub async fn answer(&self) -> Result<JobAnswer, Fallback> {
        match &self.block.plan.kind {
            Kind::Metrics(plan) => self.count(plan).await,
            Kind::Tags(plan) => self.tag_values(plan).await,
            Kind::Causes(plan) => self.rare_operations(plan).await,
            Kind::Search(_) => Err(ScanReason::QueryType.into()),
        }
    }

    fn add_cost(&self, mut more: Cost) {
        more.add(self.cost.get());
        self.cost.set(more);
    }

    /// Returns the segments that the value index does not rule out. The first one's head is read in the same round trip.
    async fn candidate_segments(&self) -> Vec<&'j SegmentAt> {
        let (
            BlockJob {
                job,
                plan,
                meta,
                part,
            },
            mut cost,
        ) = (self.block, Cost::default());
        let head = async {
            self.sidecar
                .decoded::<Head>(self.segments.first()?.head())
                .await
        };
        let (candidates, _) = join(
            self.querier.candidates(job, plan, meta, part, &mut cost),
            head,
        )
        .await;
        self.add_cost(cost);
        candidates.map_or_else(Vec::new, |candidates| self.segments_among(&candidates))
    }

    fn segments_among(&self, candidates: &Candidates<'_>) -> Vec<&'j SegmentAt> {
        let segments = self.segments.iter();
        segments
            .filter(|at| candidates.overlap_in_block(&self.index.group_starts, &at.rows))
            .collect()
    }

    /// Reads a segment's head, and then the directories of the query's columns.
    async fn open(&self, at: &SegmentAt) -> Result<Segment, Fallback> {
        let head = self
            .sidecar
            .decoded(at.head())
            .await
            .ok_or(ScanReason::Unreadable)?;
        Ok(Segment::open(at, head, &self.plan.looked, self.sidecar).await?)
    }

    /// Opens some segments side by side.
    async fn open_all(&self, segments: &[&SegmentAt]) -> Result<Vec<Segment>, Fallback> {
        try_join_all(segments.iter().map(|at| self.open(at))).await
    }

    /// Waits for memory, and reads the pages that can match.
    async fn fetch<'s>(
        &self,
        segment: &'s Segment,
        detail: Detail,
    ) -> Result<(SegmentScan<'s>, Rc<ChunkRoom>), Fallback> {
        let mut scan = SegmentScan::new(
            segment,
            self.plan.pages(segment),
            detail,
            self.sidecar.gap_bytes(),
        )?;
        let directories = segment.directory_bytes() as u64;
        let bytes = scan.memory_bytes() + directories;
        let room = self.querier.gate().enter_with_bytes(bytes).await;
        if !room.grow(bytes) {
            // A scan can do with less.
            return Err(ScanReason::TooLarge.into());
        }
        scan.fetch(self.sidecar).await?;
        self.add_cost(Cost {
            inspected_bytes: scan.stored_bytes() + directories,
            ..Cost::default()
        });
        Ok((scan, room))
    }

    /// Shows a visitor the spans of a chunk that the reader may see.
    async fn visit_visible(
        &self,
        visitor: &mut dyn Shortcut,
        chunk: &mut dyn Chunk,
    ) -> Result<(), Fallback> {
        let Some(mask) = &self.block.plan.mask else {
            return Ok(visitor.visit(chunk).await.map(drop)?);
        };
        let visible = mask.visible(chunk, vivace_shards::breathe).await?;
        if !visible.is_empty() {
            visitor.in_place(chunk, visible).await?;
        }
        Ok(())
    }

    /// Opens a chunk, and counts its spans as inspected.
    async fn chunk<'c>(
        &self,
        scan: &'c SegmentScan<'c>,
        pieces: &'c [Piece],
    ) -> Result<ProjectionChunk<'c>, Fallback> {
        vivace_shards::breathe().await;
        let (chunk, mut cost) = (ProjectionChunk::new(scan, pieces)?, Cost::default());
        cost.inspected_spans = chunk.shape().spans().into();
        cost.sources.projection_spans = cost.inspected_spans;
        self.add_cost(cost);
        Ok(chunk)
    }
}
