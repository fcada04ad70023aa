//! Columns beside each other have the same levels, and mostly the same bytes for them: these are decoded once.

use bytes::Bytes;

use super::column::{ColumnPage, Shape};
use super::raw::{RawPage, level_width};
use super::slots::Slots;
use crate::encoding::decode::Pick;
use crate::thrift::Decoded;
use crate::values::Budget;

/// Levels of a page as encoded, and what they say of the rows that are read.
#[derive(Clone, Debug)]
pub(crate) struct KnownPage {
    /// Rows that began in earlier pages.
    before: u64,
    /// Of the page.
    count: usize,
    /// Bits of a repetition level.
    width: u32,
    /// The same levels say of another leaf that it has other values.
    max_def: u8,
    rep: Bytes,
    /// None: other columns have others.
    def: Option<Bytes>,
    slots: Slots,
    pick: Pick,
    /// Slots that earlier pages have of these rows.
    at: usize,
}

/// What is known of the levels of some rows.
#[derive(Default)]
pub(crate) struct Beside<'b> {
    /// As decoded.
    pub rep_levels: &'b [u8],
    pub def_levels: &'b [u8],
    pub pages: &'b [KnownPage],
    /// Pages that were decoded, for the columns that come next.
    pub noted: Option<&'b mut Vec<KnownPage>>,
}

impl Beside<'_> {
    /// Appends the levels that are known of a page, of both kinds or of repetition alone.
    #[inline]
    pub(super) fn append(
        &self,
        page: &RawPage,
        shape: Shape,
        before: u64,
        out: &mut ColumnPage,
        budget: &mut Budget,
    ) -> Decoded<(Option<Slots>, Option<Pick>)> {
        if shape.max_rep == 0 {
            return Ok((None, None));
        }
        let same = |known: &&KnownPage| {
            let count = page.header.values;
            (known.before, known.count, known.at) == (before, count, out.slots)
                && known.width == level_width(shape.max_rep)
                && known.rep == page.rep
        };
        let Some(known) = self.pages.iter().find(same) else {
            return Ok((None, None));
        };
        let range = known.at..known.at + known.slots.take;
        budget.take(range.len())?;
        let levels = self.rep_levels.get(range.clone()).unwrap_or_default();
        out.rep_levels.extend_from_slice(levels);
        let is_same = known.max_def == shape.max_def && known.def.as_ref() == Some(&page.def);
        if !is_same {
            return Ok((Some(known.slots), None));
        }
        budget.take(range.len())?;
        let levels = self.def_levels.get(range).unwrap_or_default();
        out.def_levels.extend_from_slice(levels);
        Ok((Some(known.slots), Some(known.pick)))
    }

    /// Notes a page whose slots come behind `at` others.
    #[inline]
    pub(super) fn note(
        &mut self,
        page: &RawPage,
        shape: Shape,
        before: u64,
        (slots, pick): (Slots, Pick),
        at: usize,
    ) {
        if let Some(noted) = &mut self.noted
            && shape.max_rep > 0
        {
            noted.push(KnownPage {
                before,
                count: page.header.values,
                width: level_width(shape.max_rep),
                max_def: shape.max_def,
                rep: page.rep.clone(),
                def: Some(page.def.clone()),
                slots,
                pick,
                at,
            });
        }
    }
}

impl KnownPage {
    /// For columns that have the same repetition levels, but others for definition.
    fn without_definitions(self) -> Self {
        Self { def: None, ..self }
    }
}

/// Adds the pages of a column to those known of the ones beside it, whose levels, repetition and definition, are `levels`.
pub(crate) fn learn(
    known: &mut Vec<KnownPage>,
    noted: Vec<KnownPage>,
    page: &ColumnPage,
    (rep_levels, def_levels): (&[u8], &[u8]),
) {
    if !noted.is_empty() && page.rep_levels == rep_levels {
        let is_same = page.def_levels == def_levels;
        known.extend(noted.into_iter().map(|page| match is_same {
            true => page,
            false => page.without_definitions(),
        }));
    }
}
