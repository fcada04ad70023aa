//! What some batches contain, in about 2 % of their size: enough to see that they lack what a query [requires](Required).
//!
//! A summary has a Bloom filter of keys and values, the least and the greatest number of each key, and the time range. It exists only
//! in memory, so its hashes may change from release to release.

mod builder;

use std::hash::BuildHasher as _;
use std::ops::RangeInclusive;

use foldhash::fast::FixedState;
use vivace_block::WellKnown;
use vivace_columns::{Column, Level, kind, status};
use vivace_traceql::Intrinsic;

pub use self::builder::BatchSummaryBuilder;
use crate::required::{Needle, Required};

/// Keys whose numbers have bounds. Further keys may have any number.
const BOUNDED_KEYS: usize = 32;

/// A term sets two bits in each word of one block.
type Block = [u64; 4];

/// Of one or more batches.
pub struct BatchSummary {
    /// Never empty.
    filter: Box<[Block]>,
    bounds: Box<[Bounds]>,
    /// Unix nanoseconds: the earliest start and the latest end of a span.
    times: (u64, u64),
}

/// Of the numbers of one key. Integers are rounded like those of a query, which keeps their order.
#[derive(Clone, Copy)]
struct Bounds {
    key: Key,
    least: f64,
    greatest: f64,
}

/// The hash of a column, which seeds those of its values.
#[derive(Clone, Copy, PartialEq)]
struct Key(u64);

fn mix(one: u64, other: u64) -> u64 {
    let product =
        u128::from(one ^ 0x243f_6a88_85a3_08d3) * u128::from(other ^ 0x9e37_79b9_7f4a_7c15);
    product as u64 ^ (product >> 64) as u64
}

fn text_hash(text: &[u8]) -> u64 {
    FixedState::default().hash_one(text)
}

impl Key {
    fn of_attribute(level: Level, name_hash: u64) -> Self {
        Self(mix(name_hash, level as u64))
    }

    fn of_intrinsic(intrinsic: Intrinsic) -> Self {
        Self(mix(0, intrinsic as u64))
    }

    /// The term of a text's hash, an integer's bits or a boolean.
    fn term(self, value: u64) -> u64 {
        mix(self.0, value)
    }
}

/// A term's block among so many, and its bits there.
fn bits_of(term: u64, blocks: usize) -> (usize, Block) {
    let spread = mix(term, 0);
    let bit = |number: usize| 1_u64 << ((spread >> (6 * number)) & 63);
    let block = ((term >> 32) * blocks as u64) >> 32;
    let bits = std::array::from_fn(|word| bit(2 * word) | bit(2 * word + 1));
    (block as usize, bits)
}

/// What a query requires, as summaries are asked for it.
pub struct SummaryLookup(Formula);

enum Formula {
    Term(u64),
    Between(Key, f64, f64),
    All(Vec<Formula>),
    Any(Vec<Formula>),
}

impl SummaryLookup {
    /// None: no summary can rule it out.
    pub fn new(required: &Required) -> Option<Self> {
        Formula::new(required).map(Self)
    }
}

impl Formula {
    /// None: always true.
    fn new(required: &Required) -> Option<Self> {
        use Intrinsic as I;
        let attribute =
            |level: &Level, name: &str| Key::of_attribute(*level, text_hash(name.as_bytes()));
        // A missing one reads as the empty text.
        let is_service = |level: &Level, name: &str| {
            *level == Level::Resource && name == WellKnown::ServiceName.attribute()
        };
        Some(match required {
            Required::All(parts) => {
                let parts: Vec<Self> = parts.iter().filter_map(Self::new).collect();
                return (!parts.is_empty()).then_some(Self::All(parts));
            }
            Required::Any(parts) => Self::Any(parts.iter().map(Self::new).collect::<Option<_>>()?),
            Required::Column(Column::Attribute(level, name)) if !is_service(level, name) => {
                Self::Term(attribute(level, name).0)
            }
            Required::Between(Column::Attribute(level, name), least, greatest) => {
                Self::Between(attribute(level, name), *least, *greatest)
            }
            Required::Between(Column::Intrinsic(I::Duration), least, greatest) => {
                Self::Between(Key::of_intrinsic(I::Duration), *least, *greatest)
            }
            Required::Value(Column::Attribute(level, name), needle) => {
                let key = attribute(level, name);
                match needle {
                    Needle::Text(text) if text.is_empty() && is_service(level, name) => {
                        return None;
                    }
                    Needle::Text(text) => Self::Term(key.term(text_hash(text))),
                    Needle::Int(value) => Self::Term(key.term(value.cast_unsigned())),
                    Needle::Bool(value) => Self::Term(key.term(u64::from(*value))),
                    Needle::Float(value) => Self::Between(key, *value, *value),
                }
            }
            Required::Value(Column::Intrinsic(intrinsic), needle) => {
                let key = Key::of_intrinsic(*intrinsic);
                match (intrinsic, needle) {
                    (
                        I::Name
                        | I::StatusMessage
                        | I::EventName
                        | I::InstrumentationName
                        | I::InstrumentationVersion,
                        Needle::Text(text),
                    ) => Self::Term(key.term(text_hash(text))),
                    (I::Status, Needle::Int(code)) => {
                        Self::Term(key.term(status(code.cast_unsigned()) as u64))
                    }
                    (I::Kind, Needle::Int(code)) => {
                        Self::Term(key.term(kind(code.cast_unsigned()) as u64))
                    }
                    (I::Duration, Needle::Int(nanos)) => {
                        Self::Between(key, *nanos as f64, *nanos as f64)
                    }
                    _ => return None,
                }
            }
            _ => return None,
        })
    }
}

impl BatchSummary {
    /// False only if the batches lack what is required.
    pub fn may_have(&self, lookup: &SummaryLookup) -> bool {
        self.holds(&lookup.0)
    }

    fn holds(&self, formula: &Formula) -> bool {
        match formula {
            Formula::Term(term) => {
                let (block, bits) = bits_of(*term, self.filter.len());
                std::iter::zip(self.filter[block], bits).all(|(word, bits)| word & bits == bits)
            }
            Formula::Between(key, least, greatest) => {
                match self.bounds.iter().find(|bounds| bounds.key == *key) {
                    Some(bounds) => bounds.least <= *greatest && *least <= bounds.greatest,
                    None => self.bounds.len() == BOUNDED_KEYS,
                }
            }
            Formula::All(parts) => parts.iter().all(|part| self.holds(part)),
            Formula::Any(parts) => parts.iter().any(|part| self.holds(part)),
        }
    }

    /// False only if no batch has a part of a trace that overlaps a time, in Unix nanoseconds.
    pub fn may_overlap(&self, window: &RangeInclusive<u64>) -> bool {
        self.times.0 <= *window.end() && *window.start() <= self.times.1
    }

    /// Without its own size.
    pub fn memory_bytes(&self) -> usize {
        size_of_val(&self.filter[..]) + size_of_val(&self.bounds[..])
    }
}
