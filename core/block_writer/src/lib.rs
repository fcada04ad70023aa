//! Writes vParquet blocks from SpanBatches and from rows of other blocks; see README.md.

mod column;
pub mod compactor;
mod copy;
mod encode;
mod error;
mod file;
mod footer;
pub mod limits;
mod options;
mod pool;
mod split;
mod table;
mod trace;
mod types;
mod write;

pub use copy::{BlockCopier, CopiedRow};
pub use error::{CopyError, EncodeError, WriteError};
pub use options::{ALL_TRACES, Bounds, Built, Options, Sink};
pub use split::split;
pub use write::write_block;
