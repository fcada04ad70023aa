//! The value index: for each granule of a block, a filter that says which attribute values it may contain.
//!
//! A granule is a row group, or a range of rows of a large one. Its filter is a Golomb-coded set of hashes, which takes a third less
//! space than a blocked Bloom filter with the same false-positive rate. Consecutive granules form a segment, whose filters are
//! interleaved in pages by hash: one small read answers a value for the whole segment. The format is in README.md.

mod builder;
mod collector;
mod filter;
mod index;
mod limits;
mod lookup;
mod term;
#[cfg(test)]
mod tests;

pub use builder::ValuesBuilder;
pub use index::{Granule, Granules, Segment, ValueIndex};
pub use lookup::Lookup;
pub use term::Term;

use crate::{Kind, SectionId};

const VERSION: u16 = 1;

/// The section that decodes to a [`ValueIndex`].
pub const INDEX: SectionId = SectionId::new(Kind::VALUES, VERSION, 0);

/// The section with the pages of a segment.
fn pages_of(segment: usize) -> SectionId {
    SectionId::new(Kind::VALUES, VERSION, segment as u32 + 1)
}
