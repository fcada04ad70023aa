//! Columns as they are cached: frame-of-reference encoded in 8, 16 or 32 bits.

use crate::bitmap::Bitmap;
use crate::cells::{Cells, Kinds};

/// One value in so many may lie beyond 32 bits, as a few long durations do.
const VALUES_PER_OUTLIER: usize = 64;

pub(super) struct Packed {
    /// Everything but the bits.
    pub rest: Cells,
    /// The smallest value, taken as signed.
    base: u64,
    offsets: Offsets,
    /// Cells whose offset is `u32::MAX` or more, ascending, with their bits.
    outliers: Box<[(u32, u64)]>,
}

enum Offsets {
    U8(Box<[u8]>),
    U16(Box<[u16]>),
    U32(Box<[u32]>),
}

fn bounds(bits: &[u64]) -> (i64, i64) {
    vivace_simd::wide(
        #[inline(always)]
        || {
            let (mut least, mut most) = (i64::MAX, i64::MIN);
            for bits in bits {
                least = least.min(bits.cast_signed());
                most = most.max(bits.cast_signed());
            }
            (least, most)
        },
    )
}

/// Maps a slice, with vector instructions.
#[inline]
fn mapped<T: Copy, U>(values: &[T], map: impl Fn(T) -> U) -> Vec<U> {
    let mut out = Vec::with_capacity(values.len());
    vivace_simd::wide(
        #[inline(always)]
        || out.extend(values.iter().map(|value| map(*value))),
    );
    out
}

/// Cuts a range that wraps at 2^64 to the numbers up to `most`, where it wraps then. None: it has none of them.
fn narrowed(first: u64, more: u64, most: u64) -> Option<(u64, u64)> {
    let (last, wraps) = first.overflowing_add(more);
    match (first <= most, wraps) {
        (true, _) => Some((first, last.min(most).wrapping_sub(first) & most)),
        (false, true) => Some((0, last.min(most))),
        (false, false) => None,
    }
}

impl Packed {
    /// None: the values are too far apart.
    pub fn new(cells: &Cells) -> Option<Self> {
        let bits = &cells.bits[..];
        let (least, most) = bounds(bits);
        let base = least.cast_unsigned();
        let offset = move |bits: u64| bits.wrapping_sub(base);
        let mut outliers = Vec::new();
        let offsets = match most.abs_diff(least) {
            ..=0xff => Offsets::U8(mapped(bits, |bits| offset(bits) as u8).into()),
            0x100..=0xffff => Offsets::U16(mapped(bits, |bits| offset(bits) as u16).into()),
            0x1_0000..0xffff_ffff => Offsets::U32(mapped(bits, |bits| offset(bits) as u32).into()),
            _ => {
                let (last, allowed) = (u64::from(u32::MAX), bits.len() / VALUES_PER_OUTLIER);
                let cells = (0..).zip(bits.iter().copied());
                let beyond = cells.filter(|(_, bits)| offset(*bits) >= last);
                outliers.extend(beyond.take(allowed + 1));
                if outliers.len() > allowed {
                    return None;
                }
                Offsets::U32(mapped(bits, |bits| offset(bits).min(last) as u32).into())
            }
        };
        Some(Self {
            rest: with_bits(cells, Vec::new()),
            base,
            offsets,
            outliers: outliers.into(),
        })
    }

    pub fn len(&self) -> usize {
        match &self.offsets {
            Offsets::U8(offsets) => offsets.len(),
            Offsets::U16(offsets) => offsets.len(),
            Offsets::U32(offsets) => offsets.len(),
        }
    }

    pub fn unpack(&self) -> Cells {
        let base = self.base;
        let mut bits = match &self.offsets {
            Offsets::U8(offsets) => mapped(offsets, |one| base.wrapping_add(one.into())),
            Offsets::U16(offsets) => mapped(offsets, |one| base.wrapping_add(one.into())),
            Offsets::U32(offsets) => mapped(offsets, |one| base.wrapping_add(one.into())),
        };
        for &(cell, outlier) in &self.outliers {
            bits[cell as usize] = outlier;
        }
        with_bits(&self.rest, bits)
    }

    /// `Cells::between`, on the offsets.
    pub fn between(&self, first: u64, more: u64) -> Bitmap {
        let start = first.wrapping_sub(self.base);
        macro_rules! flags {
            ($offsets:expr, $type:ty) => {
                narrowed(start, more, <$type>::MAX.into()).map(|(first, more)| {
                    let (first, more) = (first as $type, more as $type);
                    mapped($offsets, move |one| {
                        u8::from(one.wrapping_sub(first) <= more)
                    })
                })
            };
        }
        let flags = match &self.offsets {
            Offsets::U8(offsets) => flags!(offsets, u8),
            Offsets::U16(offsets) => flags!(offsets, u16),
            Offsets::U32(offsets) => flags!(offsets, u32),
        };
        let mut flags = flags.unwrap_or_else(|| vec![0; self.len()]);
        for &(cell, bits) in &self.outliers {
            flags[cell as usize] = u8::from(bits.wrapping_sub(first) <= more);
        }
        self.rest.owners_of(Bitmap::equal(&flags, 1))
    }

    /// A sparse column of some owners, ascending. None unless every owner has a cell, all of one kind.
    pub fn select(&self, owners: &[u32]) -> Option<Cells> {
        let (None, Kinds::All(_)) = (&self.rest.at, &self.rest.kinds) else {
            return None;
        };
        let mut bits = Vec::with_capacity(owners.len());
        for &owner in owners {
            bits.push(self.bits(owner as usize)?);
        }
        Some(Cells {
            at: Some(owners.to_vec()),
            ..with_bits(&self.rest, bits)
        })
    }

    /// The bits of one cell.
    #[inline]
    pub fn bits(&self, cell: usize) -> Option<u64> {
        let offset: u32 = match &self.offsets {
            Offsets::U8(offsets) => (*offsets.get(cell)?).into(),
            Offsets::U16(offsets) => (*offsets.get(cell)?).into(),
            Offsets::U32(offsets) => *offsets.get(cell)?,
        };
        if offset < u32::MAX {
            return Some(self.base.wrapping_add(offset.into()));
        }
        let outliers = &self.outliers;
        let place = outliers.binary_search_by_key(&cell, |(cell, _)| *cell as usize);
        Some(outliers[place.ok()?].1)
    }

    /// Strings not counted.
    pub fn memory_bytes(&self) -> usize {
        let offsets = match &self.offsets {
            Offsets::U8(offsets) => size_of_val(&offsets[..]),
            Offsets::U16(offsets) => size_of_val(&offsets[..]),
            Offsets::U32(offsets) => size_of_val(&offsets[..]),
        };
        self.rest.memory_bytes() + offsets + size_of_val(&self.outliers[..])
    }

    /// What `unpack` allocates.
    pub fn unpacked_bytes(&self) -> usize {
        self.rest.memory_bytes() + self.len() * size_of::<u64>()
    }
}

fn with_bits(cells: &Cells, bits: Vec<u64>) -> Cells {
    Cells {
        level: cells.level,
        owners: cells.owners,
        at: cells.at.clone(),
        kinds: cells.kinds.clone(),
        bits,
        elements: cells.elements.clone(),
        strings: cells.strings.clone(),
        hidden: cells.hidden.clone(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::column::Level;

    fn cells(bits: Vec<u64>) -> Cells {
        Cells {
            at: None,
            ..with_bits(&Cells::nil(Level::Span, bits.len() as u32), bits)
        }
    }

    #[test]
    fn a_cell_takes_the_bytes_that_the_range_needs() {
        let bytes = |last: u64| {
            let bits = (0..640).map(|cell| if cell == 9 { last } else { 5 });
            Packed::new(&cells(bits.collect())).map(|packed| packed.memory_bytes() / 640)
        };
        let lasts = [u64::MAX, 260, 261, 1 << 20, 1 << 50];
        assert_eq!(lasts.map(bytes), [1, 1, 2, 4, 4].map(Some));
        assert!(Packed::new(&cells((0..640).map(|cell| cell << 32).collect())).is_none());
    }

    proptest! {
        #[test]
        fn a_packed_column_reads_and_filters_like_the_original(
            base in prop_oneof![Just(0), Just(u64::MAX - 3), Just((1 << 63) - 3), any::<u64>()],
            range in prop::sample::select(vec![0_u64, 0xff, 0x100, 0xffff, 0x1_0000, 0xffff_fffe, 0xffff_ffff, 1 << 40]),
            offsets in prop::collection::vec(0..200_u64, 0..300),
        ) {
            let all = [0].into_iter().chain(offsets.iter().map(|offset| *offset.min(&range)));
            let bits: Vec<u64> = all.chain([range]).map(|offset| base.wrapping_add(offset)).collect();
            if let Some(packed) = Packed::new(&cells(bits.clone())) {
                let single: Vec<u64> = (0..).map_while(|cell| packed.bits(cell)).collect();
                prop_assert_eq!(&single, &bits);
                let ends = [0, 1, 100, 0xff, 0x100, 0xffff, 0xffff_ffff, range, range + 1, 1 << 63, u64::MAX];
                for (first, last) in ends.iter().flat_map(|first| ends.map(|last| (*first, last))) {
                    let (first, more) = (base.wrapping_add(first), last.wrapping_sub(first));
                    prop_assert_eq!(packed.between(first, more), Bitmap::between(&bits, first, more));
                }
                let last = bits.len() - 1;
                prop_assert_eq!(packed.select(&[0, last as u32]).unwrap().bits, [bits[0], bits[last]]);
                prop_assert_eq!(packed.unpack().bits, bits);
            }
        }
    }
}
