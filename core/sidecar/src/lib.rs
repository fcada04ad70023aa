//! Sidecars: optional indexes and summaries stored beside a block; see README.md.

mod build;
mod data;
mod directory;
pub mod limits;
mod pages;
mod rice;
pub mod rollup;
mod section;
pub mod tags;
pub mod trace_index;
pub mod values;
mod writer;

pub use build::{BuildError, Built, ObjectSink, build, build_with};
pub use directory::{Directory, Entry};
pub use section::{ChunkAt, Damaged, Decode, Failure, Kind, SectionBuilder, SectionId};
pub use writer::Sections;
