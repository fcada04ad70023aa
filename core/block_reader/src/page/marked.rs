//! A page in which a row is found without going through those before it.

use std::ops::Range;
use std::sync::Arc;

use super::column::{ColumnPage, Shape, resolve};
use super::raw::RawPage;
use super::slots::append_levels;
use crate::encoding::decode::{self, Pick};
use crate::encoding::hybrid::{Hybrid, Position};
use crate::encoding::number;
use crate::error::Malformed;
use crate::limits::{DECODED_PAGE_BYTES, ROWS_PER_MARK};
use crate::thrift::Decoded;
use crate::values::{Budget, ByteArrays, Dictionary, Values};

/// It begins with a row.
pub(crate) struct MarkedPage {
    page: RawPage,
    shape: Shape,
    /// One for every `ROWS_PER_MARK` rows.
    marks: Vec<Mark>,
    /// Of encodings in which each value depends on those before.
    decoded: Option<Values>,
}

/// Where a row begins.
#[derive(Clone, Copy, Default)]
struct Mark {
    slot: u32,
    value: u32,
    rep: Position,
    def: Position,
}

/// Stands at the beginning of a row.
#[derive(Clone)]
struct Cursor<'p> {
    shape: Shape,
    slots: usize,
    slot: usize,
    value: usize,
    rep: Hybrid<'p>,
    def: Hybrid<'p>,
}

impl<'p> Cursor<'p> {
    fn new(page: &'p RawPage, shape: Shape, mark: Mark) -> Decoded<Self> {
        Ok(Self {
            shape,
            slots: page.header.values,
            slot: mark.slot as usize,
            value: mark.value as usize,
            rep: page.rep_levels(shape.max_rep)?.at(mark.rep),
            def: page.def_levels(shape.max_def)?.at(mark.def),
        })
    }

    fn mark(&self) -> Mark {
        Mark {
            slot: self.slot as u32,
            value: self.value as u32,
            rep: self.rep.position(),
            def: self.def.position(),
        }
    }

    fn skip(&mut self, rows: usize) -> Decoded<()> {
        let left = self.slots - self.slot;
        let mut slots = rows.min(left);
        if self.shape.max_rep > 0 {
            let (passed, begun) = self.rep.clone().skip_until(left, 0, rows + 1)?;
            slots = passed - usize::from(begun > rows);
            self.rep.skip(slots)?;
        }
        self.slot += slots;
        self.value += match self.shape.max_def {
            0 => slots,
            max => self.def.skip_counting(slots, max.into())?,
        };
        Ok(())
    }
}

impl MarkedPage {
    pub fn new(page: &RawPage, shape: Shape) -> Decoded<Self> {
        let (mut marks, mut cursor) = (Vec::new(), Cursor::new(page, shape, Mark::default())?);
        while cursor.slot < cursor.slots && size_of_val(&marks[..]) < DECODED_PAGE_BYTES {
            marks.push(cursor.mark());
            cursor.skip(ROWS_PER_MARK)?;
        }
        cursor.skip(cursor.slots)?;
        marks.shrink_to_fit();
        let decoded = decoded(page, shape, cursor.value);
        Ok(Self {
            page: decoded
                .as_ref()
                .map_or_else(|| page.clone(), |_| page.without_values()),
            shape,
            marks,
            decoded,
        })
    }

    pub fn memory_bytes(&self) -> usize {
        self.page.memory_bytes()
            + size_of_val(&self.marks[..])
            + self.decoded.as_ref().map_or(0, Values::memory_bytes)
    }

    /// All of its values, if they are byte strings without a dictionary.
    pub fn byte_arrays(&self) -> Option<&ByteArrays> {
        match &self.decoded {
            Some(Values::Bytes(values)) => Some(values),
            _ => None,
        }
    }

    /// Appends levels and values of rows, counted from the first of the page.
    pub fn append(
        &self,
        rows: Range<usize>,
        out: &mut ColumnPage,
        dictionary: impl Fn() -> Decoded<Arc<Dictionary>>,
        budget: &mut Budget,
    ) -> Decoded<()> {
        let number = (rows.start / ROWS_PER_MARK).min(self.marks.len().saturating_sub(1));
        let mut start = Cursor::new(
            &self.page,
            self.shape,
            self.marks.get(number).copied().unwrap_or_default(),
        )?;
        start.skip(rows.start - number * ROWS_PER_MARK)?;
        let mut end = start.clone();
        end.skip(rows.len())?;
        let (
            slots,
            Shape {
                max_rep, max_def, ..
            },
        ) = (end.slot - start.slot, self.shape);
        if max_rep > 0 {
            append_levels(
                &mut start.rep,
                slots,
                max_rep,
                out.slots,
                &mut out.rep_levels,
                budget,
            )?;
        }
        if max_def > 0 {
            append_levels(
                &mut start.def,
                slots,
                max_def,
                out.slots,
                &mut out.def_levels,
                budget,
            )?;
        }
        out.slots += slots;
        let (skip, take) = (start.value, end.value - start.value);
        match &self.decoded {
            _ if take == 0 => Ok(()),
            None => out.append_values(&self.page, Pick { skip, take }, 0, dictionary, budget),
            Some(decoded) => {
                if let Values::Codes(codes) = &out.values {
                    out.values = resolve(&*dictionary()?, codes)?;
                }
                let before = out.values.memory_bytes();
                copy(decoded, skip..skip + take, &mut out.values)
                    .ok_or_else(|| Malformed::new("the page ends before its last value"))?;
                budget.take(out.values.memory_bytes() - before)
            }
        }
    }
}

/// None also where they are too many, or broken: that is for those to find who need them.
fn decoded(page: &RawPage, shape: Shape, take: usize) -> Option<Values> {
    let (mut values, encoding) = (decode::none_of(shape.physical), page.header.encoding);
    let is_chained = encoding == number::DELTA_BINARY_PACKED
        || matches!(values, Values::Bytes(_)) && !decode::is_dictionary(encoding);
    let body = page.values().ok().filter(|_| is_chained)?;
    decode::values(
        encoding,
        &body,
        Pick { skip: 0, take },
        &mut Budget::new(DECODED_PAGE_BYTES),
        &mut values,
    )
    .ok()?;
    Some(values)
}

fn copy(all: &Values, range: Range<usize>, out: &mut Values) -> Option<()> {
    match (all, out) {
        (Values::I32(all), Values::I32(out)) => out.extend_from_slice(all.get(range)?),
        (Values::I64(all), Values::I64(out)) => out.extend_from_slice(all.get(range)?),
        (Values::Bytes(all), Values::Bytes(out)) => {
            for index in range {
                out.push(all.get(index)?);
            }
        }
        _ => return None,
    }
    Some(())
}
