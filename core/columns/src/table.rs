//! All attributes of a level at once.

use crate::cells::{CellKind, words_of};
use crate::column::Level;
use crate::strings::Strings;

/// Attributes in the order of their owners, those that have a leaf of their own in a block left out (`Chunk::named`). Values without
/// a type that queries know (bytes, lists of keys, mixed arrays) are left out too.
#[derive(Clone, Debug)]
pub struct AttributeTable {
    pub level: Level,
    /// By attribute; ascending.
    pub owners: Vec<u32>,
    /// By attribute: number of `key_strings`.
    pub keys: Vec<u32>,
    pub key_strings: Strings,
    /// By attribute.
    pub kinds: Vec<CellKind>,
    /// By attribute, as in `Cells`.
    pub bits: Vec<u64>,
    pub elements: Vec<u64>,
    pub strings: Strings,
    /// Owner and key of each attribute in a block that was left out for its type, by ascending owner.
    pub hidden: Vec<(u32, u32)>,
}

impl AttributeTable {
    /// What it takes in memory, strings not counted.
    pub(crate) fn memory_bytes(&self) -> usize {
        let numbers =
            (self.owners.capacity() + self.keys.capacity() + 2 * self.hidden.capacity()) * 4;
        numbers + self.kinds.capacity() + (self.bits.capacity() + self.elements.capacity()) * 8
    }

    /// The words of an array; `elements_of` says what they are.
    pub fn array(&self, bits: u64) -> &[u64] {
        words_of(&self.elements, bits)
    }
}
