//! Pages: header, body, levels and values.

mod beside;
mod codec;
mod column;
mod frames;
mod header;
mod marked;
mod picked;
mod raw;
mod slots;

pub(crate) use beside::{Beside, KnownPage, learn};
pub use codec::Codec;
pub(crate) use column::Shape;
pub use column::{ColumnPage, DefLevels, RepLevels, Wanted};
pub(crate) use header::{Header, PageKind};
pub(crate) use marked::MarkedPage;
pub(crate) use picked::picked_entries;
pub(crate) use raw::{RawPage, dictionary, dictionary_with_pauses};
pub(crate) use slots::RowRange;
