//! Exact pre-aggregated span metrics of one block.
//!
//! A **series** is the spans that agree in every [dimension](Dimensions). A **cell** is the spans of one series that start in one
//! interval `(t, t + resolution]`. A **tier** has all cells at one resolution, in pages by time. A page has up to four
//! [streams](Stream), stored apart, so that a query reads only what its function needs.
//!
//! **Fine tiers** have histograms with 16 buckets for each power of two, and no durations. They follow the others in both sections,
//! where release 0.2 does not look.
//!
//! Section 0 is the [`Summary`]: series, tiers and page offsets. Section 1 has the pages.

mod builder;
mod cell_index;
mod cells;
mod chunk;
mod encode;
mod fine;
mod limits;
mod page;
mod series;
mod summary;
mod table;
#[cfg(test)]
mod tests;

pub use builder::RollupBuilder;
pub use chunk::SeriesChunk;
pub use page::{PageCells, Stream};
pub use series::Dimensions;
pub use summary::{Page, Summary, Tier};

use crate::section::{Kind, SectionId};

const VERSION: u16 = 1;

/// The section that decodes to a [`Summary`].
pub const SUMMARY: SectionId = SectionId::new(Kind::ROLLUP, VERSION, 0);

/// The section that the offsets of a [`Page`] refer to.
pub const PAGES: SectionId = SectionId::new(Kind::ROLLUP, VERSION, 1);

const NANOS_PER_SECOND: u64 = 1_000_000_000;
