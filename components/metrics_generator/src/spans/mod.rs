//! What the processors have in common when they read spans.

mod filter;
mod hashes;
mod keys;
mod multiplier;
mod once;
mod selection;
mod texts;

use vivace_model::{TraceId, View};

pub use self::filter::Filter;
pub(crate) use self::filter::FilterRun;
pub(crate) use self::keys::{ABSENT, KeyIndex, Keys, Raw, printable, scalar};
pub(crate) use self::multiplier::MultiplierRun;
pub(crate) use self::selection::Selection;
pub(crate) use self::texts::{Texts, write_value};

/// A span that counts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    pub row: usize,
    pub trace_id: TraceId,
}

/// A batch that is being read.
pub(crate) struct Batch<'a> {
    pub view: &'a View<'a>,
    pub keys: &'a Keys,
    pub texts: &'a mut Texts,
    /// When the batch arrived.
    pub at_ms: i64,
}
