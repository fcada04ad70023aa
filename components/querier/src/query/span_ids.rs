//! Which spans a block has of some traces.

use std::ops::ControlFlow;
use std::sync::Arc;

use async_trait::async_trait;
use vivace_block::BlockMeta;
use vivace_block_reader::OpenBlock;
use vivace_columns::{Bitmap, Chunk, Column, in_both, known_kind};
use vivace_model::{Identity, TraceId};
use vivace_protocol::internal::Cost;
use vivace_traceql::Intrinsic;

use super::source::prune::Candidates;
use super::split::ids::Rows;
use super::walk::{VisitError, Visitor};
use crate::Error;
use crate::FoundMemory;
use crate::Querier;
use crate::limits::LATE_ID_PAGES;

/// The contents of spans without times are not read, so all of these with one ID and kind are equal.
type Span = (TraceId, Identity);

impl Querier {
    /// `traces` ascending.
    pub(super) async fn span_ids(
        &self,
        tenant: &Arc<str>,
        meta: &Arc<BlockMeta>,
        traces: &[TraceId],
    ) -> Result<Vec<Span>, Error> {
        let mut listing = Listing {
            traces,
            spans: Vec::new(),
            memory: FoundMemory::default(),
        };
        let rows = self.rows(tenant, meta);
        let open = self.open_block(tenant, meta, &rows).await;
        let open = self.judged(meta, open).await?;
        let (candidates, cost) = (
            Candidates::of_slice(rows_to_read(&open, traces)),
            &mut Cost::default(),
        );
        self.walk_candidates(tenant, meta, ((0, 1), &candidates), &mut listing, cost)
            .await?;
        Ok(listing.spans)
    }
}

/// The pages of trace IDs that can have the traces, or their whole row group if they are many. One late span must not decode a
/// quarter of a million others, and leave them in the cache.
fn rows_to_read(open: &OpenBlock, traces: &[TraceId]) -> Vec<Rows> {
    let mut all = Vec::new();
    for (number, group) in open.row_groups().iter().enumerate() {
        match group.rows_with_any(traces) {
            pages if pages.len() > LATE_ID_PAGES => all.push((number, 0..group.rows)),
            pages => all.extend(pages.into_iter().map(|rows| (number, rows))),
        }
    }
    all
}

struct Listing<'t> {
    traces: &'t [TraceId],
    spans: Vec<Span>,
    memory: FoundMemory,
}

#[async_trait(?Send)]
impl Visitor for Listing<'_> {
    fn only(&self) -> Option<&[TraceId]> {
        Some(self.traces)
    }

    async fn visit(&mut self, chunk: &mut dyn Chunk) -> Result<ControlFlow<()>, VisitError> {
        chunk.load_trace_ids().await.map_err(VisitError::load)?;
        let found: Vec<_> = in_both(chunk.trace_ids().unwrap_or_default(), self.traces).collect();
        if found.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        let mut keep = Bitmap::empty(chunk.shape().traces());
        found.iter().for_each(|(trace, _)| keep.insert(*trace));
        let columns = [
            Column::Intrinsic(Intrinsic::SpanId),
            Column::Intrinsic(Intrinsic::Kind),
            Column::SpanStart,
            Column::Intrinsic(Intrinsic::Duration),
        ];
        chunk
            .load(&columns, Some(&keep))
            .await
            .map_err(VisitError::load)?;
        if let [Some(ids), Some(kinds), Some(starts), Some(durations)] =
            columns.map(|column| chunk.cells(&column))
        {
            for (trace, wanted) in found {
                let (spans, trace) = (chunk.shape().spans_of(trace), self.traces[wanted as usize]);
                self.memory
                    .grows(spans.len() * size_of::<Span>())
                    .map_err(VisitError::Other)?;
                self.spans.extend(spans.map(|span| {
                    let kind = known_kind(kinds.bits_of(span) as i32);
                    let times = (starts.bits_of(span), durations.bits_of(span));
                    (trace, Identity::new(ids.bits_of(span), kind, times, || 0))
                }));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}
