//! The first section of a rollup: one lane with the series, one with the tiers, and one with the fine tiers if there are any.

use std::ops::{Range, RangeInclusive};

use bytes::Bytes;

use super::NANOS_PER_SECOND;
use super::chunk::{SeriesChunk, SeriesColumns};
use super::encode::EncodedTier;
use super::limits::{FINE_CELLS, PAGE_CELLS, RESOLUTIONS, SERIES};
use super::page::Stream;
use super::series::{Dimensions, Series};
use super::table::Table;
use crate::lanes::{MALFORMED, Packer, Unpacker, put, take, take_bytes, take_up_to};
use crate::limits::SECTION_BYTES;
use crate::section::{Damaged, Decode};

/// The series of a block's rollup, and where its pages are.
pub struct Summary {
    dimensions: Dimensions,
    columns: SeriesColumns,
    weights: Vec<f64>,
    pub(super) typical_buckets: Vec<u8>,
    tiers: Vec<Tier>,
}

/// All cells at one resolution.
#[derive(Debug)]
pub struct Tier {
    resolution: u64,
    starts: (u64, u64),
    /// A bit for each stream.
    streams: usize,
    is_fine: bool,
    pages: Vec<Page>,
}

/// The cells of some consecutive intervals.
#[derive(Debug)]
pub struct Page {
    first: u32,
    last: u32,
    bytes: [Range<u64>; 4],
}

impl Summary {
    pub fn dimensions(&self) -> Dimensions {
        self.dimensions
    }

    /// One span for each series.
    pub fn series(&self) -> SeriesChunk<'_> {
        SeriesChunk(&self.columns)
    }

    /// The sampling weight of each series; 1 without `Dimensions::WEIGHT`.
    pub fn weights(&self) -> &[f64] {
        &self.weights
    }

    /// The shortest intervals first, and then the same for the fine tiers.
    pub fn tiers(&self) -> &[Tier] {
        &self.tiers
    }
}

impl Tier {
    /// In nanoseconds.
    pub fn resolution(&self) -> u64 {
        self.resolution
    }

    /// From the earliest to the latest start of a span of the block.
    pub fn starts(&self) -> RangeInclusive<u64> {
        self.starts.0..=self.starts.1
    }

    /// Whether its histograms have 16 buckets for each power of two, and not one.
    pub fn is_fine(&self) -> bool {
        self.is_fine
    }

    pub fn has(&self, stream: Stream) -> bool {
        self.streams >> stream as usize & 1 == 1
    }

    /// The pages that may have spans which start in `(start, end]`.
    pub fn pages(&self, start: u64, end: u64) -> &[Page] {
        let before = |page: &Page| *self.starts_of(page.last).end() <= start;
        let pages = &self.pages[self.pages.partition_point(before)..];
        &pages[..pages.partition_point(|page| *self.starts_of(page.first).start() <= end)]
    }

    /// When the spans of an interval may start.
    pub(super) fn starts_of(&self, interval: u32) -> RangeInclusive<u64> {
        let end_of = |interval: u32| u64::from(interval).saturating_mul(self.resolution);
        let before = interval.checked_sub(1).map(end_of);
        let first = before.map_or(0, |before| before.saturating_add(1));
        first.max(self.starts.0)..=end_of(interval).min(self.starts.1)
    }
}

impl Page {
    /// Where a stream of it is in the section [`PAGES`](super::PAGES). That of the next page follows directly.
    pub fn bytes(&self, stream: Stream) -> Range<u64> {
        self.bytes[stream as usize].clone()
    }
}

pub(super) fn put_series(table: &Table, typical: &[u8], packer: &mut Packer, out: &mut Vec<u8>) {
    let lane = &mut Vec::new();
    put(lane, table.dimensions.0.into());
    put(lane, table.starts.0);
    put(lane, table.starts.1);
    for texts in &table.texts {
        let texts = texts.all();
        put(lane, texts.len() as u64);
        for text in texts {
            put(lane, text.len() as u64);
            lane.extend_from_slice(text);
        }
    }
    put(lane, table.series.len() as u64);
    for (series, &typical) in table.series.iter().zip(typical) {
        series.texts.iter().for_each(|&code| put(lane, code.into()));
        let is_root = u8::from(series.is_root);
        lane.extend([
            series.kind,
            series.status,
            is_root,
            series.duration,
            typical,
        ]);
        // Whole numbers end in zeros.
        put(lane, series.weight.swap_bytes());
    }
    packer.pack(lane, out);
}

/// Their streams follow each other in the section of pages.
pub(super) fn put_tiers(tiers: &[EncodedTier], packer: &mut Packer, out: &mut Vec<u8>) {
    let lane = &mut Vec::new();
    put(lane, tiers.len() as u64);
    for tier in tiers {
        put(lane, tier.seconds.into());
        put(lane, tier.pages.len() as u64);
        let mut before = 0;
        for &(first, last, _) in &tier.pages {
            put(lane, (first - before).into());
            put(lane, (last - first).into());
            before = last;
        }
        for (stream, bytes) in tier.streams.iter().enumerate() {
            put(lane, bytes.is_some().into());
            let mut start = 0;
            for (.., ends) in tier.pages.iter().filter(|_| bytes.is_some()) {
                put(lane, (ends[stream] - start) as u64);
                start = ends[stream];
            }
        }
    }
    packer.pack(lane, out);
}

impl Decode for Summary {
    fn decode(bytes: Bytes) -> Result<Self, Damaged> {
        let (mut bytes, mut unpacker) = (&bytes[..], Unpacker::default());
        let (mut of_series, mut of_tiers) = (Vec::new(), Vec::new());
        unpacker.unpack(&mut bytes, &mut of_series)?;
        unpacker.unpack(&mut bytes, &mut of_tiers)?;
        let lane = &mut &of_series[..];
        let dimensions = Dimensions(take_up_to(lane, Dimensions::ALL.0.into())? as u8);
        let starts = (take(lane)?, take(lane)?);
        let mut texts: [Vec<&[u8]>; 4] = Default::default();
        for texts in &mut texts {
            for _ in 0..take_up_to(lane, SERIES)? {
                texts.push(take_bytes(lane)?);
            }
        }
        let (mut series, mut typical_buckets) = (Vec::new(), Vec::new());
        for _ in 0..take_up_to(lane, SERIES)? {
            let mut codes = [0; 4];
            for (code, texts) in codes.iter_mut().zip(&texts) {
                *code = take_up_to(lane, texts.len())? as u16;
            }
            let mut byte = |max: usize| take_up_to(lane, max).map(|byte| byte as u8);
            let (kind, status, is_root, duration) = (byte(5)?, byte(2)?, byte(1)? == 1, byte(2)?);
            typical_buckets.push(byte(63)?);
            series.push(Series {
                texts: codes,
                kind,
                status,
                is_root,
                duration,
                weight: take(lane)?.swap_bytes(),
            });
        }
        let weights = series.iter().map(|series| f64::from_bits(series.weight));
        let weights: Vec<f64> = weights.collect();
        if !weights
            .iter()
            .all(|weight| (0.0..f64::MAX).contains(weight))
        {
            return Err(MALFORMED);
        }
        let (mut tiers, mut offset) = (Vec::new(), 0);
        tiers.extend(take_tiers(
            &mut &of_tiers[..],
            (starts, false),
            &mut offset,
        )?);
        if !bytes.is_empty() {
            unpacker.unpack(&mut bytes, &mut of_tiers)?;
            tiers.extend(take_tiers(&mut &of_tiers[..], (starts, true), &mut offset)?);
        }
        Ok(Self {
            dimensions,
            columns: SeriesColumns::new(&series, &texts, dimensions),
            weights,
            typical_buckets,
            tiers,
        })
    }

    fn memory_bytes(&self) -> usize {
        let pages = self.tiers.iter().map(|tier| size_of_val(&tier.pages[..]));
        size_of::<Self>()
            + self.columns.memory_bytes()
            + size_of_val(&self.weights[..])
            + self.typical_buckets.len()
            + pages.sum::<usize>()
    }
}

/// `offset` is where their pages begin, and then where they end.
fn take_tiers(
    lane: &mut &[u8],
    (starts, is_fine): ((u64, u64), bool),
    offset: &mut u64,
) -> Result<Vec<Tier>, Damaged> {
    let mut tiers = Vec::new();
    for _ in 0..take_up_to(lane, RESOLUTIONS.len())? {
        let seconds = take_up_to(lane, u32::MAX as usize)? as u64;
        if seconds == 0 {
            return Err(MALFORMED);
        }
        let (mut pages, mut last, mut streams) = (Vec::new(), 0, 0);
        for _ in 0..take_up_to(lane, FINE_CELLS.div_ceil(PAGE_CELLS) + 1)? {
            let first = last + take_up_to(lane, (u32::MAX - last) as usize)? as u32;
            last = first + take_up_to(lane, (u32::MAX - first) as usize)? as u32;
            let bytes = Default::default();
            pages.push(Page { first, last, bytes });
        }
        for stream in 0..Stream::ALL.len() {
            let is_there = take_up_to(lane, 1)?;
            streams |= is_there << stream;
            for page in pages.iter_mut().filter(|_| is_there == 1) {
                let end = *offset + take_up_to(lane, SECTION_BYTES)? as u64;
                page.bytes[stream] = *offset..end;
                *offset = end;
            }
        }
        tiers.push(Tier {
            resolution: seconds * NANOS_PER_SECOND,
            starts,
            streams,
            is_fine,
            pages,
        });
    }
    Ok(tiers)
}
