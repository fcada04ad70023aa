//! Version 1 of the tag sections: the uncompressed length (u32, little-endian) and a zstd frame of records. Numbers in records
//! are LEB128; a string is its length and its UTF-8.
//!
//! - A record of the names: level, first row group, name.
//! - A record of the values: the field (a level and a key, or `FIRST_INTRINSIC` + a position in `INTRINSICS`), the number of
//!   values, and for each its first row group, its position in `TYPES` and its text.

use bytes::Bytes;
use vivace_columns::{Column, Level};
use vivace_engine::Tag;
use vivace_traceql::Intrinsic;

use super::limits::{ENTRY_BYTES, NAMES, SECTION_BYTES, VALUES};
use super::{Names, Values};
use crate::section::{Damaged, Decode};

/// Positions in these lists are stored.
pub(super) const LEVELS: [Level; 5] = [
    Level::Resource,
    Level::Scope,
    Level::Span,
    Level::Event,
    Level::Link,
];
pub(super) const INTRINSICS: [Intrinsic; 7] = [
    Intrinsic::Name,
    Intrinsic::StatusMessage,
    Intrinsic::EventName,
    Intrinsic::InstrumentationName,
    Intrinsic::InstrumentationVersion,
    Intrinsic::TraceRootName,
    Intrinsic::TraceRootService,
];
const TYPES: [&str; 4] = ["string", "int", "float", "bool"];
const FIRST_INTRINSIC: usize = 16;

const ZSTD_LEVEL: i32 = 3;
const INVALID: Damaged = Damaged("tag section has an invalid record");
const TOO_LARGE: Damaged = Damaged("tag section exceeds a size limit");

fn put_number(mut number: usize, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn put_text(text: &str, out: &mut Vec<u8>) {
    put_number(text.len(), out);
    out.extend_from_slice(text.as_bytes());
}

fn position<T: PartialEq>(all: &[T], one: &T) -> Option<usize> {
    all.iter().position(|other| other == one)
}

pub(super) fn name_records(names: &Names) -> Vec<u8> {
    let mut out = Vec::new();
    for (number, level) in LEVELS.into_iter().enumerate() {
        for (name, first) in &names.levels[level as usize] {
            put_number(number, &mut out);
            put_number(*first as usize, &mut out);
            put_text(name, &mut out);
        }
    }
    out
}

/// None: the format has no number for the field or for one of the types.
pub(super) fn field_record(column: &Column, values: &[(u32, Tag)]) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    match column {
        Column::Attribute(level, key) => {
            put_number(position(&LEVELS, level)?, &mut out);
            put_text(key, &mut out);
        }
        Column::Intrinsic(intrinsic) => {
            put_number(
                FIRST_INTRINSIC + position(&INTRINSICS, intrinsic)?,
                &mut out,
            );
        }
        _ => return None,
    }
    put_number(values.len(), &mut out);
    for (first, (kind, text)) in values {
        put_number(*first as usize, &mut out);
        put_number(position(&TYPES, kind)?, &mut out);
        put_text(text, &mut out);
    }
    Some(out)
}

/// None: there are too many bytes of records.
pub(super) fn compress(records: &[u8]) -> Option<Vec<u8>> {
    let length = (records.len() <= SECTION_BYTES).then_some(records.len() as u32)?;
    let frame = zstd::bulk::compress(records, ZSTD_LEVEL).ok()?;
    Some([&length.to_le_bytes()[..], &frame].concat())
}

fn decompress(section: &[u8]) -> Result<Vec<u8>, Damaged> {
    let (length, frame) = section.split_first_chunk().ok_or(INVALID)?;
    let length = u32::from_le_bytes(*length) as usize;
    if length > SECTION_BYTES {
        return Err(TOO_LARGE);
    }
    let records = zstd::bulk::decompress(frame, length).ok();
    let records = records.filter(|records| records.len() == length);
    records.ok_or(Damaged("tag section cannot be decompressed"))
}

struct Records<'r>(&'r [u8]);

impl<'r> Records<'r> {
    fn number(&mut self) -> Result<u32, Damaged> {
        let mut number = 0_u64;
        for shift in (0..35).step_by(7) {
            let byte = *self.0.split_off_first().ok_or(INVALID)?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return u32::try_from(number).map_err(|_| INVALID);
            }
        }
        Err(INVALID)
    }

    fn text(&mut self) -> Result<&'r str, Damaged> {
        let length = self.number()? as usize;
        let bytes = self.0.split_off(..length).ok_or(INVALID)?;
        str::from_utf8(bytes).map_err(|_| INVALID)
    }

    fn one_of<T: Copy>(&mut self, all: &[T]) -> Result<T, Damaged> {
        all.get(self.number()? as usize).copied().ok_or(INVALID)
    }

    fn column(&mut self) -> Result<Column, Damaged> {
        let number = self.number()? as usize;
        Ok(match number.checked_sub(FIRST_INTRINSIC) {
            Some(number) => Column::Intrinsic(*INTRINSICS.get(number).ok_or(INVALID)?),
            None => Column::Attribute(*LEVELS.get(number).ok_or(INVALID)?, self.text()?.into()),
        })
    }
}

impl Decode for Names {
    fn decode(bytes: Bytes) -> Result<Self, Damaged> {
        let records = decompress(&bytes)?;
        let (mut records, mut names, mut room) = (Records(&records), Self::default(), NAMES);
        while !records.0.is_empty() {
            room = room.checked_sub(1).ok_or(TOO_LARGE)?;
            let (level, first) = (records.one_of(&LEVELS)?, records.number()?);
            names.levels[level as usize].insert(records.text()?.into(), first);
        }
        Ok(names)
    }

    fn memory_bytes(&self) -> usize {
        let names = self.levels.iter().flat_map(|names| names.keys());
        size_of::<Self>() + names.map(|name| name.len() + ENTRY_BYTES).sum::<usize>()
    }
}

impl Decode for Values {
    fn decode(bytes: Bytes) -> Result<Self, Damaged> {
        let records = decompress(&bytes)?;
        let (mut records, mut all) = (Records(&records), Self::default());
        // Each field counts as one value more.
        let mut room = VALUES + NAMES + INTRINSICS.len() + 1;
        while !records.0.is_empty() {
            let (column, count) = (records.column()?, records.number()? as usize);
            room = room.checked_sub(count + 1).ok_or(TOO_LARGE)?;
            let mut values = Vec::with_capacity(count);
            for _ in 0..count {
                let (first, kind) = (records.number()?, records.one_of(&TYPES)?);
                let text = match (kind, records.text()?) {
                    // As 0.2 wrote them.
                    ("float", text @ ("NaN.0" | "+Inf.0" | "-Inf.0")) => &text[..text.len() - 2],
                    (_, text) => text,
                };
                values.push((first, (kind, text.into())));
            }
            all.fields.insert(column, values);
        }
        Ok(all)
    }

    fn memory_bytes(&self) -> usize {
        let of_field = |(column, values): (&Column, &Vec<(u32, Tag)>)| {
            let key = match column {
                Column::Attribute(_, key) => key.len(),
                _ => 0,
            };
            let texts = values.iter().map(|(_, (_, text))| text.len() + ENTRY_BYTES);
            key + 2 * ENTRY_BYTES + texts.sum::<usize>()
        };
        self.fields.iter().map(of_field).sum()
    }
}
