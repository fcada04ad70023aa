//! A field compared with a literal, on whole columns.

use std::collections::HashSet;
use std::io::Write;
use std::sync::Arc;

use vivace_columns::{Bitmap, CellKind, Cells, Kinds, Strings};
use vivace_traceql::regex::Matcher;
use vivace_traceql::{Compare, Field, Kind, Static, Status, ids};

use super::numbers::Numbers;
use super::truth::Truth;
use crate::error::PlanError;
use crate::value::{Val, holds, of_elements, span_id_text};

/// Values of a status, kind or truth that are compared once for a column, not once for each span. There are no more of them.
const FEW: usize = 8;

/// With so many cells for each string, all strings are tried before any cell.
const CELLS_PER_STRING: usize = 32;

/// So many strings or more are searched in one go for a literal of at least so many bytes, unless there are more than so many for each cell.
const SEARCHED_STRINGS: usize = 64;
const SEARCHED_BYTES: usize = 3;
const SEARCHED_PER_CELL: usize = 8;

/// What is compared with.
#[derive(Clone, Debug)]
pub enum Literal {
    /// What of all numbers passes; durations are nanoseconds.
    Numbers(Numbers),
    Text(Arc<str>),
    /// Equal to any of them, or to none.
    Texts(Arc<HashSet<Arc<str>>>),
    Bool(bool),
    Status(Status),
    Kind(Kind),
    Regex(Arc<Matcher>),
    /// Also matches numbers and booleans, by their text.
    RegexOnText(Arc<Matcher>),
}

impl Literal {
    /// The literal that a field is compared with; None for what queries have no literals of.
    pub fn compared_with(
        field: &Field,
        op: Compare,
        value: &Static,
    ) -> Result<Option<Self>, PlanError> {
        let is_regex = matches!(op, Compare::Regex | Compare::NotRegex);
        let Static::String(text) = value else {
            return Ok(Self::of_static(op, value));
        };
        let text = ids::as_value_of(field, op, text);
        Ok(Some(match is_regex {
            true => Self::Regex(Arc::new(Matcher::new(&text)?)),
            false => Self::Text(text),
        }))
    }

    fn of_static(op: Compare, value: &Static) -> Option<Self> {
        Some(match value {
            Static::Int(value) | Static::Duration(value) => {
                Self::Numbers(Numbers::of_int(op, *value))
            }
            Static::Float(value) => Self::Numbers(Numbers::of_float(op, *value)),
            Static::String(text) => Self::Text(text.clone()),
            Static::Bool(value) => Self::Bool(*value),
            Static::Status(status) => Self::Status(*status),
            Static::Kind(kind) => Self::Kind(*kind),
            _ => return None,
        })
    }
}

/// A comparison with a literal. Numbers are compared by value, whatever their types.
#[derive(Clone, Debug)]
pub struct Test {
    pub op: Compare,
    pub literal: Literal,
}

/// What tests of strings of a dictionary have given.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Memo {
    Unknown,
    No,
    Yes,
}

/// Remembers what strings gave; only for dictionaries that are not much larger than the column.
struct Texts<'t> {
    test: &'t Test,
    strings: &'t Strings,
    memo: Vec<Memo>,
}

impl<'t> Texts<'t> {
    fn new(test: &'t Test, cells: &'t Cells) -> Self {
        let strings = &cells.strings;
        if strings.len() <= cells.len() * SEARCHED_PER_CELL
            && let Some(candidates) = test.candidates(strings)
        {
            let is_negated = matches!(test.op, Compare::NotEqual | Compare::NotRegex);
            let mut memo = vec![if is_negated { Memo::Yes } else { Memo::No }; strings.len()];
            candidates.for_each(|number| memo[number as usize] = Memo::Unknown);
            return Self {
                test,
                strings,
                memo,
            };
        }
        let remembered = if strings.is_dictionary() {
            strings.len()
        } else {
            0
        };
        Self {
            test,
            strings,
            memo: vec![Memo::Unknown; remembered],
        }
    }

    #[inline]
    fn accepts(&mut self, number: u64) -> bool {
        let Some(memo) = self.memo.get_mut(number as usize) else {
            return self.test.accepts_text(self.strings.get(number));
        };
        if *memo == Memo::Unknown {
            let is = self.test.accepts_text(self.strings.get(number));
            *memo = if is { Memo::Yes } else { Memo::No };
        }
        *memo == Memo::Yes
    }
}

impl Test {
    /// The same test, but a regular expression sees numbers and booleans as text.
    pub fn on_values_as_text(self) -> Self {
        let literal = match (self.op, self.literal) {
            (Compare::Regex, Literal::Regex(matcher)) => Literal::RegexOnText(matcher),
            (_, other) => other,
        };
        Self { literal, ..self }
    }

    /// Whether `nestedSetParent` passes for roots (-1) only.
    pub fn is_root(&self) -> bool {
        matches!(self.literal, Literal::Numbers(numbers) if numbers.end_below_0())
    }

    /// The only strings that may equal the literal or match it, where one search through all is quicker than trying each.
    pub(super) fn candidates<'s>(
        &'s self,
        strings: &'s Strings,
    ) -> Option<impl Iterator<Item = u32> + 's> {
        let literal = match (&self.literal, self.op) {
            (Literal::Text(text), Compare::Equal | Compare::NotEqual) => text.as_bytes(),
            (Literal::Regex(matcher), Compare::Regex | Compare::NotRegex) => matcher.required(),
            _ => return None,
        };
        if strings.len() < SEARCHED_STRINGS || literal.len() < SEARCHED_BYTES {
            return None;
        }
        strings.containing(literal)
    }

    /// A text of the right type.
    pub fn accepts_text(&self, text: &[u8]) -> bool {
        match (&self.literal, self.op) {
            (Literal::Text(literal), op) => holds(op, Some(text.cmp(literal.as_bytes()))),
            (Literal::Texts(texts), op) => {
                let is_one = std::str::from_utf8(text).is_ok_and(|text| texts.contains(text));
                is_one == (op == Compare::Equal)
            }
            (Literal::Regex(matcher), Compare::Regex) => matcher.is_match(text),
            (Literal::Regex(matcher), Compare::NotRegex) => !matcher.is_match(text),
            (Literal::RegexOnText(matcher), _) => matcher.is_match(text),
            _ => false,
        }
    }

    fn accepts_scalar(&self, value: Val<'_>) -> bool {
        let is_equality = matches!(self.op, Compare::Equal | Compare::NotEqual);
        match (value, &self.literal) {
            (Val::Text(text), _) => self.accepts_text(text),
            (Val::SpanId(id), _) => self.accepts_text(&span_id_text(id)),
            (Val::Int(value) | Val::Duration(value), Literal::Numbers(numbers)) => {
                numbers.has_int(value)
            }
            (Val::Float(value), Literal::Numbers(numbers)) => numbers.has_float(value),
            (Val::Bool(value), Literal::Bool(literal)) if is_equality => {
                holds(self.op, Some(value.cmp(literal)))
            }
            (Val::Status(value), Literal::Status(literal)) if is_equality => {
                holds(self.op, Some(value.cmp(literal)))
            }
            (Val::Kind(value), Literal::Kind(literal)) if is_equality => {
                holds(self.op, Some(value.cmp(literal)))
            }
            (_, Literal::RegexOnText(matcher)) => matches_as_text(matcher, value),
            _ => false,
        }
    }

    /// Whether a value is of a type that is compared with the literal's.
    fn meets(&self, value: Val<'_>) -> bool {
        match self.literal {
            Literal::Numbers(_) => value.number().is_some(),
            Literal::Text(_) | Literal::Texts(_) | Literal::Regex(_) => {
                matches!(value, Val::Text(_) | Val::SpanId(_))
            }
            Literal::RegexOnText(_) => true,
            Literal::Bool(_) => matches!(value, Val::Bool(_)),
            Literal::Status(_) => matches!(value, Val::Status(_)),
            Literal::Kind(_) => matches!(value, Val::Kind(_)),
        }
    }

    /// Whether a value passes; nil never does.
    pub fn accepts(&self, value: Val<'_>) -> bool {
        match value {
            Val::Array(array) => of_elements(self.op, array, |one| {
                self.meets(one).then(|| self.accepts_scalar(one))
            }),
            scalar => self.accepts_scalar(scalar),
        }
    }

    /// Whether one element of an array passes on its own.
    pub fn accepts_element(&self, value: Val<'_>) -> bool {
        self.accepts_scalar(value)
    }

    /// By owner of the column: whether its value passes, or is there and does not.
    pub fn over(&self, cells: &Cells, want_no: bool) -> Truth {
        let yes = self.passing(cells);
        let no = want_no.then(|| {
            let mut no = present(cells);
            no.subtract(&yes);
            no
        });
        Truth { yes, no }
    }

    /// The number of the one string that passes, where there are few for many cells.
    fn only_string(&self, cells: &Cells, len: usize) -> Option<u64> {
        let strings =
            Some(&cells.strings).filter(|strings| strings.len() * CELLS_PER_STRING <= len)?;
        let mut passing =
            (0..strings.len() as u64).filter(|number| self.accepts_text(strings.get(*number)));
        passing.next().filter(|_| passing.next().is_none())
    }

    /// The bits that pass in a column of `len` cells, as `Cells::between` takes them, if they are one range. Reads no cell.
    pub(super) fn range(&self, cells: &Cells, len: usize) -> Option<(u64, u64)> {
        let Kinds::All(kind) = cells.kinds else {
            return None;
        };
        match (kind, &self.literal) {
            (CellKind::Int | CellKind::Duration, Literal::Numbers(numbers)) => numbers.of_ints(),
            (CellKind::String, Literal::Text(_)) if self.op == Compare::Equal => {
                Some((self.only_string(cells, len)?, 0))
            }
            (CellKind::Status | CellKind::Kind | CellKind::Bool, _) => {
                // Codes that nobody knows count as 0, or as true: as the last of the few does.
                let accepts = |bits: &u64| self.accepts_scalar(Val::of_cell(cells, kind, *bits));
                let mut passing = (0..FEW as u64).filter(accepts);
                let only = passing.next()?;
                passing.next().is_none().then_some((only, 0))
            }
            _ => None,
        }
    }

    fn passing(&self, cells: &Cells) -> Bitmap {
        match (&cells.kinds, &self.literal) {
            (Kinds::All(CellKind::Nil), _) => Bitmap::empty(cells.owners),
            (Kinds::All(CellKind::String), _) => {
                if let Some(only) = self.only_string(cells, cells.len()) {
                    return cells.between(only, 0);
                }
                let mut texts = Texts::new(self, cells);
                scan(cells, |bits| texts.accepts(bits))
            }
            (Kinds::All(CellKind::Int | CellKind::Duration), Literal::Numbers(numbers)) => {
                match numbers.of_ints() {
                    Some((first, more)) => cells.between(first, more),
                    None => Bitmap::empty(cells.owners),
                }
            }
            (Kinds::All(CellKind::Float), Literal::Numbers(numbers)) => {
                scan(cells, |bits| numbers.has_float(f64::from_bits(bits)))
            }
            (Kinds::All(kind @ (CellKind::Status | CellKind::Kind | CellKind::Bool)), _) => {
                if let Some((first, more)) = self.range(cells, cells.len()) {
                    return cells.between(first, more);
                }
                let accepts = |bits| self.accepts_scalar(Val::of_cell(cells, *kind, bits));
                let known: [bool; FEW] = std::array::from_fn(|bits| accepts(bits as u64));
                scan(cells, |bits| match known.get(bits as usize) {
                    Some(passes) => *passes,
                    None => accepts(bits),
                })
            }
            _ => {
                let mut texts = Texts::new(self, cells);
                scan_cells(cells, |kind, bits| match kind {
                    CellKind::String => texts.accepts(bits),
                    kind => self.accepts(Val::of_cell(cells, kind, bits)),
                })
            }
        }
    }
}

/// Matches the text of a number or a boolean. Doubles have no exponent.
#[cold]
fn matches_as_text(matcher: &Matcher, value: Val<'_>) -> bool {
    /// The longest text of a double: a sign, `0.` and 324 digits.
    const ROOM: usize = 327;
    let mut buffer = [0; ROOM];
    let mut rest = &mut buffer[..];
    let written = match value {
        Val::Int(value) => write!(rest, "{value}"),
        Val::Float(value) => write!(rest, "{value}"),
        Val::Bool(value) => write!(rest, "{value}"),
        _ => return false,
    };
    let len = ROOM - rest.len();
    written.is_ok() && matcher.is_match(&buffer[..len])
}

/// Owners with a value.
pub fn present(cells: &Cells) -> Bitmap {
    match (&cells.kinds, &cells.at) {
        (Kinds::All(CellKind::Nil), _) => Bitmap::empty(cells.owners),
        (Kinds::All(_), None) => Bitmap::full(cells.owners),
        _ => scan_cells(cells, |kind, _| kind != CellKind::Nil),
    }
}

#[inline]
fn scan(cells: &Cells, mut is: impl FnMut(u64) -> bool) -> Bitmap {
    match &cells.at {
        None => Bitmap::from_fn(cells.owners, |owner| {
            cells.bits.get(owner as usize).is_some_and(|&bits| is(bits))
        }),
        Some(at) => {
            let mut set = Bitmap::empty(cells.owners);
            for (&owner, &bits) in at.iter().zip(&cells.bits) {
                if is(bits) {
                    set.insert(owner);
                }
            }
            set
        }
    }
}

#[inline]
fn scan_cells(cells: &Cells, mut is: impl FnMut(CellKind, u64) -> bool) -> Bitmap {
    let mut set = Bitmap::empty(cells.owners);
    for (cell, &bits) in cells.bits.iter().enumerate() {
        if is(cells.kind(cell), bits) {
            set.insert(cells.owner(cell));
        }
    }
    set
}
