//! Chooses the tiers and streams that fit into a block's budget, and encodes them.

use vivace_pause::Pause;

use super::cells::{CellTable, PENDING};
use super::limits::{
    BASE_BYTES, BYTES_PER_TEN_SPANS, CELLS, COARSER_FINE_TIER_RATIO, COARSER_TIER_RATIO,
    FINE_BYTES_PER_TEN_SPANS, FINE_CELLS, PAGE_CELLS, PAUSE_EVERY, SERIES,
};
use super::page::{Merged, PageWriter, Stream};
use super::summary;
use super::table::Table;
use crate::lanes::Packer;

/// A sort key has the interval, the series and the number of a cell.
const CELL_BITS: u32 = 19;
const _: () = assert!(
    CELLS <= FINE_CELLS
        && FINE_CELLS + PENDING <= 1 << CELL_BITS
        && SERIES <= 1 << (32 - CELL_BITS)
);

/// Rarely more than this is needed for the rows of a cell.
const ROW_BYTES: usize = 5;

/// A tier before it is placed in its section.
pub(super) struct EncodedTier {
    pub seconds: u32,
    /// First and last interval, and where the page ends in each stream.
    pub pages: Vec<(u32, u32, [usize; 4])>,
    /// By `Stream`.
    pub streams: [Option<Vec<u8>>; 4],
}

/// The summary and the pages. None: nothing fits.
pub(super) async fn encode(mut table: Table, pause: Pause) -> Option<(Vec<u8>, Vec<u8>)> {
    std::iter::once(&mut table.cells)
        .chain(&mut table.fine)
        .for_each(CellTable::flush);
    let mut packer = Packer::new()?;
    let typical = typical_buckets(&table, pause).await;
    let (mut head, mut pages) = (Vec::new(), Vec::new());
    summary::put_series(&table, &typical, &mut packer, &mut head);
    let budgets = [BYTES_PER_TEN_SPANS, FINE_BYTES_PER_TEN_SPANS];
    let budgets = budgets.map(|bytes| (table.spans * bytes / 10 + BASE_BYTES) as usize);
    for (cells, budget) in std::iter::once(table.cells).chain(table.fine).zip(budgets) {
        let left = budget.saturating_sub(head.len() + pages.len());
        let tiers = encode_tiers(cells, &typical, left, &mut packer, pause).await;
        let Some(tiers) = tiers.filter(|tiers| !tiers.is_empty()) else {
            break;
        };
        summary::put_tiers(&tiers, &mut packer, &mut head);
        for stream in tiers.iter().flat_map(|tier| tier.streams.iter().flatten()) {
            pages.extend_from_slice(stream);
        }
    }
    (!pages.is_empty()).then_some((head, pages))
}

/// Each stream is stored at the finest resolution at which it fits. Coarser tiers follow where they make long ranges much cheaper.
async fn encode_tiers(
    mut table: CellTable,
    typical: &[u8],
    mut left: usize,
    packer: &mut Packer,
    pause: Pause,
) -> Option<Vec<EncodedTier>> {
    let (mut tiers, is_fine) = (Vec::new(), table.is_fine);
    // The streams that no tier has yet, and the cells of the last tier.
    let (mut missing, mut last_cells) = (Stream::ALL.to_vec(), 0);
    missing.retain(|stream| !is_fine || *stream == Stream::Histograms);
    while table.len() > 0 {
        let cells = table.len();
        // The rest is for the streams that only fit into a coarser tier.
        let allowed = if table.is_coarsest() || is_fine {
            left
        } else {
            left / 4 * 3
        };
        let ratio = if is_fine {
            COARSER_FINE_TIER_RATIO
        } else {
            COARSER_TIER_RATIO
        };
        let is_shortcut = last_cells > PAGE_CELLS && cells * ratio <= last_cells;
        let may_fit = |stream: Stream| {
            least_bits(stream, is_fine).is_some_and(|bits| cells * bits / 8 <= allowed)
        };
        if is_shortcut || missing.iter().any(|&stream| may_fit(stream)) {
            let streams = Stream::ALL.map(|stream| may_fit(stream).then(Vec::new));
            let rows_budget = allowed / if is_fine { 12 } else { 6 };
            let tier = encode_tier(&table, typical, streams, rows_budget, packer, pause);
            let mut tier = tier.await?;
            let bytes = tier.trim_to(allowed);
            let has = |stream: &Stream| tier.streams[*stream as usize].is_some();
            let is_useful = match is_fine {
                true => has(&Stream::Histograms),
                false => is_shortcut || missing.iter().any(has),
            };
            if let Some(bytes) = bytes.filter(|_| is_useful) {
                missing.retain(|stream| !has(stream));
                (left, last_cells) = (left - bytes, cells);
                tiers.push(tier);
            }
        }
        let is_complete = missing.is_empty() && last_cells <= PAGE_CELLS;
        if is_complete || table.coarsen(pause).await.is_none() {
            break;
        }
    }
    Some(tiers)
}

/// What a cell takes with this stream, at least, unless traffic is perfectly regular. Saves attempts that would fail. None: it has no
/// such stream.
fn least_bits(stream: Stream, is_fine: bool) -> Option<usize> {
    match stream {
        Stream::Counts | Stream::Rows => Some(2),
        Stream::Histograms => Some(if is_fine { 12 } else { 4 }),
        Stream::Durations => (!is_fine).then_some(32),
    }
}

impl EncodedTier {
    /// Drops the optional streams that do not fit. Returns the size of the rest. None: the tier does not fit.
    fn trim_to(&mut self, allowed: usize) -> Option<usize> {
        /// In the summary.
        const PAGE_ENTRY_BYTES: usize = 32;
        let size = |stream: Stream| self.streams[stream as usize].as_ref().map(Vec::len);
        let entries = (self.pages.len() + 1) * PAGE_ENTRY_BYTES;
        let mut bytes = entries + size(Stream::Counts)? + size(Stream::Rows)?;
        for stream in [Stream::Histograms, Stream::Durations] {
            let stream = &mut self.streams[stream as usize];
            stream.take_if(|stream| bytes + stream.len() > allowed);
            bytes += stream.as_ref().map_or(0, Vec::len);
        }
        (bytes <= allowed).then_some(bytes)
    }
}

/// The mean bucket of each series.
async fn typical_buckets(table: &Table, pause: Pause) -> Vec<u8> {
    let mut sums = vec![(0, 0); table.series.len()];
    for (number, cell) in table.cells.iter().enumerate() {
        let (sum, spans) = &mut sums[usize::from(cell.key.series)];
        for (bucket, count) in cell.buckets() {
            *sum += bucket as u64 * count;
            *spans += count;
        }
        if (number + 1).is_multiple_of(PAUSE_EVERY) {
            pause().await;
        }
    }
    let mean = |(sum, spans): (u64, u64)| ((sum + spans / 2) / spans.max(1)) as u8;
    sums.into_iter().map(mean).collect()
}

async fn encode_tier(
    table: &CellTable,
    typical: &[u8],
    streams: [Option<Vec<u8>>; 4],
    rows_budget: usize,
    packer: &mut Packer,
    pause: Pause,
) -> Option<EncodedTier> {
    let order = sorted_cells(table, pause).await;
    let cell_of = |key: &u64| table.get(*key as usize & ((1 << CELL_BITS) - 1));
    let intervals = || order.chunk_by(|one, other| one >> 32 == other >> 32);
    let same_series = |one: &u64, other: &u64| one >> CELL_BITS == other >> CELL_BITS;

    // A search for exemplars from the start of the block takes longest for the intervals with the least traffic: they get rows.
    let sizes = intervals().map(|keys| keys.len() as u32);
    let mut sizes: Vec<(u32, u32)> = sizes.zip(0..).collect();
    sizes.sort_unstable();
    let mut bytes = 0;
    let last_with_rows = sizes.into_iter().take_while(|(cells, _)| {
        bytes += *cells as usize * ROW_BYTES;
        bytes <= rows_budget
    });
    let last_with_rows = last_with_rows.last();

    let mut tier = EncodedTier {
        seconds: table.seconds(),
        pages: Vec::new(),
        streams,
    };
    let (mut writer, mut first) = (PageWriter::default(), None);
    let mut merged = Merged::new(table.is_fine);
    let mut intervals = intervals().enumerate().peekable();
    while let Some((number, keys)) = intervals.next() {
        let interval = (keys[0] >> 32) as u32;
        let has_rows = Some((keys.len() as u32, number as u32)) <= last_with_rows;
        writer.begin_interval(interval, keys.chunk_by(same_series).count(), has_rows);
        for keys in keys.chunk_by(same_series) {
            let series = cell_of(&keys[0]).key.series;
            merged.replace(keys.iter().map(cell_of))?;
            writer.add(series, typical[usize::from(series)], &merged);
        }
        let page_start = *first.get_or_insert(interval);
        if writer.cells >= PAGE_CELLS || intervals.peek().is_none() {
            writer.end_page(packer, &mut tier.streams);
            let length = |stream: &Option<Vec<u8>>| stream.as_ref().map_or(0, Vec::len);
            let ends = tier.streams.each_ref().map(length);
            tier.pages.push((page_start, interval, ends));
            first = None;
            pause().await;
        }
    }
    if writer.has_overflown {
        tier.streams[Stream::Durations as usize] = None;
    }
    Some(tier)
}

/// The sort keys of all cells, ascending.
async fn sorted_cells(table: &CellTable, pause: Pause) -> Vec<u64> {
    let mut order = Vec::with_capacity(table.len());
    order.extend(table.iter().zip(0..).map(|(cell, number)| {
        u64::from(cell.key.interval) << 32 | u64::from(cell.key.series) << CELL_BITS | number
    }));
    let mut unsorted = vec![&mut order[..]];
    while let Some(keys) = unsorted.pop() {
        if keys.len() <= 4 * PAUSE_EVERY {
            keys.sort_unstable();
        } else {
            let (below, _, above) = keys.select_nth_unstable(keys.len() / 2);
            unsorted.extend([below, above]);
        }
        pause().await;
    }
    order
}
