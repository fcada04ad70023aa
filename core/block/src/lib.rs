//! What a block is: schema, meta, bloom filter, index, tenant index, keys; see README.md.

pub mod bloom;
pub mod commit_names;
mod commits;
pub mod dedicated;
mod dedicated_json;
mod format;
pub mod id;
pub mod index;
pub mod keys;
pub mod limits;
mod meta;
mod meta_json;
pub mod nested;
mod replaces;
pub mod schema;
pub mod tenant_index;
mod time;
mod trace_index;
mod well_known;

pub use commits::{Commits, Countable, Generation, LogIds, Origin};
pub use format::{Format, UnknownFormat};
pub use meta::{BlockMeta, DecodedSizes, MetaError};
pub use replaces::Replaces;
pub use time::ZERO_TIME;
pub use trace_index::TraceIndexObject;
pub use well_known::WellKnown;
