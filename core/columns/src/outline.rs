//! What is known about a column in pages of spans without reading them.

use std::ops::Range;
use std::rc::Rc;

use crate::Cells;

/// The values that a column can have in each page. Any span may also have no value.
pub struct Outline {
    /// The values to which [`Possible::Among`] refers.
    pub cells: Rc<Cells>,
    pub pages: Vec<Possible>,
}

/// The values that a column can have in one page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Possible {
    /// The values of these owners in [`Outline::cells`].
    Among(Range<u32>),
    /// Integers or durations between a minimum and a maximum.
    Integers(i64, i64),
    Anything,
}
