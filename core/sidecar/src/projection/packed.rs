//! Bit-packed numbers with a frame of reference. Any of them can be read without the others.

use crate::Damaged;
use crate::lanes::{put, put_signed, take, take_up_to, unzigzag};

/// Describes numbers of the form `base + code * scale`, where no code exceeds `max_code`. Arithmetic wraps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Packed {
    pub base: u64,
    pub max_code: u64,
    pub scale: u64,
}

/// Returns the bits from a position on: at least 57, with zeros behind the end.
#[inline(always)]
fn load(data: &[u8], bit: usize) -> u64 {
    #[cold]
    fn tail(rest: &[u8]) -> u64 {
        rest.iter()
            .rfold(0, |word, byte| word << 8 | u64::from(*byte))
    }
    let word = match data.get(bit / 8..bit / 8 + 8).and_then(<[u8]>::first_chunk) {
        Some(bytes) => u64::from_le_bytes(*bytes),
        None => tail(data.get(bit / 8..).unwrap_or_default()),
    };
    word >> (bit % 8)
}

/// Returns the greatest common divisor of the values' distances from `base`.
fn common_scale(values: &[u64], base: u64) -> u64 {
    let mut scale = 0;
    for value in values {
        let mut rest = value.wrapping_sub(base);
        while rest != 0 && rest != scale {
            (scale, rest) = (rest, scale % rest);
        }
        if scale == 1 {
            break;
        }
    }
    scale
}

impl Packed {
    pub fn constant(base: u64) -> Self {
        Self {
            base,
            ..Self::default()
        }
    }

    /// Appends the codes of some values to `data`.
    pub fn pack(values: &[u64], data: &mut Vec<u8>) -> Self {
        let first = values.first().map_or(0, |first| first.cast_signed());
        let (min, max) = vivace_simd::wide(
            #[inline(always)]
            || {
                let (mut min, mut max) = (first, first);
                for value in values {
                    (min, max) = (min.min(value.cast_signed()), max.max(value.cast_signed()));
                }
                (min, max)
            },
        );
        let base = min.cast_unsigned();
        if min == max {
            return Self::constant(base);
        }
        let scale = common_scale(values, base);
        let packed = Self {
            base,
            max_code: max.abs_diff(min) / scale,
            scale,
        };
        // An exact division is a shift, and a multiplication by the inverse modulo 2^64, which Newton's method finds.
        let (shift, odd) = (scale.trailing_zeros(), scale >> scale.trailing_zeros());
        let inverse = (0..5).fold(odd, |guess, _| {
            guess.wrapping_mul(2_u64.wrapping_sub(odd.wrapping_mul(guess)))
        });
        let (width, start) = (packed.width(), data.len());
        let end = start + packed.bytes(values.len() as u32);
        data.resize(end + 8, 0);
        let out = &mut data[start..];
        vivace_simd::wide(
            #[inline(always)]
            move || {
                // A whole word is stored for each code, since a branch on whether it is full would be mispredicted.
                let (mut word, mut used, mut at) = (0_u64, 0, 0);
                for value in values {
                    word |= (value.wrapping_sub(base) >> shift).wrapping_mul(inverse) << used;
                    out[at..at + 8].copy_from_slice(&word.to_le_bytes());
                    let bytes = (used + width) / 8;
                    (word, used, at) = (
                        word.unbounded_shr(bytes as u32 * 8),
                        (used + width) % 8,
                        at + bytes,
                    );
                }
            },
        );
        data.truncate(end);
        packed
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        put_signed(out, self.base.cast_signed());
        put(out, self.max_code);
        if self.max_code > 0 {
            put(out, self.scale);
        }
    }

    #[inline]
    pub fn parse(input: &mut &[u8]) -> Result<Self, Damaged> {
        let (base, max_code) = (
            unzigzag(take(input)? as usize).cast_unsigned(),
            take(input)?,
        );
        let scale = if max_code > 0 { take(input)? } else { 0 };
        Ok(Self {
            base,
            max_code,
            scale,
        })
    }

    /// Returns the bits of a code. Widths that one load cannot cover are rounded up.
    #[inline]
    fn width(&self) -> usize {
        match 64 - self.max_code.leading_zeros() as usize {
            57.. => 64,
            width => width,
        }
    }

    #[inline]
    fn mask(&self) -> u64 {
        u64::MAX.unbounded_shr(64 - self.width() as u32)
    }

    /// Returns the stored size of so many numbers.
    #[inline]
    pub fn bytes(&self, count: u32) -> usize {
        (count as usize * self.width()).div_ceil(8)
    }

    #[inline(always)]
    pub fn value(&self, code: u64) -> u64 {
        self.base.wrapping_add(code.wrapping_mul(self.scale))
    }

    pub fn max(&self) -> u64 {
        self.value(self.max_code)
    }

    #[inline]
    pub fn get(&self, data: &[u8], index: u32) -> u64 {
        self.value(load(data, index as usize * self.width()) & self.mask())
    }

    /// Appends the first `count` numbers, or only those at the positions `picks`.
    #[inline]
    pub fn unpack<T: Copy + Default>(
        &self,
        data: &[u8],
        (count, picks): (u32, Option<&[u32]>),
        out: &mut Vec<T>,
        mut convert: impl FnMut(u64) -> T,
    ) {
        if let Some(picks) = picks {
            return out.extend(picks.iter().map(|index| convert(self.get(data, *index))));
        }
        let (this, start) = (*self, out.len());
        if this.max_code == 0 {
            return out.extend((0..count).map(|_| convert(this.base)));
        }
        out.resize(start + count as usize, T::default());
        let out = &mut out[start..];
        vivace_simd::wide(
            #[inline(always)]
            move || match this.width() {
                ..=14 => this.fill::<4, T>(data, out, convert),
                _ => this.fill::<1, T>(data, out, convert),
            },
        );
    }

    /// Takes `N` codes from each load.
    #[inline(always)]
    fn fill<const N: usize, T>(
        self,
        data: &[u8],
        out: &mut [T],
        mut convert: impl FnMut(u64) -> T,
    ) {
        let (width, mask, mut bit) = (self.width(), self.mask(), 0);
        let (groups, rest) = out.as_chunks_mut::<N>();
        for group in groups {
            let mut word = load(data, bit);
            for place in group {
                *place = convert(self.value(word & mask));
                word = word.wrapping_shr(width as u32);
            }
            bit += N * width;
        }
        for place in rest {
            *place = convert(self.value(load(data, bit) & mask));
            bit += width;
        }
    }
}

/// Describes at least one ascending number: the first, and the packed differences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ascending {
    pub first: u32,
    pub steps: Packed,
}

impl Ascending {
    /// 0, 1, 2 and so on.
    pub const ALL: Self = Self {
        first: 0,
        steps: Packed {
            base: 1,
            max_code: 0,
            scale: 0,
        },
    };

    /// Appends the differences to `data`, and overwrites `values` with them.
    pub fn pack(values: &mut [u64], data: &mut Vec<u8>) -> Self {
        let (first, mut last) = (values[0] as u32, values[0]);
        for value in &mut values[1..] {
            *value -= std::mem::replace(&mut last, *value);
        }
        Self {
            first,
            steps: Packed::pack(&values[1..], data),
        }
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        put(out, self.first.into());
        self.steps.write(out);
    }

    #[inline]
    pub fn parse(input: &mut &[u8]) -> Result<Self, Damaged> {
        Ok(Self {
            first: take_up_to(input, u32::MAX as usize)? as u32,
            steps: Packed::parse(input)?,
        })
    }

    #[inline]
    pub fn bytes(&self, count: u32) -> usize {
        self.steps.bytes(count.saturating_sub(1))
    }

    /// Appends the first `count` numbers, each plus `offset`.
    pub fn unpack(&self, data: &[u8], count: u32, offset: u32, out: &mut Vec<u32>) {
        let mut last = self.first.wrapping_add(offset);
        out.push(last);
        self.steps
            .unpack(data, (count - 1, None), out, move |step| {
                last = last.wrapping_add(step as u32);
                last
            });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_any_width_and_scale_read_back() {
        let mut rng = fastrand::Rng::with_seed(1);
        for (bits, scale) in
            (0..=64).flat_map(|bits| [1, 303, 1000, 1 << 52].map(|scale| (bits, scale)))
        {
            let (base, count) = (rng.u64(..), rng.u32(1..70));
            let value =
                |_| base.wrapping_add(rng.u64(..).unbounded_shr(64 - bits).wrapping_mul(scale));
            let values: Vec<u64> = (0..count).map(value).collect();
            let (mut header, mut data, mut all, mut last) =
                (Vec::new(), Vec::new(), Vec::new(), Vec::new());
            Packed::pack(&values, &mut data).write(&mut header);
            let packed = Packed::parse(&mut &header[..]).unwrap();
            packed.unpack(&data, (count, None), &mut all, |value| value);
            packed.unpack(&data, (count, Some(&[count - 1])), &mut last, |value| value);
            assert_eq!(
                (&all, last.first(), packed.bytes(count)),
                (&values, values.last(), data.len())
            );
            assert!(bits > 8 || scale > 1000 || packed.width() <= bits as usize);
        }
    }
}
