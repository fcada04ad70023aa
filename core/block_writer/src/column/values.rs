//! Values of the current page of a leaf.

use std::ops::Range;

use parquet::basic::Encoding;
use vivace_pause::Pacer;

use super::bounds::{Bound, Order};
use crate::encode;
use crate::limits::{KEPT_BYTES, STREAM_BYTES};
use crate::pool::Pool;

/// The values of one leaf's current page.
pub(crate) trait Values {
    const ORDER: Order;

    /// Values, those of absent slots not counted.
    fn len(&self) -> usize;

    /// Bytes that count towards the size of a page besides slots.
    fn bytes(&self) -> usize {
        0
    }

    /// Whatever has to be done before values are encoded and takes so long that others should run meanwhile.
    async fn prepare(&mut self, _pool: &Pool<'_>, _pause: &mut Pacer) {}

    /// Appends the values to the body of a page.
    fn encode(&mut self, pool: &Pool<'_>, out: &mut Vec<u8>) -> Encoding;

    /// Bytes of each of the streams that encoded values consist of, where each is worth statistics of its own; else 0.
    fn stream(&self) -> usize {
        0
    }

    /// Whether little repeats in the encoded values, so that it is not worth looking for.
    fn is_noise(&self) -> bool {
        false
    }

    /// The window that the values of the page need, if they are long texts.
    fn long_window(&self) -> Option<u32> {
        None
    }

    /// Least and greatest value. None: no values.
    fn bounds(&mut self, pool: &Pool<'_>) -> Option<(Bound, Bound)>;

    /// Values that are not a number, where such can be.
    fn nan_count(&self) -> Option<i64> {
        None
    }

    /// Bytes of texts that are kept for the dictionary.
    fn kept_bytes(&self) -> usize {
        0
    }

    /// Forgets the values, and keeps what belongs to the chunk.
    fn clear(&mut self);

    /// Appends the body of the dictionary page and says how many entries it has; none without a dictionary. Forgets
    /// the dictionary.
    async fn take_dictionary(
        &mut self,
        _pool: &Pool<'_>,
        _out: &mut Vec<u8>,
        _pause: &mut Pacer,
    ) -> Option<u32> {
        None
    }
}

/// Empties what a page was made of. Memory that only an unusually large page needed is given back.
pub(crate) fn empty<T>(values: &mut Vec<T>) {
    values.clear();
    values.shrink_to(KEPT_BYTES / size_of::<T>());
}

/// How numbers of a leaf are laid out: whatever came out smallest for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    Plain,
    /// All first bytes, then all second ones, and so on.
    Split,
}

/// A number of a leaf.
pub(crate) trait Number: Copy + Ord {
    const ORDER: Order;
    type Bytes: AsRef<[u8]>;
    fn bytes(self) -> Self::Bytes;
    /// The one at a place, the lowest first.
    fn byte(self, place: usize) -> u8;
}

macro_rules! number {
    ($($type:ty: $order:ident)*) => {
        $(impl Number for $type {
            const ORDER: Order = Order::$order;
            type Bytes = [u8; size_of::<$type>()];
            fn bytes(self) -> Self::Bytes {
                self.to_le_bytes()
            }
            fn byte(self, place: usize) -> u8 {
                (self >> (place * 8)) as u8
            }
        })*
    };
}

number!(i32: I32 u32: U32 i64: I64 u64: U64);

/// Integers without a dictionary.
pub(crate) struct Numbers<T> {
    values: Vec<T>,
    layout: Layout,
}

impl<T: Number> Numbers<T> {
    pub(crate) fn new(layout: Layout) -> Self {
        Self {
            values: Vec::new(),
            layout,
        }
    }

    #[inline]
    pub(crate) fn push(&mut self, value: T) {
        self.values.push(value);
    }

    /// Appends some values of the current page again.
    pub(crate) fn repeat(&mut self, range: Range<usize>) {
        self.values.extend_from_within(range);
    }

    pub(crate) fn extend(&mut self, values: impl Iterator<Item = T>) {
        self.values.extend(values);
    }

    /// The first values of the page, at most so many.
    pub(crate) fn first(&self, most: usize) -> &[T] {
        &self.values[..most.min(self.values.len())]
    }
}

impl<T: Number> Values for Numbers<T> {
    const ORDER: Order = T::ORDER;

    fn len(&self) -> usize {
        self.values.len()
    }

    fn encode(&mut self, _: &Pool<'_>, out: &mut Vec<u8>) -> Encoding {
        match self.layout {
            Layout::Plain => plain(&self.values, T::bytes, out),
            Layout::Split => split(&self.values, out),
        }
    }

    /// Short numbers have streams that are alike, or nothing but zeros.
    fn stream(&self) -> usize {
        let is_worth_it = self.layout == Layout::Split
            && size_of::<T>() == size_of::<u64>()
            && self.values.len() >= STREAM_BYTES;
        if is_worth_it { self.values.len() } else { 0 }
    }

    fn bounds(&mut self, _: &Pool<'_>) -> Option<(Bound, Bound)> {
        let first = *self.values.first()?;
        let (least, greatest) = vivace_simd::wide(
            #[inline(always)]
            || {
                let (mut least, mut greatest) = (first, first);
                for value in &self.values {
                    least = least.min(*value);
                    greatest = greatest.max(*value);
                }
                (least, greatest)
            },
        );
        let bound = |value: T| Bound::exact(value.bytes().as_ref());
        Some((bound(least), bound(greatest)))
    }

    fn clear(&mut self) {
        empty(&mut self.values);
    }
}

fn plain<T: Copy, B: AsRef<[u8]>>(
    values: &[T],
    bytes: impl Fn(T) -> B,
    out: &mut Vec<u8>,
) -> Encoding {
    let start = out.len();
    out.resize(start + size_of_val(values), 0);
    for (place, value) in out[start..].chunks_exact_mut(size_of::<T>()).zip(values) {
        place.copy_from_slice(bytes(*value).as_ref());
    }
    Encoding::PLAIN
}

fn split<T: Number>(values: &[T], out: &mut Vec<u8>) -> Encoding {
    let start = out.len();
    out.resize(start + size_of_val(values), 0);
    let streams = out[start..].chunks_exact_mut(values.len().max(1));
    vivace_simd::wide(
        #[inline(always)]
        || {
            for (place, stream) in streams.enumerate() {
                for (byte, value) in stream.iter_mut().zip(values) {
                    *byte = value.byte(place);
                }
            }
        },
    );
    Encoding::BYTE_STREAM_SPLIT
}

/// Doubles.
pub(crate) struct Doubles {
    values: Vec<f64>,
}

impl Doubles {
    pub(crate) fn new() -> Self {
        Self { values: Vec::new() }
    }

    #[inline]
    pub(crate) fn push(&mut self, value: f64) {
        self.values.push(value);
    }

    /// Appends some values of the current page again.
    pub(crate) fn repeat(&mut self, range: Range<usize>) {
        self.values.extend_from_within(range);
    }

    pub(crate) fn extend(&mut self, values: impl Iterator<Item = f64>) {
        self.values.extend(values);
    }
}

impl Values for Doubles {
    const ORDER: Order = Order::F64;

    fn len(&self) -> usize {
        self.values.len()
    }

    fn encode(&mut self, _: &Pool<'_>, out: &mut Vec<u8>) -> Encoding {
        plain(&self.values, f64::to_le_bytes, out)
    }

    /// Those of the numbers; when there are none, of what is not a number.
    fn bounds(&mut self, _: &Pool<'_>) -> Option<(Bound, Bound)> {
        let all = self.values.iter().copied();
        let numbers = all.clone().filter(|value| !value.is_nan());
        let least = numbers.clone().min_by(f64::total_cmp);
        let least = least.or_else(|| all.clone().min_by(f64::total_cmp))?;
        let greatest = numbers.max_by(f64::total_cmp);
        let greatest = greatest.or_else(|| all.max_by(f64::total_cmp))?;
        let bound = |value: f64| Bound::exact(value.to_le_bytes());
        Some((bound(least), bound(greatest)))
    }

    fn nan_count(&self) -> Option<i64> {
        let count = self.values.iter().filter(|value| value.is_nan()).count();
        Some(count as i64)
    }

    fn clear(&mut self) {
        empty(&mut self.values);
    }
}

/// Booleans, as 0 or 1. PLAIN always: readers misread the other encoding.
pub(crate) struct Booleans {
    values: Vec<u8>,
}

impl Booleans {
    pub(crate) fn new() -> Self {
        Self { values: Vec::new() }
    }

    #[inline]
    pub(crate) fn push(&mut self, value: bool) {
        self.values.push(u8::from(value));
    }

    /// Appends some values of the current page again.
    pub(crate) fn repeat(&mut self, range: Range<usize>) {
        self.values.extend_from_within(range);
    }

    pub(crate) fn extend(&mut self, values: impl Iterator<Item = bool>) {
        self.values.extend(values.map(u8::from));
    }
}

impl Values for Booleans {
    const ORDER: Order = Order::Bool;

    fn len(&self) -> usize {
        self.values.len()
    }

    fn encode(&mut self, _: &Pool<'_>, out: &mut Vec<u8>) -> Encoding {
        encode::booleans(&self.values, out);
        Encoding::PLAIN
    }

    fn bounds(&mut self, _: &Pool<'_>) -> Option<(Bound, Bound)> {
        if self.values.is_empty() {
            return None;
        }
        let least = self.values.iter().fold(1, |all, value| all & value);
        let greatest = self.values.iter().fold(0, |any, value| any | value);
        Some((Bound::exact([least]), Bound::exact([greatest])))
    }

    fn clear(&mut self) {
        empty(&mut self.values);
    }
}
