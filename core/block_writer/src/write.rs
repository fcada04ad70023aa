//! Writing a block from batches.

use std::ops::{Range, RangeInclusive};

use vivace_block::nested::{Child, NestedSets};
use vivace_boxed::boxed;
use vivace_model::{SpanBatch, TraceId, View};
use vivace_pause::{Pacer, Pause};

use crate::column::PageEnd;
use crate::file::{DataFile, Sums};
use crate::limits::{HALVED_TEXT_BYTES, PAGE_OWNERS, SHORT_LIVED_PAGE_OWNERS, SPANS_PER_PAUSE};
use crate::pool::{Numbers, Pool};
use crate::table::{Keys, Row, Tables};
use crate::trace::{Ahead, Contexts, Gathered, Groups, Merge, Source};
use crate::{Built, EncodeError, Options, Sink, WriteError};

/// Writes the spans as one block. A trace may be in several of the batches, and a span may be there several times: it is written once.
/// Equal batches in equal order make equal bytes.
///
/// `data.parquet` goes to the sink, chunk by chunk; the other objects are returned. Besides the batches, memory is needed for one encoded
/// row group, one page of each leaf, the place of each distinct text, and the footer. `pause` is awaited after every page and every few
/// spans.
///
/// # Errors
/// [`EncodeError::TraceTooLarge`] if the batches have to be split.
#[boxed]
pub async fn write_block(
    batches: &[SpanBatch],
    options: &Options,
    sink: &mut dyn Sink,
    pause: Pause,
) -> Result<Built, WriteError> {
    let mut pause = Pacer::new(pause, SPANS_PER_PAUSE);
    let (mut views, mut runs) = (
        Vec::with_capacity(batches.len()),
        Vec::with_capacity(batches.len()),
    );
    for view in batches.iter().map(SpanBatch::view) {
        runs.push(runs_within(&view, &options.traces));
        views.push(view);
        pause.step().await;
    }
    let traces = runs.iter().map(|runs| runs.len() as u64);
    let (mut file, leaves) = DataFile::new(options, traces.sum(), sink)?;
    let keys = Keys::new(options.format, &leaves.assigned);
    let mut pool = Pool::new();
    let service_name = keys.number(&mut pool);
    let mut sources = Vec::with_capacity(views.len());
    for view in &views {
        let numbers = Numbers::of(view, &mut pool, &mut pause).await;
        sources.push(Source::new(view, numbers));
    }
    let contexts = Contexts::find(&sources, &pool, service_name, &mut pause).await;
    let tables = Tables::new(options.format, &leaves.schema, &keys, &pool);
    let mut writer = Writer {
        file: &mut file,
        tables: tables.ok_or(EncodeError::Format(options.format))?,
        pool: &pool,
        owners: match options.is_short_lived {
            true => SHORT_LIVED_PAGE_OWNERS,
            false => PAGE_OWNERS,
        },
    };
    // Spans after which a row group ends in any case.
    let mut half = (options.is_short_lived && pool.exceeds(HALVED_TEXT_BYTES)).then(|| {
        views
            .iter()
            .map(|view| view.span_count() as u64)
            .sum::<u64>()
            / 2
    });

    let mut traces = Ahead::new(&sources, Merge::new(&sources, &runs));
    let mut fragments = Vec::new();
    let mut gathered = Gathered::default();
    let mut groups = Groups::default();
    let mut nested = NestedSets::default();
    let mut sums = Sums::default();
    let mut estimate = 0;
    let mut last = None;
    // What was stored before the row group.
    let mut earlier = 0;
    while let Some(id) = traces.next(&mut fragments) {
        sums.duplicates += gathered.collect(&sources, &fragments);
        groups.form(&gathered.spans, &contexts);
        let child = |place: u32| {
            let placed = &gathered.spans[place as usize];
            let parents = sources[placed.batch as usize].view.parent_span_ids();
            Child {
                parent_id: u64::from_be_bytes(parents.get(placed.row as usize)),
                kind: placed.kind,
            }
        };
        let nested = nested.compute(&gathered.by_id, child, |place| {
            let placed = &gathered.spans[place as usize];
            let durations = sources[placed.batch as usize].view.duration_nanos();
            (placed.start, durations.get(placed.row as usize))
        });
        let row = Row {
            id,
            sources: &sources,
            contexts: &contexts,
            gathered: &gathered,
            groups: &groups,
            nested,
            pool: &pool,
        };
        let limit = match gathered.spans.len() {
            // It can't be split.
            1 => u64::MAX,
            _ => options.bounds.row_bytes,
        };
        let before = pool.stored();
        let Some((cost, facts)) = writer.tables.push(row, limit, &mut pause).await else {
            return Err(EncodeError::TraceTooLarge { trace: id, limit }.into());
        };
        let texts = pool.stored() - earlier;
        sums.weigh(cost + pool.stored() - before, texts);
        writer.add_row(id, &mut pause).await?;
        sums.add(gathered.spans.len(), facts.start, facts.end);
        estimate += cost;
        last = Some(id);
        if estimate > options.row_group_bytes
            || texts > options.bounds.dictionary_bytes
            || half.is_some_and(|half| sums.spans + sums.duplicates >= half)
        {
            writer.end_row_group(id, &mut pause).await?;
            (estimate, last, earlier, half) = (0, None, pool.stored(), None);
        }
    }
    if let Some(last) = last {
        writer.end_row_group(last, &mut pause).await?;
    }
    file.finish(&sums).await
}

/// The numbers of a batch's traces that are among some IDs.
fn runs_within(view: &View<'_>, traces: &RangeInclusive<TraceId>) -> Range<usize> {
    let count_while = |holds: &dyn Fn(TraceId) -> bool| {
        let (mut low, mut high) = (0, view.trace_count());
        while low < high {
            let middle = low.midpoint(high);
            match holds(view.trace_run(middle).0) {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        low
    };
    count_while(&|id| id < *traces.start())..count_while(&|id| id <= *traces.end())
}

/// Row groups under construction.
struct Writer<'w, 'f, 'b> {
    file: &'w mut DataFile<'f>,
    tables: Tables<'b>,
    pool: &'w Pool<'b>,
    /// Of a page.
    owners: usize,
}

impl Writer<'_, '_, '_> {
    /// Counts the row that was put into the tables last.
    async fn add_row(&mut self, id: TraceId, pause: &mut Pacer) -> Result<(), EncodeError> {
        self.file.add_row(id);
        let mut end = PageEnd {
            press: &mut self.file.press,
            pool: self.pool,
            pause,
            rows: 0,
            owners: self.owners,
        };
        self.tables.end_row(&mut end).await
    }

    async fn end_row_group(&mut self, last: TraceId, pause: &mut Pacer) -> Result<(), WriteError> {
        let mut end = PageEnd {
            press: &mut self.file.press,
            pool: self.pool,
            pause,
            rows: 0,
            owners: self.owners,
        };
        self.tables.end_page(&mut end).await?;
        let chunks = self.tables.take(&mut end).await?;
        self.file.end_row_group(chunks, last, pause).await
    }
}
