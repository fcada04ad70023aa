//! The parts of a page, not decoded yet.

use bytes::Bytes;
use vivace_block::schema::Physical;
use vivace_pause::Pause;

use super::codec::Codec;
use super::column::Shape;
use super::header::{Header, PageKind};
use crate::encoding::decode::{self, Pick};
use crate::encoding::{hybrid::Hybrid, number};
use crate::error::Malformed;
use crate::thrift::Decoded;
use crate::values::{Budget, BytesDictionary, Dictionary, Values};

/// A data page: its levels decompressed, its values perhaps not yet.
#[derive(Clone)]
pub(crate) struct RawPage {
    pub header: Header,
    /// Levels as encoded.
    pub rep: Bytes,
    pub def: Bytes,
    values: Bytes,
    codec: Codec,
    value_bytes: usize,
    /// Rows that begin in it, once they were counted.
    rows: Option<u64>,
}

/// The bits that levels up to `max` take.
pub(super) fn level_width(max: u8) -> u32 {
    u8::BITS - max.leading_zeros()
}

fn body(bytes: &Bytes, header: &Header) -> Decoded<Bytes> {
    let end = header.bytes + header.compressed;
    if end > bytes.len() {
        return Err(Malformed::new(format!(
            "page of {end} bytes is truncated: only {} bytes remain",
            bytes.len()
        )));
    }
    let body = bytes.slice(header.bytes..end);
    match header.crc {
        Some(crc) if crc != crc32fast::hash(&body) => Err(Malformed::new("page checksum mismatch")),
        _ => Ok(body),
    }
}

/// Levels of v1 stand behind their length.
fn prefixed(body: &mut Bytes) -> Decoded<Bytes> {
    let ends = || Malformed::new("page is truncated in its levels");
    let length = body.first_chunk().map(|bytes| u32::from_le_bytes(*bytes));
    let length = length.ok_or_else(ends)? as usize;
    let mut levels = body.split_off(4);
    if length > levels.len() {
        return Err(ends());
    }
    *body = levels.split_off(length);
    Ok(levels)
}

impl RawPage {
    /// The data page whose header `bytes` begin with.
    pub fn new(header: Header, bytes: &Bytes, codec: Codec, shape: Shape) -> Decoded<Self> {
        let mut values = body(bytes, &header)?;
        let (mut rep, mut def) = (Bytes::new(), Bytes::new());
        match header.kind {
            PageKind::Dictionary => Err(Malformed::new(
                "expected a data page, found a dictionary page",
            )),
            PageKind::DataV1 => {
                values = codec.decompress(&values, header.uncompressed)?;
                if shape.max_rep > 0 {
                    rep = prefixed(&mut values)?;
                }
                if shape.max_def > 0 {
                    def = prefixed(&mut values)?;
                }
                let value_bytes = values.len();
                let codec = Codec::None;
                Ok(Self {
                    header,
                    rep,
                    def,
                    values,
                    codec,
                    value_bytes,
                    rows: None,
                })
            }
            PageKind::DataV2 {
                rep_bytes,
                def_bytes,
                is_compressed,
                ..
            } => {
                let levels = rep_bytes + def_bytes;
                if levels > values.len() || levels > header.uncompressed {
                    return Err(Malformed::new("page is truncated in its levels"));
                }
                def = values.split_to(levels);
                rep = def.split_to(rep_bytes);
                let codec = if is_compressed { codec } else { Codec::None };
                let value_bytes = header.uncompressed - levels;
                Ok(Self {
                    header,
                    rep,
                    def,
                    values,
                    codec,
                    value_bytes,
                    rows: None,
                })
            }
        }
    }

    /// Rows that begin in the page, where the header says so and the levels are under a checksum. Otherwise they have to
    /// be counted: a broken level could make one row look like another.
    pub fn rows(&self) -> Option<u64> {
        match self.header.kind {
            PageKind::DataV2 { rows, .. } if self.header.crc.is_some() => Some(rows.into()),
            _ => self.rows,
        }
    }

    /// So many rows were counted.
    pub fn set_rows(&mut self, rows: u64) {
        self.rows = Some(rows);
    }

    /// With values that are not decompressed again each time.
    pub fn decompressed(self) -> Decoded<Self> {
        Ok(Self {
            values: self.values()?,
            codec: Codec::None,
            ..self
        })
    }

    /// A decompressed page on its own: what it was read from does not stay in memory for it. `codec` is that of the chunk.
    pub fn kept(&self, codec: Codec, rows: u64) -> Self {
        let copy = |bytes: &Bytes, is_read: bool| match is_read {
            true => Bytes::copy_from_slice(bytes),
            false => bytes.clone(),
        };
        let (are_levels_read, are_values_read) = match self.header.kind {
            PageKind::DataV2 { is_compressed, .. } => (true, !is_compressed),
            _ => (false, false),
        };
        let is_plain = codec == Codec::None;
        Self {
            rep: copy(&self.rep, is_plain || are_levels_read),
            def: copy(&self.def, is_plain || are_levels_read),
            values: copy(&self.values, is_plain || are_values_read),
            rows: Some(rows),
            ..self.clone()
        }
    }

    /// As all pages should that an offset index names.
    pub fn begins_with_row(&self, shape: Shape) -> bool {
        let first = self
            .rep_levels(shape.max_rep)
            .and_then(|mut levels| levels.skip_counting(1, 0));
        shape.max_rep == 0 || matches!(first, Ok(1))
    }

    /// The levels alone.
    pub fn without_values(&self) -> Self {
        Self {
            rep: Bytes::copy_from_slice(&self.rep),
            def: Bytes::copy_from_slice(&self.def),
            values: Bytes::new(),
            value_bytes: 0,
            ..self.clone()
        }
    }

    /// What it takes in memory.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.rep.len() + self.def.len() + self.values.len()
    }

    pub fn rep_levels(&self, max_rep: u8) -> Decoded<Hybrid<'_>> {
        Hybrid::new(&self.rep, level_width(max_rep))
    }

    pub fn def_levels(&self, max_def: u8) -> Decoded<Hybrid<'_>> {
        Hybrid::new(&self.def, level_width(max_def))
    }

    /// The encoded values. Some writers compress no values to no bytes.
    pub fn values(&self) -> Decoded<Bytes> {
        if self.value_bytes == 0 {
            return Ok(Bytes::new());
        }
        self.codec.decompress(&self.values, self.value_bytes)
    }
}

/// The dictionary page whose header `bytes` begin with; of one of texts the first `most` entries will do.
pub(crate) fn dictionary(
    header: Header,
    bytes: &Bytes,
    codec: Codec,
    physical: Physical,
    most: usize,
) -> Decoded<Dictionary> {
    let body = dictionary_body(bytes, &header)?;
    if physical == Physical::ByteArray && header.uncompressed > 0 && most < header.values {
        let mut entries = BytesDictionary::default();
        let enough = |page: &[u8]| entries.extend(page, most);
        let page = codec.decompress_until(&body, header.uncompressed, enough)?;
        return entries.finish(page, most).map(Dictionary::Bytes);
    }
    let page = match header.uncompressed {
        0 => Bytes::new(),
        len => codec.decompress(&body, len)?,
    };
    parse_dictionary(header, page, physical)
}

/// The whole dictionary, for those who let others run meanwhile.
pub(crate) async fn dictionary_with_pauses(
    header: Header,
    bytes: &Bytes,
    codec: Codec,
    physical: Physical,
    pause: Pause,
) -> Decoded<Dictionary> {
    /// Entries between two pauses: some 100 us of work.
    const ENTRIES: usize = 16_384;
    let body = dictionary_body(bytes, &header)?;
    let page = match header.uncompressed {
        0 => Bytes::new(),
        len => codec.decompress_with_pauses(&body, len, pause).await?,
    };
    if physical != Physical::ByteArray {
        return parse_dictionary(header, page, physical);
    }
    let mut entries = BytesDictionary::default();
    for count in (0..header.values).step_by(ENTRIES) {
        if !entries.extend(&page, count) {
            break;
        }
        pause().await;
    }
    entries.finish(page, header.values).map(Dictionary::Bytes)
}

pub(super) fn dictionary_body(bytes: &Bytes, header: &Header) -> Decoded<Bytes> {
    if header.kind != PageKind::Dictionary {
        return Err(Malformed::new(
            "expected a dictionary page, found a data page",
        ));
    }
    if !matches!(header.encoding, number::PLAIN | number::PLAIN_DICTIONARY) {
        return Err(Malformed::new(format!(
            "unsupported dictionary encoding {}",
            header.encoding
        )));
    }
    body(bytes, header)
}

fn parse_dictionary(header: Header, page: Bytes, physical: Physical) -> Decoded<Dictionary> {
    if physical == Physical::ByteArray {
        return BytesDictionary::parse(page, header.values).map(Dictionary::Bytes);
    }
    let mut values: Values = decode::none_of(physical);
    let pick = Pick {
        skip: 0,
        take: header.values,
    };
    // Numbers take at least a bit each in the page, which has its own limit.
    let mut budget = Budget::new(usize::MAX);
    decode::values(number::PLAIN, &page, pick, &mut budget, &mut values)?;
    Ok(Dictionary::Numbers(values))
}
