//! Rows of one page, decoded.

use super::beside::Beside;
use super::raw::RawPage;
use super::slots::{RowRange, Slots, append_levels, find_slots};
use crate::encoding::decode::{self, Pick};
use crate::encoding::hybrid::Hybrid;
use crate::error::Malformed;
use crate::thrift::Decoded;
use crate::values::{Budget, Dictionary, Values};

/// Level slots and values of some rows of a column. A slot has a value when its definition level is the highest.
#[derive(Clone, Debug, PartialEq)]
pub struct ColumnPage {
    /// One a slot; all zero, and not stored, when the column is not repeated. A row begins at each 0.
    pub rep_levels: Vec<u8>,
    /// One a slot; not stored when the column is required all the way: then every slot has a value.
    pub def_levels: Vec<u8>,
    /// Codes if the pages have a dictionary, values otherwise.
    pub values: Values,
    /// Level slots.
    pub slots: usize,
}

/// Which repetition levels are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepLevels {
    None,
    /// Only whether a level is the highest of the leaf: those that are not may read as lower than they are, and nothing is
    /// kept when none is.
    Repeats,
    All,
}

/// Which definition levels are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefLevels {
    None,
    /// Only whether there is a value: levels of slots without may read as lower than they are, and nothing is kept when
    /// there is no value at all.
    Present,
    All,
}

/// What of a column is kept. What is not is skipped as fast as its encoding allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wanted {
    pub rep: RepLevels,
    pub def: DefLevels,
    pub values: bool,
}

impl Wanted {
    pub const ALL: Self = Self {
        rep: RepLevels::All,
        def: DefLevels::All,
        values: true,
    };
    /// For columns where each owner has a value.
    pub const VALUES: Self = Self {
        rep: RepLevels::None,
        def: DefLevels::None,
        values: true,
    };
}

/// How a leaf's levels and values look.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    pub physical: vivace_block::schema::Physical,
    pub max_rep: u8,
    pub max_def: u8,
}

impl ColumnPage {
    pub(crate) fn new(shape: Shape) -> Self {
        Self {
            rep_levels: Vec::new(),
            def_levels: Vec::new(),
            values: decode::none_of(shape.physical),
            slots: 0,
        }
    }

    /// Makes room for some slots with a value each.
    pub(crate) fn reserve(&mut self, slots: usize) {
        self.rep_levels.reserve(slots);
        self.def_levels.reserve(slots);
        match &mut self.values {
            Values::Bool(values) => values.reserve(slots),
            Values::I32(values) => values.reserve(slots),
            Values::I64(values) => values.reserve(slots),
            Values::F64(values) => values.reserve(slots),
            Values::Codes(_) | Values::Bytes(_) => {}
        }
    }

    /// Makes room for `times` as much as it holds, but for no more than `most` slots.
    pub(crate) fn expect(&mut self, times: f64, most: usize) {
        fn grow<T>(all: &mut Vec<T>, times: f64, most: usize) {
            let wanted = ((all.len() as f64 * times) as usize).min(most);
            all.reserve_exact(wanted.saturating_sub(all.len()));
        }
        grow(&mut self.rep_levels, times, most);
        grow(&mut self.def_levels, times, most);
        match &mut self.values {
            Values::Codes(values) => grow(values, times, most),
            Values::Bool(values) => grow(values, times, most),
            Values::I32(values) => grow(values, times, most),
            Values::I64(values) => grow(values, times, most),
            Values::F64(values) => grow(values, times, most),
            Values::Bytes(_) => {}
        }
    }

    /// Appends what a page has of `rows`, when `before` rows began in earlier pages. Returns how many rows begin in it.
    /// `dictionary` is asked for when a page with codes follows one without, or the other way round.
    pub(crate) fn append(
        &mut self,
        page: &RawPage,
        shape: Shape,
        (before, rows): (u64, RowRange),
        beside: &mut Beside<'_>,
        dictionary: impl Fn() -> Decoded<std::sync::Arc<Dictionary>>,
        budget: &mut Budget,
    ) -> Decoded<u64> {
        let (slots, pick) = match beside.append(page, shape, before, self, budget)? {
            (Some(slots), Some(pick)) => (slots, pick),
            (Some(slots), None) => {
                let pick = self.append_definitions(page, shape, &slots, rows.wanted.def, budget)?;
                (slots, pick)
            }
            (None, _) => {
                let slots = find_slots(page, shape, before, rows, self, budget)?;
                let pick = self.append_definitions(page, shape, &slots, rows.wanted.def, budget)?;
                beside.note(page, shape, before, (slots, pick), self.slots);
                (slots, pick)
            }
        };
        self.slots += slots.take;
        if pick.take > 0 && rows.wanted.values {
            self.append_values(page, pick, beside.rep_levels.len(), dictionary, budget)?;
        }
        Ok(slots.rows)
    }

    /// Makes room for `expected` codes.
    pub(super) fn append_values(
        &mut self,
        page: &RawPage,
        pick: Pick,
        expected: usize,
        dictionary: impl Fn() -> Decoded<std::sync::Arc<Dictionary>>,
        budget: &mut Budget,
    ) -> Decoded<()> {
        let body = page.values()?;
        let encoding = page.header.encoding;
        if !decode::is_dictionary(encoding) {
            if let Values::Codes(codes) = &self.values {
                self.values = resolve(&*dictionary()?, codes)?;
            }
            return decode::values(encoding, &body, pick, budget, &mut self.values);
        }
        if self.values.is_empty() {
            self.values = Values::Codes(Vec::with_capacity(expected));
        }
        match &mut self.values {
            Values::Codes(codes) => decode::codes(&body, pick, budget, codes)?,
            values => {
                let mut codes = Vec::new();
                decode::codes(&body, pick, budget, &mut codes)?;
                extend(values, resolve(&*dictionary()?, &codes)?, budget)?;
            }
        }
        Ok(())
    }

    fn append_definitions(
        &mut self,
        page: &RawPage,
        shape: Shape,
        slots: &Slots,
        wanted: DefLevels,
        budget: &mut Budget,
    ) -> Decoded<Pick> {
        if shape.max_def == 0 {
            return Ok(Pick {
                skip: slots.skip,
                take: slots.take,
            });
        }
        if slots.take == 0 {
            return Ok(Pick { skip: 0, take: 0 });
        }
        let max = u32::from(shape.max_def);
        let mut levels: Hybrid<'_> = page.def_levels(shape.max_def)?;
        let skip = levels.skip_counting(slots.skip, max)?;
        if wanted == DefLevels::None {
            let take = levels.skip_counting(slots.take, max)?;
            return Ok(Pick { skip, take });
        }
        if wanted == DefLevels::Present
            && self.def_levels.is_empty()
            && levels.clone().skip_until(slots.take, max, 1)?.1 == 0
        {
            return Ok(Pick { skip, take: 0 });
        }
        let (before, out) = (self.slots, &mut self.def_levels);
        let take = append_levels(&mut levels, slots.take, shape.max_def, before, out, budget)?;
        Ok(Pick { skip, take })
    }
}

pub(super) fn resolve(dictionary: &Dictionary, codes: &[u32]) -> Decoded<Values> {
    dictionary
        .resolve(codes)
        .ok_or_else(|| Malformed::new("dictionary index out of range"))
}

fn extend(values: &mut Values, more: Values, budget: &mut Budget) -> Decoded<()> {
    match (values, more) {
        (Values::Bool(values), Values::Bool(more)) => values.extend(more),
        (Values::I32(values), Values::I32(more)) => values.extend(more),
        (Values::I64(values), Values::I64(more)) => values.extend(more),
        (Values::F64(values), Values::F64(more)) => values.extend(more),
        (Values::Bytes(values), Values::Bytes(more)) => {
            for value in more.iter() {
                budget.take(value.len())?;
                values.push(value);
            }
        }
        _ => {
            return Err(Malformed::new(
                "dictionary type does not match the column type",
            ));
        }
    }
    Ok(())
}
