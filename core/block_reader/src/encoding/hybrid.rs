//! Runs and bit-packed groups of small numbers: levels, dictionary codes, booleans.

use crate::error::Malformed;
use crate::thrift::Decoded;

/// A cursor over numbers of one bit width. Whole runs are skipped and counted without unpacking.
#[derive(Clone)]
pub(crate) struct Hybrid<'a> {
    bytes: &'a [u8],
    at: usize,
    width: u32,
    run: Run<'a>,
}

#[derive(Clone, Copy)]
enum Run<'a> {
    /// The same value again and again.
    Repeated { value: u32, left: usize },
    /// Values `next..end` of a bit-packed sequence. The bytes go on to the end of all runs, so that short runs are read by words too.
    Packed {
        bytes: &'a [u8],
        next: usize,
        end: usize,
    },
}

/// Where a cursor is, without its bytes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Position {
    at: u32,
    /// Where the run begins, if it is a packed one.
    packed: Option<u32>,
    /// `next` and `end`, or `value` and `left`.
    run: (u32, u32),
}

/// Eight bytes from `at` on, zeros where there are none.
#[inline(always)]
pub(crate) fn load(bytes: &[u8], at: usize) -> u64 {
    if let Some(word) = bytes.get(at..).and_then(|rest| rest.first_chunk::<8>()) {
        return u64::from_le_bytes(*word);
    }
    let mut word = [0; 8];
    let rest = bytes.get(at..).unwrap_or_default();
    word[..rest.len().min(8)].copy_from_slice(&rest[..rest.len().min(8)]);
    u64::from_le_bytes(word)
}

#[inline(always)]
fn unpack(bytes: &[u8], index: usize, width: u32) -> u32 {
    let bit = index * width as usize;
    let word = load(bytes, bit / 8) >> (bit % 8);
    (word & ((1 << width) - 1)) as u32
}

/// How many lanes of `W` bits a word has wherever in a byte it begins, and the lowest bit of each.
const fn lanes<const W: u32>() -> (usize, u64) {
    let count = 56 / W as usize;
    let mut mask = 0_u64;
    let mut lane = 0;
    while lane < count {
        mask |= 1 << (lane * W as usize);
        lane += 1;
    }
    (count, mask)
}

/// `count_packed` for narrow numbers, a word at a time.
#[inline(always)]
fn count_words<const W: u32>(
    bytes: &[u8],
    (mut next, end): (usize, usize),
    value: u32,
    most: usize,
) -> (usize, usize) {
    let (step, low) = const { lanes::<W>() };
    let pattern = low.wrapping_mul(u64::from(value));
    let mut count = 0;
    while next < end {
        let (bit, taken) = (next * W as usize, step.min(end - next));
        let differing = (load(bytes, bit / 8) >> (bit % 8)) ^ pattern;
        // Any bit of a lane ends up in its lowest one.
        let folded = (0..W).fold(0, |folded, shift| folded | differing >> shift);
        let mut equal = !folded & low & ((1 << (taken * W as usize)) - 1);
        if equal.count_ones() as usize >= most - count {
            for _ in 1..most - count {
                equal &= equal - 1;
            }
            return (most, next + (equal.trailing_zeros() / W) as usize + 1);
        }
        count += equal.count_ones() as usize;
        next += taken;
    }
    (count, next)
}

/// How many of the values `next..end` equal `value`, up to the value after which there are `most` (at least one); and where that is.
#[inline(always)]
fn count_packed(
    bytes: &[u8],
    width: u32,
    (mut next, end): (usize, usize),
    value: u32,
    most: usize,
) -> (usize, usize) {
    match width {
        ..32 if value >> width != 0 => (0, end),
        1 => count_words::<1>(bytes, (next, end), value, most),
        2 => count_words::<2>(bytes, (next, end), value, most),
        3 => count_words::<3>(bytes, (next, end), value, most),
        _ => {
            let mut count = 0;
            while next < end && count < most {
                count += usize::from(unpack(bytes, next, width) == value);
                next += 1;
            }
            (count, next)
        }
    }
}

/// The first eight numbers of at most eight bits in a word, one in each byte.
#[inline(always)]
fn spread<const W: usize>(word: u64) -> u64 {
    let width = W.min(8);
    let low = |bits: usize, lanes: u64| ((1_u64 << bits) - 1) * lanes;
    let mask = low(4 * width, 1);
    let word = word & mask | (word >> (4 * width) & mask) << 32;
    let mask = low(2 * width, 0x1_0000_0001);
    let word = word & mask | (word >> (2 * width) & mask) << 16;
    let mask = low(width, 0x0001_0001_0001_0001);
    word & mask | (word >> width & mask) << 8
}

/// Fills groups of eight from the packed numbers, and says how many: the last ones, for which a load would go beyond the bytes, are
/// left to the caller. Plain loops, as closures over arrays are not always inlined.
fn unpack_groups<const W: usize, T>(
    packed: &[u8],
    out: &mut [[T; 8]],
    cast: &impl Fn(u32) -> T,
) -> usize {
    for (number, group) in out.iter_mut().enumerate() {
        let Some(window) = packed.get(number * W..number * W + W + 8) else {
            return number;
        };
        if W <= 8 {
            let bytes = spread::<W>(load(window, 0)).to_le_bytes();
            for (place, byte) in group.iter_mut().zip(&bytes) {
                *place = cast(u32::from(*byte));
            }
        } else {
            for (index, place) in group.iter_mut().enumerate() {
                *place = cast(unpack(window, index, W as u32));
            }
        }
    }
    out.len()
}

/// Fills `out` with the numbers of a packed sequence from `next` on.
#[inline]
fn unpack_all<T>(bytes: &[u8], width: u32, next: usize, out: &mut [T], cast: &impl Fn(u32) -> T) {
    let one_by_one = |next: usize, out: &mut [T]| {
        for (place, index) in out.iter_mut().zip(next..) {
            *place = cast(unpack(bytes, index, width));
        }
    };
    let aligned = next.next_multiple_of(8);
    let (before, out) = out.split_at_mut((aligned - next).min(out.len()));
    one_by_one(next, before);
    let packed = bytes
        .get(aligned / 8 * width as usize..)
        .unwrap_or_default();
    macro_rules! groups {
        ($($width:literal)*) => {
            match width {
                $($width => unpack_groups::<$width, T>(packed, out.as_chunks_mut().0, cast),)*
                _ => 0,
            }
        };
    }
    let done = 8 * groups!(1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 24);
    one_by_one(aligned + done, &mut out[done..]);
}

impl<'a> Hybrid<'a> {
    /// Numbers of `width` bits, at most 32.
    pub fn new(bytes: &'a [u8], width: u32) -> Decoded<Self> {
        if width > 32 {
            return Err(Malformed::new("RLE bit width exceeds 32"));
        }
        Ok(Self {
            bytes,
            at: 0,
            width,
            run: Run::Repeated { value: 0, left: 0 },
        })
    }

    pub fn position(&self) -> Position {
        // No page has so many values.
        let small = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        let (packed, run) = match self.run {
            Run::Repeated { value, left } => (None, (value, small(left))),
            Run::Packed { bytes, next, end } => (
                Some(small(self.bytes.len() - bytes.len())),
                (small(next), small(end)),
            ),
        };
        Position {
            at: small(self.at),
            packed,
            run,
        }
    }

    /// Goes where a cursor over the same bytes was.
    pub fn at(self, position: Position) -> Self {
        let (at, (first, second)) = (position.at as usize, position.run);
        let run = match position.packed {
            None => Run::Repeated {
                value: first,
                left: second as usize,
            },
            Some(start) => Run::Packed {
                bytes: self.bytes.get(start as usize..).unwrap_or_default(),
                next: first as usize,
                end: second as usize,
            },
        };
        Self { at, run, ..self }
    }

    #[inline]
    fn header(&mut self) -> Decoded<usize> {
        let mut value = 0_usize;
        for shift in [0, 7, 14, 21, 28] {
            let byte = *self
                .bytes
                .get(self.at)
                .ok_or_else(|| Malformed::new("RLE runs end before the last value"))?;
            self.at += 1;
            value |= usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(Malformed::new("RLE run header is longer than 5 bytes"))
    }

    /// Makes sure that the run has something left.
    #[inline(always)]
    fn fill(&mut self) -> Decoded<()> {
        loop {
            match self.run {
                Run::Repeated { left: 1.., .. } => return Ok(()),
                Run::Packed { next, end, .. } if next < end => return Ok(()),
                _ => {}
            }
            let header = self.header()?;
            let rest = self.bytes.get(self.at..).unwrap_or_default();
            if header & 1 == 1 {
                let groups = header >> 1;
                let len = groups.saturating_mul(self.width as usize).min(rest.len());
                // Some writers leave out the end of the last group.
                let end = match self.width as usize {
                    width if len == groups.saturating_mul(width) => groups * 8,
                    width => len * 8 / width,
                };
                self.run = Run::Packed {
                    bytes: rest,
                    next: 0,
                    end,
                };
                self.at += len;
            } else {
                let len = self.width.div_ceil(8) as usize;
                if rest.len() < len {
                    return Err(Malformed::new("RLE run has no value"));
                }
                let bytes = rest[..len].iter().rev();
                let value = bytes.fold(0, |value, byte| value << 8 | u64::from(*byte));
                let value = (value & ((1 << self.width) - 1)) as u32;
                self.at += len;
                self.run = Run::Repeated {
                    value,
                    left: header >> 1,
                };
            }
        }
    }

    /// Passes over `count` values and says how many of them equal `value`.
    pub fn skip_counting(&mut self, count: usize, value: u32) -> Decoded<usize> {
        vivace_simd::wide(
            #[inline(always)]
            || self.count_all(count, value),
        )
    }

    #[inline(always)]
    fn count_all(&mut self, mut count: usize, value: u32) -> Decoded<usize> {
        let mut equal = 0;
        while count > 0 {
            self.fill()?;
            let width = self.width;
            match &mut self.run {
                Run::Repeated { value: same, left } => {
                    let step = count.min(*left);
                    *left -= step;
                    count -= step;
                    equal += if *same == value { step } else { 0 };
                }
                Run::Packed { bytes, next, end } => {
                    let step = count.min(*end - *next);
                    let until = (*next, *next + step);
                    equal += count_packed(bytes, width, until, value, usize::MAX).0;
                    *next += step;
                    count -= step;
                }
            }
        }
        Ok(equal)
    }

    /// Passes over `count` values.
    pub fn skip(&mut self, mut count: usize) -> Decoded<()> {
        while count > 0 {
            self.fill()?;
            match &mut self.run {
                Run::Repeated { left, .. } => {
                    let step = count.min(*left);
                    *left -= step;
                    count -= step;
                }
                Run::Packed { next, end, .. } => {
                    let step = count.min(*end - *next);
                    *next += step;
                    count -= step;
                }
            }
        }
        Ok(())
    }

    /// Passes over at most `limit` values, until `most` of them (at least one) were equal to `value`; says how many were
    /// passed and how many were equal.
    pub fn skip_until(&mut self, limit: usize, value: u32, most: usize) -> Decoded<(usize, usize)> {
        vivace_simd::wide(
            #[inline(always)]
            || self.count_until(limit, value, most),
        )
    }

    #[inline(always)]
    fn count_until(&mut self, limit: usize, value: u32, most: usize) -> Decoded<(usize, usize)> {
        let (mut passed, mut equal) = (0, 0);
        while passed < limit && equal < most {
            self.fill()?;
            let width = self.width;
            match &mut self.run {
                Run::Repeated { value: same, left } => {
                    let mut step = (*left).min(limit - passed);
                    if *same == value {
                        step = step.min(most - equal);
                        equal += step;
                    }
                    *left -= step;
                    passed += step;
                }
                Run::Packed { bytes, next, end } => {
                    let until = (*next, (*end).min(*next + (limit - passed)));
                    let (count, at) = count_packed(bytes, width, until, value, most - equal);
                    passed += at - *next;
                    equal += count;
                    *next = at;
                }
            }
        }
        Ok((passed, equal))
    }

    /// Appends the next `count` values. After an error, what was appended means nothing.
    pub fn read<T: Copy>(
        &mut self,
        count: usize,
        out: &mut Vec<T>,
        cast: impl Fn(u32) -> T,
    ) -> Decoded<()> {
        /// A run of at most so many values is written with a fixed length; the next run overwrites what is too much.
        const SHORT_RUN: usize = 16;
        let start = out.len();
        out.resize(start + count, cast(0));
        let mut rest = &mut out[start..];
        while !rest.is_empty() {
            self.fill()?;
            let step = match &mut self.run {
                Run::Repeated { value, left } => {
                    let step = rest.len().min(*left);
                    match rest.first_chunk_mut() {
                        Some(short) if step <= SHORT_RUN => *short = [cast(*value); SHORT_RUN],
                        _ => rest[..step].fill(cast(*value)),
                    }
                    *left -= step;
                    step
                }
                Run::Packed { bytes, next, end } => {
                    let step = rest.len().min(*end - *next);
                    unpack_all(bytes, self.width, *next, &mut rest[..step], &cast);
                    *next += step;
                    step
                }
            };
            rest = &mut rest[step..];
        }
        Ok(())
    }
}
