//! Attribute names, and the distinct values of low-cardinality fields.
//!
//! Each name and value has the first row group in which it occurs. A job that ends before row group `n` answers with all that
//! occur before `n`: that includes its own, and the union of a block's first jobs is the same as if they had scanned.

mod build;
mod encoding;
mod limits;

use std::collections::BTreeMap;

use vivace_block::WellKnown;
use vivace_columns::{Column, Level};
use vivace_engine::Tag;

pub use build::TagsBuilder;

use crate::section::{Kind, SectionId};

/// Decodes to [`Names`].
pub const NAMES: SectionId = SectionId::new(Kind::TAGS, 1, 0);

/// Each decodes to [`Values`]. The first is small and inline; a field is in at most one.
pub const VALUES: [SectionId; 2] = [
    SectionId::new(Kind::TAGS, 1, 1),
    SectionId::new(Kind::TAGS, 1, 2),
];

/// All attribute names of a block.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Names {
    /// By level: the first row group of each name.
    levels: [BTreeMap<Box<str>, u32>; Level::ALL.len()],
}

impl Names {
    /// False: at that level the attribute has no value and no array element anywhere in the block, so no `=` with a value matches.
    /// It may still be there as an empty array, or with a type that queries cannot see.
    pub fn may_have(&self, level: Level, key: &str) -> bool {
        is_service_name(level, key) || self.levels[level as usize].contains_key(key)
    }

    /// The names of a level in the row groups before `end`.
    pub fn before(&self, level: Level, end: u32) -> impl Iterator<Item = &str> {
        let names = self.levels[level as usize].iter();
        names.filter_map(move |(name, first)| (*first < end).then_some(&**name))
    }
}

/// A missing service name reads as the empty string, so it has a value even where it is not a name.
fn is_service_name(level: Level, key: &str) -> bool {
    level == Level::Resource && key == WellKnown::ServiceName.attribute()
}

/// All distinct values of some fields of a block.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Values {
    fields: BTreeMap<Column, Vec<(u32, Tag)>>,
}

impl Values {
    /// Each value with its first row group, sorted. None: the field is not in this section.
    pub fn of(&self, column: &Column) -> Option<&[(u32, Tag)]> {
        self.fields.get(column).map(Vec::as_slice)
    }
}
