//! What the filters hold: hashes of (column, value) pairs, and of columns. Everything here is part of the stored format.

use vivace_columns::{Column, Level};
use vivace_engine::Needle;
use vivace_traceql::Intrinsic;
use xxhash_rust::xxh64::xxh64;

/// The intrinsics that are indexed. Each is hashed by its position.
pub(super) const INTRINSICS: [Intrinsic; 7] = [
    Intrinsic::Name,
    Intrinsic::StatusMessage,
    Intrinsic::EventName,
    Intrinsic::LinkTraceId,
    Intrinsic::LinkSpanId,
    Intrinsic::InstrumentationName,
    Intrinsic::InstrumentationVersion,
];

/// A longer string is a `Class::LongText`.
const SHORT_TEXT_BYTES: usize = 128;

/// A filter that exceeds its budget leaves out classes, the last first. A term's class follows from its value, so a query knows it too.
#[derive(Clone, Copy)]
pub(super) enum Class {
    Column,
    /// And booleans.
    Text,
    Int,
    LongText,
    /// Doubles that are not integers: mostly measurements.
    Fraction,
}

pub(super) const CLASSES: usize = Class::Fraction as usize + 1;
const CLASS_MASK: u64 = 7;

/// A hash, with its class in the low bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Term(pub(super) u64);

impl Term {
    fn new(hash: u64, class: Class) -> Self {
        Self(hash & !CLASS_MASK | class as u64)
    }

    pub(super) fn class(self) -> usize {
        (self.0 & CLASS_MASK) as usize
    }
}

/// The hash of a column, which seeds those of its values.
#[derive(Clone, Copy)]
pub(super) struct Key(u64);

impl Key {
    /// None: the column is not indexed.
    pub fn of_column(column: &Column) -> Option<Self> {
        match column {
            Column::Attribute(level, name) => Some(Self::of_attribute(*level, name.as_bytes())),
            Column::Intrinsic(intrinsic) => {
                let position = INTRINSICS.iter().position(|one| one == intrinsic)?;
                Some(Self(xxh64(&[position as u8], 0)))
            }
            _ => None,
        }
    }

    /// Spans and resources share their keys, so that an unscoped attribute takes one lookup.
    pub fn of_attribute(level: Level, name: &[u8]) -> Self {
        let seed = match level {
            Level::Trace | Level::Resource | Level::Span => 1,
            Level::Scope => 2,
            Level::Event => 3,
            Level::Link => 4,
        };
        Self(xxh64(name, seed))
    }

    /// The column has some value.
    pub fn present(self) -> Term {
        Term::new(self.0, Class::Column)
    }

    pub fn text(self, text: &[u8]) -> Term {
        let class = match text.len() <= SHORT_TEXT_BYTES {
            true => Class::Text,
            false => Class::LongText,
        };
        Term::new(xxh64(text, self.0), class)
    }

    pub fn int(self, value: i64) -> Term {
        Term::new(xxh64(&value.to_le_bytes(), self.0 ^ 1), Class::Int)
    }

    /// Numbers are equal by value, whatever their types.
    pub fn float(self, value: f64) -> Term {
        let integers = i64::MIN as f64..-(i64::MIN as f64);
        match integers.contains(&value) && value.fract() == 0.0 {
            true => self.int(value as i64),
            false => Term::new(xxh64(&value.to_le_bytes(), self.0 ^ 2), Class::Fraction),
        }
    }

    pub fn bool(self, value: bool) -> Term {
        Term::new(xxh64(&[value.into()], self.0 ^ 3), Class::Text)
    }

    pub fn needle(self, needle: &Needle) -> Term {
        match needle {
            Needle::Text(text) => self.text(text),
            Needle::Int(value) => self.int(*value),
            Needle::Float(value) => self.float(*value),
            Needle::Bool(value) => self.bool(*value),
        }
    }
}
