//! `vivace block`: blocks for operators; see README.md.

mod arguments;
mod block;
mod cat;
mod folder;
mod inspect;
mod list;
mod parquet;
mod projection;
mod run;
mod sidecar;
mod source;
mod verify;

pub use arguments::split as split_flags;
pub use folder::LocalFolder;
pub use run::{Connect, run};
pub use source::{ListedBlock, ObjectSource, ObjectSourceError};
