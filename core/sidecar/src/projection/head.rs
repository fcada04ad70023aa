//! The head of a segment: its pages, where its trace IDs and column directories are, and the directories of essential columns.

use std::ops::Range;

use bytes::Bytes;
use vivace_block_reader::Codec;
use vivace_columns::Level;

use super::limits::{BUCKETS, PAGE_OWNERS, SEGMENT_OWNERS, SEGMENT_PAGES};
use super::packed::{Ascending, Packed};
use crate::lanes::{MALFORMED, put, take, take_up_to};
use crate::limits::SECTION_BYTES;
use crate::{Damaged, Decode};

/// By their stored codes.
const CODECS: [Codec; 3] = [Codec::None, Codec::Snappy, Codec::Zstd];

/// The levels that have pages, in their stored order. A page of events belongs to the page of spans with the same number.
pub(super) const LEVELS: [Level; 5] = [
    Level::Trace,
    Level::Resource,
    Level::Scope,
    Level::Span,
    Level::Event,
];

/// A page of the `TraceID` column in `data.parquet`. With it, exemplars need no footer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdPage {
    /// Counted from the start of the block.
    pub first_row: u32,
    pub bytes: Range<u64>,
    pub codec: Codec,
}

/// What every span of a page has. The four lie together, since most queries read them all.
#[derive(Clone, Debug)]
pub(super) struct SpanPage {
    /// In the data section.
    pub offset: u64,
    /// Counted from the start of the segment.
    pub rows: Ascending,
    /// Starts, rounded up, and counted from `Head::first_second`.
    pub seconds: Packed,
    pub resources: Packed,
    pub scopes: Packed,
}

impl SpanPage {
    /// Returns where the seconds, resources and scopes of so many spans begin in the page, and where it ends.
    pub fn borders(&self, spans: u32) -> [usize; 4] {
        let seconds = self.rows.bytes(spans);
        let resources = seconds + self.seconds.bytes(spans);
        let scopes = resources + self.resources.bytes(spans);
        [
            seconds,
            resources,
            scopes,
            scopes + self.scopes.bytes(spans),
        ]
    }
}

#[derive(Debug, Default)]
pub struct Head {
    pub(super) has_child_counts: bool,
    pub(super) first_second: u64,
    /// By level and page: the number of owners.
    pub(super) owners: [Vec<u32>; Level::ALL.len()],
    pub(super) pages: Vec<SpanPage>,
    pub(super) id_pages: Vec<IdPage>,
    /// Where each hash bucket begins in the section of directories, and where the last one ends.
    pub(super) buckets: Vec<u32>,
    pub(super) essential: Bytes,
}

impl Head {
    /// Returns the page with the trace ID of a row of the block.
    pub fn id_page(&self, row: u32) -> Option<&IdPage> {
        self.id_pages[..self.id_pages.partition_point(|page| page.first_row <= row)].last()
    }

    pub(super) fn owners(&self, level: Level) -> &[u32] {
        &self.owners[level as usize]
    }

    /// Returns the number of spans, events, resources, scopes or traces.
    pub fn count(&self, level: Level) -> u32 {
        self.owners(level).iter().sum()
    }

    /// Returns where a page of spans is in the data section.
    pub(super) fn range(&self, page: u32) -> Range<u64> {
        let (spans, page) = (
            self.owners(Level::Span)[page as usize],
            &self.pages[page as usize],
        );
        page.offset..page.offset + page.borders(spans)[3] as u64
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut numbers = vec![self.has_child_counts.into(), self.first_second];
        for owners in LEVELS.map(|level| self.owners(level)) {
            numbers.push(owners.len() as u64);
            numbers.extend(owners.iter().map(|count| u64::from(*count)));
        }
        numbers.push(self.id_pages.len() as u64);
        for IdPage {
            first_row,
            bytes,
            codec,
        } in &self.id_pages
        {
            let codec = CODECS.iter().take_while(|one| *one != codec).count();
            numbers.extend([
                (*first_row).into(),
                bytes.start,
                bytes.end - bytes.start,
                codec as u64,
            ]);
        }
        numbers.push(self.buckets.len().saturating_sub(1) as u64);
        numbers.extend(
            self.buckets
                .windows(2)
                .map(|pair| u64::from(pair[1] - pair[0])),
        );
        let mut out = Vec::new();
        numbers.into_iter().for_each(|number| put(&mut out, number));
        for page in &self.pages {
            page.rows.write(&mut out);
            for packed in [page.seconds, page.resources, page.scopes] {
                packed.write(&mut out);
            }
        }
        out.extend_from_slice(&self.essential);
        out
    }
}

impl Decode for Head {
    fn decode(bytes: Bytes) -> Result<Self, Damaged> {
        let input = &mut &bytes[..];
        let mut head = Self {
            has_child_counts: take(input)? != 0,
            first_second: take(input)?,

            buckets: vec![0],
            ..Self::default()
        };
        for level in LEVELS {
            let mut left = SEGMENT_OWNERS;
            for _ in 0..take_up_to(input, SEGMENT_PAGES)? {
                let count = take_up_to(input, left)? as u32;
                if level != Level::Event && !(1..=PAGE_OWNERS).contains(&count) {
                    return Err(MALFORMED);
                }
                left -= count as usize;
                head.owners[level as usize].push(count);
            }
        }
        for _ in 0..take_up_to(input, SEGMENT_PAGES)? {
            let (first_row, start) = (take_up_to(input, u32::MAX as usize)? as u32, take(input)?);
            let bytes = start..start.saturating_add(take_up_to(input, SECTION_BYTES)? as u64);
            head.id_pages.push(IdPage {
                first_row,
                bytes,
                codec: CODECS[take_up_to(input, CODECS.len() - 1)?],
            });
        }
        let mut end = 0;
        for _ in 0..take_up_to(input, BUCKETS)? {
            end += take_up_to(input, SECTION_BYTES - end)?;
            head.buckets.push(end as u32);
        }
        let (pages, mut offset) = (head.owners(Level::Span).len(), 0);
        if head.buckets.len() < 2 || head.owners(Level::Event).len() != pages || pages > input.len()
        {
            return Err(MALFORMED);
        }
        head.pages.reserve_exact(pages);
        for page in 0..pages as u32 {
            head.pages.push(SpanPage {
                offset,
                rows: Ascending::parse(input)?,
                seconds: Packed::parse(input)?,
                resources: Packed::parse(input)?,
                scopes: Packed::parse(input)?,
            });
            offset = head.range(page).end;
        }
        head.essential = Bytes::copy_from_slice(input);
        Ok(head)
    }

    fn memory_bytes(&self) -> usize {
        let numbers =
            self.owners.iter().map(Vec::capacity).sum::<usize>() + self.buckets.capacity();
        numbers * 4
            + size_of_val(&self.pages[..])
            + size_of_val(&self.id_pages[..])
            + self.essential.len()
    }
}
