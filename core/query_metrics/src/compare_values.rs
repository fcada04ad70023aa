//! Attributes and values of a chunk, by the numbers that a `Comparison` has for them.

use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::HashMap;
use vivace_columns::{AttributeTable, CellKind, Cells, Chunk, Level, ValueAt, elements_of};
use vivace_traceql::{Field, Scope};

use crate::codes::{FieldCodes, NO_VALUE};
use crate::compare::Comparison;
use crate::labels::{field_name, label_value, only_element};
use crate::observe::ObserveError;
use crate::observe_compare::service_name;

const UNKNOWN: u32 = u32::MAX;
const IGNORED: u32 = u32::MAX - 1;
/// Not one value but those of an attribute that stands several times.
pub(crate) const SEVERAL: u32 = u32::MAX - 2;

/// The values of a field that has a column, by the numbers that a `Comparison` has for them.
pub(crate) struct FieldValues<'c> {
    pub(crate) attribute: u32,
    pub(crate) codes: FieldCodes<'c>,
    pub(crate) by_code: Vec<u32>,
    /// A buffer for the values of an attribute that stands several times.
    pub(crate) distinct: Vec<u32>,
}

impl<'c> FieldValues<'c> {
    /// None: there are too many attributes.
    pub(crate) fn new(
        chunk: &'c dyn Chunk,
        field: &Field,
        comparison: &mut Comparison,
    ) -> Result<Option<Self>, ObserveError> {
        let codes = FieldCodes::new(chunk, field)?;
        Ok(comparison
            .attribute(&field_name(field))
            .map(|attribute| Self {
                attribute,
                codes,
                by_code: Vec::new(),
                distinct: Vec::new(),
            }))
    }

    /// Numbers the values of the codes that are new.
    #[cold]
    pub(crate) fn learn(&mut self, comparison: &mut Comparison) {
        for code in self.by_code.len()..self.codes.len() {
            self.by_code.push(match code as u32 {
                NO_VALUE => UNKNOWN,
                code if self.codes.several(code).is_some() => SEVERAL,
                code => comparison.value(self.attribute, self.codes.value(code).clone()),
            });
        }
    }
}

/// Attributes and values of a table by the numbers that a `Comparison` has for them.
pub(crate) struct TableRows<'c> {
    table: &'c AttributeTable,
    scope: Scope,
    /// Strings of the values, for `ValueAt`.
    cells: Cells,
    /// By number of the key.
    attributes: Vec<u32>,
    /// By attribute, owner that had it last, plus 1: of several with one key the first counts.
    last_owners: Vec<u32>,
    by_bits: HashMap<(u32, CellKind, u64), u32, RandomState>,
    by_text: HashMap<(u32, &'c [u8]), u32, RandomState>,
}

impl<'c> TableRows<'c> {
    pub(crate) fn new(table: &'c AttributeTable) -> Self {
        let mut cells = Cells::nil(table.level, 0);
        cells.strings = table.strings.clone();
        Self {
            table,
            scope: match table.level {
                Level::Resource => Scope::Resource,
                Level::Scope => Scope::Instrumentation,
                _ => Scope::Span,
            },
            cells,
            attributes: vec![UNKNOWN; table.key_strings.len()],
            last_owners: Vec::new(),
            by_bits: HashMap::default(),
            by_text: HashMap::default(),
        }
    }

    /// Attribute and value of a row, if it counts; several times where the attribute stood several times.
    #[inline]
    pub(crate) fn each(
        &mut self,
        row: usize,
        comparison: &mut Comparison,
        mut add: impl FnMut(&mut Comparison, (u32, u32)),
    ) {
        let table = self.table;
        let cell = table
            .kinds
            .get(row)
            .copied()
            .zip(table.bits.get(row).copied());
        let (Some(attribute), Some((kind, bits))) = (self.attribute(row, comparison), cell) else {
            return;
        };
        if kind != CellKind::Several {
            let value = self.value(attribute, (kind, bits), comparison);
            return add(comparison, (attribute, value));
        }
        let values = elements_of(kind, table.array(bits));
        let values = values.map(|value| self.value(attribute, value, comparison));
        let mut values: Vec<u32> = values.collect();
        values.sort_unstable();
        values.dedup();
        for value in values {
            add(comparison, (attribute, value));
        }
    }

    /// The attribute of a row; None if it does not count.
    fn attribute(&mut self, row: usize, comparison: &mut Comparison) -> Option<u32> {
        let table = self.table;
        let key = *table.keys.get(row)? as usize;
        let mut attribute = *self.attributes.get(key)?;
        if attribute == UNKNOWN {
            let text = String::from_utf8_lossy(table.key_strings.get(key as u64));
            let field = Field::attribute(self.scope, &text);
            let name: Option<Arc<str>> = (field != service_name()).then(|| field_name(&field));
            let known = name.and_then(|name| comparison.attribute(&name));
            attribute = known.unwrap_or(IGNORED);
            self.attributes[key] = attribute;
        }
        if attribute == IGNORED {
            return None;
        }
        let owner = *table.owners.get(row)?;
        if self.last_owners.len() <= attribute as usize {
            self.last_owners.resize(attribute as usize + 1, 0);
        }
        let last_owner = &mut self.last_owners[attribute as usize];
        if *last_owner == owner + 1 {
            return None;
        }
        *last_owner = owner + 1;
        Some(attribute)
    }

    fn value(
        &mut self,
        attribute: u32,
        (kind, bits): (CellKind, u64),
        comparison: &mut Comparison,
    ) -> u32 {
        let table = self.table;
        let (kind, bits) = match kind.is_array() {
            true => only_element(kind, table.array(bits)).unwrap_or((kind, bits)),
            false => (kind, bits),
        };
        let code = match kind {
            CellKind::String if !table.strings.is_dictionary() => {
                let text = (attribute, table.strings.get(bits));
                self.by_text.entry(text).or_insert(UNKNOWN)
            }
            // All other lists have one label value.
            CellKind::StringArray
            | CellKind::IntArray
            | CellKind::FloatArray
            | CellKind::BoolArray
            | CellKind::Several => {
                let list = (attribute, CellKind::StringArray, 0);
                self.by_bits.entry(list).or_insert(UNKNOWN)
            }
            _ => self
                .by_bits
                .entry((attribute, kind, bits))
                .or_insert(UNKNOWN),
        };
        if *code == UNKNOWN {
            let cells = Some(&self.cells);
            let value = label_value(ValueAt { kind, bits, cells }.to_static());
            *code = comparison.value(attribute, value);
        }
        *code
    }
}
