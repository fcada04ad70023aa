//! A lane is a sequence of LEB128 numbers, compressed with Zstandard on its own so that it gets its own entropy code.

use zstd::bulk::{Compressor, Decompressor};
use zstd::zstd_safe::CParameter;

use crate::limits::LANE_BYTES;
use crate::section::Damaged;

pub(crate) const MALFORMED: Damaged = Damaged("section is malformed");

#[inline]
pub(crate) fn put(lane: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        lane.push(number as u8 | 0x80);
        number >>= 7;
    }
    lane.push(number as u8);
}

#[inline]
pub(crate) fn put_signed(lane: &mut Vec<u8>, number: i64) {
    put(lane, (number << 1 ^ number >> 63) as u64);
}

/// What `put_signed` was given.
#[inline]
pub(crate) fn unzigzag(stored: usize) -> i64 {
    (stored >> 1) as i64 ^ -(stored as i64 & 1)
}

#[inline]
pub(crate) fn take(lane: &mut &[u8]) -> Result<u64, Damaged> {
    if let [byte @ ..0x80, ref rest @ ..] = **lane {
        *lane = rest;
        return Ok(byte.into());
    }
    let (mut number, mut shift) = (0, 0);
    while let Some(&byte) = lane.split_off_first().filter(|_| shift < u64::BITS) {
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(number);
        }
        shift += 7;
    }
    Err(MALFORMED)
}

/// A number that is at most `max`.
#[inline]
pub(crate) fn take_up_to(lane: &mut &[u8], max: usize) -> Result<usize, Damaged> {
    match take(lane)? {
        number if number <= max as u64 => Ok(number as usize),
        _ => Err(MALFORMED),
    }
}

/// Appends so many numbers of 32 bits, and returns their sum.
#[inline]
pub(crate) fn take_counts(
    lane: &mut &[u8],
    count: usize,
    out: &mut Vec<u32>,
) -> Result<u64, Damaged> {
    let (mut rest, mut sum) = (*lane, 0);
    out.reserve(count);
    for _ in 0..count {
        let number = match *rest {
            [byte @ ..0x80, ref more @ ..] => {
                rest = more;
                u32::from(byte)
            }
            _ => take_up_to(&mut rest, u32::MAX as usize)? as u32,
        };
        out.push(number);
        sum += u64::from(number);
    }
    *lane = rest;
    Ok(sum)
}

pub(crate) fn take_bytes<'b>(lane: &mut &'b [u8]) -> Result<&'b [u8], Damaged> {
    let length = take_up_to(lane, LANE_BYTES)?;
    lane.split_off(..length).ok_or(MALFORMED)
}

pub(crate) struct Packer(Compressor<'static>);

impl Packer {
    pub fn new() -> Option<Self> {
        let mut compressor = Compressor::new(1).ok()?;
        // Short matches in noise cost more than they save.
        compressor.set_parameter(CParameter::MinMatch(7)).ok()?;
        Some(Self(compressor))
    }

    /// Appends the lane's length, then the length and bytes of what is stored. Equal lengths mean that it is not compressed.
    pub fn pack(&mut self, lane: &[u8], out: &mut Vec<u8>) {
        let packed = self.0.compress(lane).ok();
        let packed = packed.as_deref().filter(|packed| packed.len() < lane.len());
        let stored = packed.unwrap_or(lane);
        put(out, lane.len() as u64);
        put(out, stored.len() as u64);
        out.extend_from_slice(stored);
    }
}

#[derive(Default)]
pub(crate) struct Unpacker(Option<Decompressor<'static>>);

impl Unpacker {
    /// Replaces `lane` with the next one of `bytes`.
    pub fn unpack(&mut self, bytes: &mut &[u8], lane: &mut Vec<u8>) -> Result<(), Damaged> {
        let length = take_up_to(bytes, LANE_BYTES)?;
        let stored = take_bytes(bytes)?;
        lane.clear();
        if stored.len() == length {
            lane.extend_from_slice(stored);
            return Ok(());
        }
        lane.reserve(length);
        let decompressor = match &mut self.0 {
            Some(decompressor) => decompressor,
            none => none.insert(Decompressor::new().map_err(|_| MALFORMED)?),
        };
        match decompressor.decompress_to_buffer(stored, lane) {
            Ok(found) if found == length => Ok(()),
            _ => Err(MALFORMED),
        }
    }
}
