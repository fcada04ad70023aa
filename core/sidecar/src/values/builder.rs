//! Builds the filters of granules, and interleaves those of a segment.

use std::sync::Arc;

use vivace_block_reader::{OpenBlock, Ranges};
use vivace_columns::Chunk;
use vivace_pause::Pause;

use super::collector::{Collector, RANGES};
use super::filter::{BUCKETS, Coding};
use super::index::{Granule, SEGMENT_GRANULES, Segment, put_varint};
use super::limits::{
    BYTES_PER_GRANULE, BYTES_PER_SPAN, GRANULE_HASHES, GRANULE_SPANS, PAGE_BYTES, PERCENT_OF_DATA,
    SEGMENT_BYTES,
};
use super::term::{CLASSES, Term};
use super::{INDEX, pages_of};
use crate::{ChunkAt, Failure, SectionBuilder, SectionId, Sections, rice};

/// Builds the value index of a block. Its memory does not depend on the size of the block.
#[derive(Default)]
pub struct ValuesBuilder {
    collector: Collector,
    /// The rows and spans that the collector has seen.
    open: Option<(ChunkAt, u64)>,
    /// Stored, in the current row group.
    bytes_per_row: u64,
    /// Of the current segment.
    filters: Vec<Filter>,
    segments: usize,
    /// The encoded segments so far.
    index: Vec<u8>,
}

/// The filter of a granule, coded range by range.
pub(super) struct Filter {
    granule: Granule,
    ranges: Vec<Vec<u8>>,
}

impl Filter {
    pub async fn new(
        at: ChunkAt,
        budget_bytes: u64,
        mut terms: [Vec<Term>; RANGES],
        pause: Pause,
    ) -> Self {
        let mut counts = [0; CLASSES];
        for terms in &mut terms {
            terms.sort_unstable();
            terms.dedup();
            terms.iter().for_each(|term| counts[term.class()] += 1);
            pause().await;
        }
        let coding = Coding::choose(&counts, budget_bytes);
        let mut ranges = Vec::with_capacity(RANGES);
        for (range, terms) in terms.into_iter().enumerate() {
            let mut bytes = Vec::new();
            coding.encode(&terms, coding.values_of(range, RANGES).start, &mut bytes);
            bytes.shrink_to_fit();
            ranges.push(bytes);
            pause().await;
        }
        let granule = Granule {
            row_group: at.row_group as u32,
            rows: at.rows,
            coding,
        };
        Self { granule, ranges }
    }

    fn bytes(&self) -> usize {
        self.ranges.iter().map(Vec::len).sum()
    }

    /// Ascending.
    fn values(&self) -> impl Iterator<Item = u64> {
        let coding = self.granule.coding;
        let ranges = self.ranges.iter().enumerate();
        ranges.flat_map(move |(at, bytes)| coding.decode(bytes, coding.values_of(at, RANGES).start))
    }
}

/// The pages of a segment. Each has, for every filter, the length and the Rice code of its values on the page.
pub(super) async fn interleave(
    filters: Vec<Filter>,
    section: SectionId,
    pause: Pause,
) -> (Segment, Vec<u8>) {
    let size: usize = filters.iter().map(Filter::bytes).sum();
    let pages = size.div_ceil(PAGE_BYTES).next_power_of_two();
    let pages = pages.min(BUCKETS as usize);
    let mut bytes = Vec::with_capacity(size + pages * filters.len() * 4);
    let (mut offsets, mut part) = (Vec::from([0]), Vec::new());
    let mut values: Vec<_> = filters.iter().map(|one| one.values().peekable()).collect();
    for page in 0..pages {
        for (filter, values) in filters.iter().zip(&mut values) {
            let coding = filter.granule.coding;
            let range = coding.values_of(page, pages);
            let on_page = std::iter::from_fn(|| values.next_if(|value| *value < range.end));
            part.clear();
            rice::encode(on_page, range.start, coding.bits, &mut part);
            put_varint(part.len() as u32, &mut bytes);
            bytes.extend_from_slice(&part);
        }
        offsets.push(bytes.len() as u32);
        pause().await;
    }
    let segment = Segment {
        section,
        granules: filters.iter().map(|one| one.granule.clone()).collect(),
        offsets,
    };
    (segment, bytes)
}

impl ValuesBuilder {
    async fn end_granule(&mut self, out: &mut Sections, pause: Pause) {
        let Some((at, spans)) = self.open.take() else {
            return;
        };
        let stored = self.bytes_per_row.saturating_mul(at.rows.len() as u64);
        let budget =
            (spans * BYTES_PER_SPAN).max(stored / 100 * PERCENT_OF_DATA) + BYTES_PER_GRANULE;
        let terms = std::mem::take(&mut self.collector.ranges);
        self.filters
            .push(Filter::new(at, budget, terms, pause).await);
        if self.filters.len() == SEGMENT_GRANULES || self.filter_bytes() >= SEGMENT_BYTES {
            self.end_segment(out, pause).await;
        }
    }

    async fn end_segment(&mut self, out: &mut Sections, pause: Pause) {
        if self.filters.is_empty() {
            return;
        }
        let filters = std::mem::take(&mut self.filters);
        let (segment, pages) = interleave(filters, pages_of(self.segments), pause).await;
        segment.encode(&mut self.index);
        out.push(segment.section, &pages);
        self.segments += 1;
    }

    fn filter_bytes(&self) -> usize {
        self.filters.iter().map(Filter::bytes).sum()
    }
}

impl SectionBuilder for ValuesBuilder {
    async fn start_row_group(
        &mut self,
        block: &Arc<OpenBlock>,
        row_group: usize,
        _: &dyn Ranges,
        _: Pause,
    ) -> Result<(), Failure> {
        let group = &block.row_groups()[row_group];
        let bytes = group.chunks.iter().map(|chunk| chunk.bytes);
        self.bytes_per_row = bytes.fold(0, u64::saturating_add) / u64::from(group.rows.max(1));
        Ok(())
    }

    async fn chunk(
        &mut self,
        at: &ChunkAt,
        chunk: &mut dyn Chunk,
        out: &mut Sections,
        pause: Pause,
    ) -> Result<(), Failure> {
        self.collector.add_chunk(chunk, pause).await?;
        let (granule, spans) = self.open.get_or_insert_with(|| (at.clone(), 0));
        granule.rows.end = at.rows.end;
        *spans += u64::from(chunk.shape().spans());
        if *spans >= GRANULE_SPANS || self.collector.len() >= GRANULE_HASHES {
            self.end_granule(out, pause).await;
        }
        Ok(())
    }

    async fn end_row_group(&mut self, _: usize, out: &mut Sections, pause: Pause) {
        self.end_granule(out, pause).await;
    }

    async fn finish(mut self, out: &mut Sections, pause: Pause) {
        self.end_segment(out, pause).await;
        out.push_inline(INDEX, &self.index);
    }

    fn memory_bytes(&self) -> usize {
        // Twice the filters: ending a segment copies them.
        self.collector.memory_bytes() + 2 * self.filter_bytes() + self.index.capacity()
    }
}
