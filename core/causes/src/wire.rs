//! A summary as bytes: a version, then its fields in order. Numbers are LEB128, and a name is spelled out only the first time.

use std::sync::Arc;

use foldhash::HashMap;
use vivace_traceql::wire::Damage;

use crate::limits::{EXAMPLES, NAME_BYTES, TABLE_ROWS};
use crate::summary::{Role, Shape, Summary, Table};
use crate::sums::{BUCKETS, Examples, Histogram, Sum};

const VERSION: u8 = 1;

impl Summary {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::default();
        out.bytes.push(VERSION);
        self.put(&mut out);
        out.bytes
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Damage> {
        let Some((&VERSION, rest)) = bytes.split_first() else {
            return Err(Damage("unsupported version of a summary of traces"));
        };
        let names = Vec::new();
        let mut from = Reader { rest, names };
        let summary = Self::take(&mut from).filter(|_| from.rest.is_empty());
        summary.ok_or(Damage("invalid summary of traces"))
    }
}

#[derive(Default)]
pub(crate) struct Writer {
    bytes: Vec<u8>,
    /// Numbered from 1.
    names: HashMap<Arc<str>, u64>,
}

pub(crate) struct Reader<'b> {
    rest: &'b [u8],
    names: Vec<Arc<str>>,
}

pub(crate) trait Wire: Sized {
    fn put(&self, out: &mut Writer);

    fn take(from: &mut Reader<'_>) -> Option<Self>;

    /// The length of all names in it.
    fn name_bytes(&self) -> usize {
        0
    }
}

/// Implements [`Wire`] for a struct.
macro_rules! fields {
    ($name:ident { $($field:ident),* $(,)? }) => {
        impl $crate::wire::Wire for $name {
            fn put(&self, out: &mut $crate::wire::Writer) {
                $($crate::wire::Wire::put(&self.$field, out);)*
            }

            fn take(from: &mut $crate::wire::Reader<'_>) -> Option<Self> {
                Some(Self { $($field: $crate::wire::Wire::take(from)?),* })
            }

            fn name_bytes(&self) -> usize {
                [$($crate::wire::Wire::name_bytes(&self.$field)),*].into_iter().sum()
            }
        }
    };
}
pub(crate) use fields;

impl Wire for u128 {
    fn put(&self, out: &mut Writer) {
        let mut rest = *self;
        while rest >= 0x80 {
            out.bytes.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        out.bytes.push(rest as u8);
    }

    fn take(from: &mut Reader<'_>) -> Option<Self> {
        let mut number = 0;
        for shift in (0..Self::BITS).step_by(7) {
            let byte = *from.rest.split_off_first()?;
            number |= Self::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }
}

macro_rules! numbers {
    ($($name:ty),*) => {$(
        impl Wire for $name {
            fn put(&self, out: &mut Writer) {
                (*self as u128).put(out);
            }

            fn take(from: &mut Reader<'_>) -> Option<Self> {
                u128::take(from)?.try_into().ok()
            }
        }
    )*};
}
numbers!(u8, u64, usize);

/// Values are listed in the order of their discriminants.
macro_rules! choices {
    ($($name:ty: $values:expr),*) => {$(
        impl Wire for $name {
            fn put(&self, out: &mut Writer) {
                (*self as u8).put(out);
            }

            fn take(from: &mut Reader<'_>) -> Option<Self> {
                $values.get(usize::take(from)?).copied()
            }
        }
    )*};
}
choices!(
    bool: [false, true],
    Shape: [Shape::Whole, Shape::Orphans, Shape::Rootless],
    Role: [Role::Own, Role::Call, Role::External, Role::Outlasted]
);

impl Wire for Arc<str> {
    fn put(&self, out: &mut Writer) {
        let known = out.names.get(self).copied();
        known.unwrap_or(0).put(out);
        if known.is_none() {
            let number = out.names.len() as u64 + 1;
            out.names.insert(Arc::clone(self), number);
            self.len().put(out);
            out.bytes.extend_from_slice(self.as_bytes());
        }
    }

    fn take(from: &mut Reader<'_>) -> Option<Self> {
        if let Some(known) = usize::take(from)?.checked_sub(1) {
            return from.names.get(known).cloned();
        }
        let length = usize::take(from).filter(|length| *length <= NAME_BYTES + 1)?;
        let name = Self::from(str::from_utf8(from.rest.split_off(..length)?).ok()?);
        from.names.push(Arc::clone(&name));
        Some(name)
    }

    fn name_bytes(&self) -> usize {
        self.len()
    }
}

impl<T: Wire> Wire for Option<T> {
    fn put(&self, out: &mut Writer) {
        self.is_some().put(out);
        if let Some(value) = self {
            value.put(out);
        }
    }

    fn take(from: &mut Reader<'_>) -> Option<Self> {
        Some(match bool::take(from)? {
            true => Some(T::take(from)?),
            false => None,
        })
    }

    fn name_bytes(&self) -> usize {
        self.as_ref().map_or(0, T::name_bytes)
    }
}

impl<A: Wire, B: Wire> Wire for (A, B) {
    fn put(&self, out: &mut Writer) {
        self.0.put(out);
        self.1.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Option<Self> {
        Some((A::take(from)?, B::take(from)?))
    }

    fn name_bytes(&self) -> usize {
        self.0.name_bytes() + self.1.name_bytes()
    }
}

impl<T: Wire + Default, const N: usize> Wire for [T; N] {
    fn put(&self, out: &mut Writer) {
        self.iter().for_each(|one| one.put(out));
    }

    fn take(from: &mut Reader<'_>) -> Option<Self> {
        let mut all: Self = std::array::from_fn(|_| T::default());
        for one in &mut all {
            *one = T::take(from)?;
        }
        Some(all)
    }

    fn name_bytes(&self) -> usize {
        self.iter().map(T::name_bytes).sum()
    }
}

impl Wire for Histogram {
    fn put(&self, out: &mut Writer) {
        self.0.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Option<Self> {
        <[u64; BUCKETS]>::take(from).map(Self)
    }
}

impl Wire for Examples {
    fn put(&self, out: &mut Writer) {
        self.0.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Option<Self> {
        <[(u64, u128); EXAMPLES]>::take(from).map(Self)
    }
}

impl<K: Wire + Ord + Clone, V: Wire + Sum> Wire for Table<K, V> {
    fn put(&self, out: &mut Writer) {
        (self.is_cut, self.iter().len()).put(out);
        for (key, value) in self.iter() {
            key.put(out);
            value.put(out);
        }
    }

    fn take(from: &mut Reader<'_>) -> Option<Self> {
        let is_cut = bool::take(from)?;
        let mut table = Self::default();
        for _ in 0..usize::take(from).filter(|rows| *rows <= TABLE_ROWS)? {
            table.add(K::take(from)?, &V::take(from)?);
        }
        table.is_cut = is_cut;
        Some(table)
    }
}
