//! The segments of a block: their granules, and where their pages are.

use std::ops::Range;

use bytes::Bytes;

use super::filter::{BUCKETS, Coding, page_of};
use super::limits::MAX_REMAINDER_BITS;
use super::pages_of;
use super::term::{CLASSES, Term};
use crate::limits::SECTIONS;
use crate::{Damaged, Decode, SectionId};

/// A set of granules of one segment: a bit for each.
pub type Granules = u64;

pub(super) const SEGMENT_GRANULES: usize = Granules::BITS as usize;

/// Rows that have one filter. The granules of a block cover all of its rows, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Granule {
    pub row_group: u32,
    /// Counted from the start of the row group.
    pub rows: Range<u32>,
    pub(super) coding: Coding,
}

/// Consecutive granules whose filters share pages.
#[derive(Debug)]
pub struct Segment {
    pub(super) section: SectionId,
    pub(super) granules: Vec<Granule>,
    /// The start of each page in the section, and the end of the last.
    pub(super) offsets: Vec<u32>,
}

/// What is needed to find the page for a term.
#[derive(Debug)]
pub struct ValueIndex {
    segments: Vec<Segment>,
}

impl ValueIndex {
    pub fn segments(&self) -> &[Segment] {
        &self.segments
    }
}

impl Segment {
    /// Its granules in some row groups.
    pub fn within(&self, row_groups: &Range<u32>) -> Granules {
        let granules = self.granules.iter().enumerate();
        let within = granules.filter(|(_, granule)| row_groups.contains(&granule.row_group));
        within.fold(0, |set, (number, _)| set | 1 << number)
    }

    pub fn granules(&self, set: Granules) -> impl Iterator<Item = &Granule> {
        let granules = self.granules.iter().enumerate();
        granules.filter_map(move |(number, granule)| (set >> number & 1 == 1).then_some(granule))
    }

    /// The bytes that answer a term.
    pub fn page(&self, term: Term) -> (SectionId, Range<u64>) {
        let page = page_of(term, self.pages());
        let range = self.offsets[page].into()..self.offsets[page + 1].into();
        (self.section, range)
    }

    /// Those of some granules that may contain a term, given its [`Segment::page`].
    pub fn matching(
        &self,
        term: Term,
        mut page: &[u8],
        among: Granules,
    ) -> Result<Granules, Damaged> {
        let number = page_of(term, self.pages());
        let mut matching = among;
        for (at, Granule { coding, .. }) in self.granules.iter().enumerate() {
            let length = varint(&mut page)? as usize;
            let filter = page.split_off(..length).ok_or(TRUNCATED)?;
            if among >> at & 1 == 1 && coding.includes(term) {
                let (start, wanted) = (
                    coding.values_of(number, self.pages()).start,
                    coding.value(term),
                );
                if coding.decode(filter, start).find(|value| *value >= wanted) != Some(wanted) {
                    matching &= !(1 << at);
                }
            }
        }
        Ok(matching)
    }

    fn pages(&self) -> usize {
        self.offsets.len() - 1
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_varint(self.granules.len() as u32, out);
        for Granule {
            row_group,
            rows,
            coding,
        } in &self.granules
        {
            let (classes, count) = (coding.classes.into(), rows.end - rows.start);
            for number in [
                *row_group,
                rows.start,
                count,
                classes,
                coding.bits,
                coding.width,
            ] {
                put_varint(number, out);
            }
        }
        put_varint(self.pages() as u32, out);
        for page in self.offsets.windows(2) {
            put_varint(page[1] - page[0], out);
        }
    }

    fn decode(section: SectionId, bytes: &mut &[u8]) -> Result<Self, Damaged> {
        let count = varint(bytes)? as usize;
        if !(1..=SEGMENT_GRANULES).contains(&count) {
            return Err(Damaged("value index has an invalid granule count"));
        }
        let granules = (0..count).map(|_| decode_granule(bytes));
        let granules = granules.collect::<Result<_, _>>()?;
        let pages = varint(bytes)?;
        if !pages.is_power_of_two() || u64::from(pages) > BUCKETS {
            return Err(Damaged("value index has an invalid page count"));
        }
        let (mut offsets, mut end) = (Vec::from([0]), 0_u32);
        for _ in 0..pages {
            end = end.checked_add(varint(bytes)?).ok_or(OUT_OF_RANGE)?;
            offsets.push(end);
        }
        Ok(Self {
            section,
            granules,
            offsets,
        })
    }
}

fn decode_granule(bytes: &mut &[u8]) -> Result<Granule, Damaged> {
    let mut numbers = [0; 6];
    for number in &mut numbers {
        *number = varint(bytes)?;
    }
    let [row_group, start, count, classes, bits, width] = numbers;
    if classes as usize > CLASSES || bits > MAX_REMAINDER_BITS || width == 0 {
        return Err(OUT_OF_RANGE);
    }
    Ok(Granule {
        row_group,
        rows: start..start.checked_add(count).ok_or(OUT_OF_RANGE)?,
        coding: Coding {
            classes: classes as u8,
            bits,
            width,
        },
    })
}

impl Decode for ValueIndex {
    fn decode(bytes: Bytes) -> Result<Self, Damaged> {
        let (mut bytes, mut segments) = (&bytes[..], Vec::new());
        while !bytes.is_empty() {
            if segments.len() == SECTIONS {
                return Err(Damaged("value index exceeds the section limit"));
            }
            segments.push(Segment::decode(pages_of(segments.len()), &mut bytes)?);
        }
        Ok(Self { segments })
    }

    fn memory_bytes(&self) -> usize {
        let of_segment = |segment: &Segment| {
            let granules = segment.granules.capacity() * size_of::<Granule>();
            size_of::<Segment>() + granules + segment.offsets.capacity() * size_of::<u32>()
        };
        self.segments.iter().map(of_segment).sum()
    }
}

const TRUNCATED: Damaged = Damaged("value index is truncated");
const OUT_OF_RANGE: Damaged = Damaged("value index has a number out of range");

/// LEB128.
pub(super) fn put_varint(mut number: u32, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn varint(bytes: &mut &[u8]) -> Result<u32, Damaged> {
    let mut number = 0_u64;
    for shift in (0..u32::BITS).step_by(7) {
        let byte = *bytes.split_off_first().ok_or(TRUNCATED)?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return number.try_into().map_err(|_| OUT_OF_RANGE);
        }
    }
    Err(OUT_OF_RANGE)
}
