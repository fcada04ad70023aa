//! Generic attributes of one level: `Key`, and the leaves beside it. What was decoded serves all keys.

use std::ops::Range;

use vivace_block::WellKnown;
use vivace_block_reader::{DefLevels, Dictionary, RepLevels, Values, Wanted};

use super::error::LoadError;
use super::limits::SLOTS_PER_PAUSE;
use super::owners::{Levels, Owners};
use super::places::{AttributeLeaves, Extent, kinds_of};
use super::slots::ValueSlots;
use super::source::Source;
use super::strings::texts;
use crate::Bitmap;
use crate::cells::{CellKind, Cells, array_bits, is_told};
use crate::column::Level;
use crate::several::Found;
use crate::strings::Strings;

/// Cells of one element and of several, in the order of `AttributeLeaves::values`.
const KINDS: [(CellKind, CellKind); 4] = [
    (CellKind::String, CellKind::StringArray),
    (CellKind::Int, CellKind::IntArray),
    (CellKind::Float, CellKind::FloatArray),
    (CellKind::Bool, CellKind::BoolArray),
];

/// The `Key` leaf.
pub(super) struct Keys {
    /// By attribute: number of `names`.
    pub codes: Vec<u32>,
    pub names: Strings,
    pub owners: Owners,
    pub slots: usize,
    /// By attribute; None: the same number, because each slot has one.
    slot_of: Option<Vec<u32>>,
}

/// What was decoded of a level.
pub(super) struct LevelAttributes {
    pub leaves: AttributeLeaves,
    /// Those of them that have to be read.
    needed: Vec<usize>,
    /// What the rest is of; None: nothing was decoded.
    extent: Option<Extent>,
    pub keys: Option<Keys>,
    /// Empty if there is no array.
    is_array: Option<Vec<bool>>,
    /// Inner None: the leaf has no value at all.
    values: [Option<Option<ValueSlots>>; 4],
    held: usize,
}

/// The number of a string; None if there is none.
pub(super) fn number_of(strings: &Strings, text: &str) -> Option<u32> {
    let mut numbers = 0..strings.len() as u32;
    numbers.find(|&number| strings.get(number.into()) == text.as_bytes())
}

fn has(dictionary: &Dictionary, text: &str) -> bool {
    match dictionary {
        Dictionary::Bytes(bytes) => bytes.iter().any(|bytes| bytes == text.as_bytes()),
        Dictionary::Numbers(_) => false,
    }
}

impl LevelAttributes {
    /// Leaves that have nothing to tell, by the statistics of the footer, count as decoded.
    pub fn new(leaves: AttributeLeaves, source: &Source<'_>) -> Self {
        let slots = source.slots_of(leaves.key);
        let has_no_arrays = source.is_all_false(leaves.is_array)
            && leaves
                .values
                .iter()
                .all(|leaf| source.slots_of(*leaf) == slots);
        let is_empty =
            |leaf: usize| source.slots_of(leaf) == slots && source.nulls_of(leaf) == Some(slots);
        let mut this = Self {
            leaves,
            needed: Vec::new(),
            extent: None,
            keys: None,
            is_array: has_no_arrays.then(Vec::new),
            values: leaves.values.map(|leaf| is_empty(leaf).then_some(None)),
            held: 0,
        };
        this.needed = this.undecoded();
        this
    }

    /// Whether the row group has no attribute with this key on this level, as far as that is known without reading more.
    pub fn is_known_to_lack(&self, source: &Source<'_>, key: &str) -> bool {
        let dictionary = source.known_dictionary(self.leaves.key);
        dictionary.is_some_and(|dictionary| !has(dictionary, key))
    }

    /// Leaves that are not decoded for these traces.
    pub fn missing(&self, traces: &Range<u32>) -> Vec<usize> {
        match self.covers(traces) {
            true => self.undecoded(),
            false => self.needed.clone(),
        }
    }

    fn undecoded(&self) -> Vec<usize> {
        let mut missing = Vec::new();
        missing.extend(self.keys.is_none().then_some(self.leaves.key));
        missing.extend(self.is_array.is_none().then_some(self.leaves.is_array));
        let values = self.leaves.values.iter().zip(&self.values);
        missing.extend(
            values
                .filter(|(_, read)| read.is_none())
                .map(|(leaf, _)| *leaf),
        );
        missing
    }

    /// The traces that are decoded, if these are among them; else these.
    pub fn covering(&self, traces: Range<u32>) -> Range<u32> {
        let extent = self.extent.as_ref().filter(|_| self.covers(&traces));
        extent.map_or(traces, |extent| extent.traces.clone())
    }

    pub fn covers(&self, traces: &Range<u32>) -> bool {
        self.extent.as_ref().is_some_and(|extent| {
            extent.traces.start <= traces.start && traces.end <= extent.traces.end
        })
    }

    /// Decodes the keys, unless that was done for these owners and perhaps more.
    async fn read_keys(
        &mut self,
        source: &mut Source<'_>,
        wanted: &Extent,
    ) -> Result<Extent, LoadError> {
        if let Some(extent) = &self.extent
            && self.covers(&wanted.traces)
        {
            return Ok(extent.clone());
        }
        source.release(self.held);
        *self = Self::new(self.leaves, source);
        let leaf = self.leaves.key;
        let levels = source.leaf(leaf).map(|leaf| (leaf.max_rep, leaf.max_def));
        let (max_rep, max_def) = levels.unwrap_or((0, 0));
        let parts = Wanted {
            rep: RepLevels::Repeats,
            def: DefLevels::All,
            values: true,
        };
        let data = source.read(leaf, wanted.rows.clone(), parts).await?;
        let page = data.page;
        let levels = Levels {
            rep: &page.rep_levels,
            def: &page.def_levels,
            max_rep,
            max_def,
            owner_def: max_def.saturating_sub(1),
        };
        let owners = levels.owners(wanted.owners.len());
        let owners = owners.filter(|owners| owners.elements.count() as usize == page.values.len());
        let owners = owners.ok_or_else(|| {
            source.corrupt(
                leaf,
                "attribute lists do not match the number of parent records",
            )
        })?;
        source.worked(page.slots).await;
        let slots = page.slots;
        let slot_of = (page.values.len() != slots).then(|| owners.elements.to_vec());
        let (codes, names) = match (page.values, data.dictionary) {
            (Values::Codes(codes), Some(dictionary)) => (codes, Strings::of_dictionary(dictionary)),
            (values @ Values::Bytes(_), _) => distinct(&values),
            _ => return Err(source.corrupt(leaf, "attribute keys are not strings")),
        };
        let keys = Keys {
            codes,
            names,
            owners,
            slots,
            slot_of,
        };
        self.hold(source, leaf, keys.memory_bytes())?;
        self.keys = Some(keys);
        self.extent = Some(wanted.clone());
        Ok(wanted.clone())
    }

    fn hold(
        &mut self,
        source: &mut Source<'_>,
        leaf: usize,
        bytes: usize,
    ) -> Result<(), LoadError> {
        source.hold(leaf, bytes)?;
        self.held += bytes;
        Ok(())
    }

    async fn read_is_array(
        &mut self,
        source: &mut Source<'_>,
        rows: &Range<u32>,
    ) -> Result<(), LoadError> {
        if self.is_array.is_some() {
            return Ok(());
        }
        let leaf = self.leaves.is_array;
        let data = source.read(leaf, rows.clone(), Wanted::VALUES).await?;
        let attributes = self.keys.as_ref().map_or(0, |keys| keys.codes.len());
        match data.page.values {
            Values::Bool(values) if values.len() == attributes => {
                self.hold(source, leaf, values.len())?;
                self.is_array = Some(values);
                Ok(())
            }
            _ => Err(source.corrupt(leaf, "attribute value count does not match the key count")),
        }
    }

    /// Decodes the values of a type.
    async fn read_values(
        &mut self,
        source: &mut Source<'_>,
        kind: usize,
        rows: &Range<u32>,
    ) -> Result<(), LoadError> {
        let (Some(&leaf), Some(None)) = (self.leaves.values.get(kind), self.values.get(kind))
        else {
            return Ok(());
        };
        let parts = Wanted {
            rep: match source.slots_of(leaf) == source.slots_of(self.leaves.key) {
                true => RepLevels::None,
                false => RepLevels::Repeats,
            },
            def: DefLevels::Present,
            values: true,
        };
        let is_empty = source
            .known_dictionary(leaf)
            .is_some_and(|known| known.is_empty());
        let mut slots = None;
        if !is_empty {
            let levels = source.leaf(leaf).map(|leaf| (leaf.max_rep, leaf.max_def));
            let mut data = match kind {
                0 => source.read_codes(leaf, rows.clone(), parts).await?,
                _ => source.read(leaf, rows.clone(), parts).await?,
            };
            if !data.page.values.is_empty() {
                let strings = match (&mut data.page.values, data.dictionary) {
                    (Values::Codes(_), Some(dictionary)) => Strings::of_dictionary(dictionary),
                    (values @ Values::Bytes(_), _) => {
                        let taken = std::mem::replace(values, Values::Codes(Vec::new()));
                        let Some((numbers, strings)) = texts(taken, None) else {
                            return Err(source.corrupt(leaf, "unexpected value type"));
                        };
                        *values = Values::Codes((0..numbers.len() as u32).collect());
                        strings
                    }
                    _ => Strings::none(),
                };
                let keys = self.keys.as_ref().map_or(0, |keys| keys.slots);
                let read = ValueSlots::new(data.page, levels.unwrap_or((0, 0)), keys, strings);
                let other =
                    || source.corrupt(leaf, "attribute values do not match the attribute keys");
                let read = read.ok_or_else(other)?;
                source.worked(keys).await;
                self.hold(source, leaf, read.memory_bytes())?;
                slots = Some(read);
            }
        }
        if let Some(place) = self.values.get_mut(kind) {
            *place = Some(slots);
        }
        Ok(())
    }

    /// Decodes the dictionary of strings, which all keys share: a column of numbers does without it.
    fn read_strings(&mut self, source: &mut Source<'_>) -> Result<(), LoadError> {
        if let [Some(Some(slots)), ..] = &mut self.values
            && let Values::Codes(codes) = &slots.values
            && slots.strings.is_empty()
        {
            slots.strings = source.strings_of(self.leaves.values[0], codes)?;
        }
        Ok(())
    }

    /// Whether each attribute of the row group has a value that queries see, by the statistics of its chunks.
    pub fn all_have_values(&self, source: &Source<'_>) -> bool {
        // Each attribute takes one slot of `Key`; beside it, a leaf has a null slot for those without a value there.
        let slots = source.slots_of(self.leaves.key);
        let with_value = |leaf: &usize| slots.checked_sub(source.nulls_of(*leaf)?);
        let with_values: Option<u64> = self.leaves.values.iter().map(with_value).sum();
        with_values.is_some() && with_values == with_value(&self.leaves.key)
    }

    /// The keys that have a value which `is_told`.
    pub async fn told_keys(
        &mut self,
        source: &mut Source<'_>,
        wanted: &Extent,
    ) -> Result<Vec<Box<str>>, LoadError> {
        self.read_all(source, wanted).await?;
        let Some(keys) = &self.keys else {
            return Ok(Vec::new());
        };
        let mut told = vec![false; keys.names.len()];
        let mut elements = Vec::new();
        for (part, codes) in keys.codes.chunks(SLOTS_PER_PAUSE).enumerate() {
            for (&code, attribute) in codes.iter().zip(part * SLOTS_PER_PAUSE..) {
                if let Some(told) = told.get_mut(code as usize).filter(|told| !**told) {
                    let (kind, bits) = self.value(attribute, &mut elements);
                    *told = is_told(kind, bits);
                    elements.clear();
                }
            }
            source.worked(codes.len()).await;
        }
        let told = (0..).zip(told).filter(|(_, told)| *told);
        let text = |number| String::from_utf8_lossy(keys.names.get(number)).into();
        Ok(told.map(|(number, _)| text(number)).collect())
    }

    /// Decodes everything of the level, for `value`.
    pub async fn read_all(
        &mut self,
        source: &mut Source<'_>,
        wanted: &Extent,
    ) -> Result<Extent, LoadError> {
        let extent = self.read_keys(source, wanted).await?;
        self.read_is_array(source, &extent.rows).await?;
        for kind in 0..KINDS.len() {
            self.read_values(source, kind, &extent.rows).await?;
        }
        self.read_strings(source)?;
        Ok(extent)
    }

    fn slots(&self, kind: usize) -> Option<&ValueSlots> {
        self.values.get(kind)?.as_ref()?.as_ref()
    }

    /// What strings of this level stand for.
    pub fn strings(&self) -> Strings {
        self.slots(0)
            .map_or_else(Strings::none, |slots| slots.strings.clone())
    }

    /// The value of an attribute in the leaf of a type; elements of arrays are appended. Nil: it has none there.
    #[inline(always)]
    fn value_in(&self, kind: usize, attribute: usize, elements: &mut Vec<u64>) -> (CellKind, u64) {
        const NONE: (CellKind, u64) = (CellKind::Nil, 0);
        let (Some(keys), Some(slots)) = (&self.keys, self.slots(kind)) else {
            return NONE;
        };
        let slot = match &keys.slot_of {
            None => attribute,
            Some(slot_of) => slot_of
                .get(attribute)
                .map_or(usize::MAX, |&slot| slot as usize),
        };
        let (Some((first, count)), Some(&(one, many))) = (slots.find(slot), KINDS.get(kind)) else {
            return NONE;
        };
        if !self.is_array_at(attribute) {
            return (one, bits_at(&slots.values, first));
        }
        let start = elements.len();
        elements.extend((first..first + count).map(|index| bits_at(&slots.values, index)));
        (many, array_bits(start, count))
    }

    #[inline]
    fn is_array_at(&self, attribute: usize) -> bool {
        let flags = self.is_array.as_ref();
        flags.is_some_and(|flags| flags.get(attribute) == Some(&true))
    }

    /// What an attribute is that has no value in any leaf.
    fn without_value(&self, attribute: usize) -> (CellKind, u64) {
        match self.is_array_at(attribute) {
            true => (CellKind::StringArray, array_bits(0, 0)),
            false => (CellKind::Nil, 0),
        }
    }

    /// The value of an attribute after `read_all`; elements of arrays are appended. Nil: none that queries know.
    pub fn value(&self, attribute: usize, elements: &mut Vec<u64>) -> (CellKind, u64) {
        for kind in 0..KINDS.len() {
            let found = self.value_in(kind, attribute, elements);
            if found.0 != CellKind::Nil {
                return found;
            }
        }
        self.without_value(attribute)
    }

    /// After `read_all`: the kind and the bits of every attribute. Leaf by leaf, this is much faster than `value` for each.
    pub async fn all_values(
        &self,
        source: &mut Source<'_>,
        elements: &mut Vec<u64>,
    ) -> (Vec<CellKind>, Vec<u64>) {
        let Some(keys) = &self.keys else {
            return Default::default();
        };
        let (mut kinds, mut bits) = (vec![CellKind::Nil; keys.slots], vec![0; keys.slots]);
        // The first leaf with a value counts.
        for (leaf, (kind, _)) in KINDS.into_iter().enumerate().rev() {
            let Some(slots) = self.slots(leaf) else {
                continue;
            };
            let (kinds, bits) = (&mut kinds[..], &mut bits[..]);
            let mut set = |slot: usize, value: u64| {
                if let (Some(of_slot), Some(bits)) = (kinds.get_mut(slot), bits.get_mut(slot)) {
                    (*of_slot, *bits) = (kind, value);
                }
            };
            match &slots.values {
                Values::Codes(codes) => {
                    slots.for_each_first(|slot, value| set(slot, codes[value].into()))
                }
                values => slots.for_each_first(|slot, value| set(slot, bits_at(values, value))),
            }
            source.worked(slots.values.len()).await;
        }
        for (attribute, &slot) in keys.slot_of.iter().flatten().enumerate() {
            (kinds[attribute], bits[attribute]) = (kinds[slot as usize], bits[slot as usize]);
        }
        kinds.truncate(keys.codes.len());
        bits.truncate(keys.codes.len());
        for (attribute, _) in self
            .is_array
            .iter()
            .flatten()
            .enumerate()
            .filter(|(_, is_array)| **is_array)
        {
            (kinds[attribute], bits[attribute]) = self.value(attribute, elements);
        }
        (kinds, bits)
    }

    /// The column of a key.
    pub async fn cells(
        &mut self,
        source: &mut Source<'_>,
        key: &str,
        wanted: &Extent,
    ) -> Result<Cells, LoadError> {
        let nil = || Ok(Cells::nil(wanted.level, wanted.total));
        if self.is_known_to_lack(source, key) {
            return nil();
        }
        let extent = self.read_keys(source, wanted).await?;
        let keys = self.keys.as_ref();
        let code = keys.and_then(|keys| number_of(&keys.names, key));
        let (Some(keys), Some(code)) = (keys, code) else {
            return nil();
        };
        let attributes = Bitmap::equal_codes(&keys.codes, code).to_vec();
        let at = keys.owners_of(attributes.clone());
        source.worked(keys.codes.len()).await;
        if at.is_empty() {
            return nil();
        }
        let mut kinds = vec![CellKind::Nil; at.len()];
        let mut bits = vec![0; at.len()];
        let mut elements = Vec::new();
        let (mut left, mut strings) = (at.len(), Strings::none());
        self.read_is_array(source, &extent.rows).await?;
        for kind in 0..KINDS.len() {
            if left == 0 {
                break;
            }
            self.read_values(source, kind, &extent.rows).await?;
            if self.slots(kind).is_none() {
                continue;
            }
            let places = kinds
                .chunks_mut(SLOTS_PER_PAUSE)
                .zip(bits.chunks_mut(SLOTS_PER_PAUSE));
            for ((kinds, bits), attributes) in places.zip(attributes.chunks(SLOTS_PER_PAUSE)) {
                vivace_simd::wide(
                    #[inline(always)]
                    || {
                        for ((of_cell, value), &attribute) in
                            kinds.iter_mut().zip(bits).zip(attributes)
                        {
                            if *of_cell == CellKind::Nil {
                                (*of_cell, *value) =
                                    self.value_in(kind, attribute as usize, &mut elements);
                                left -= usize::from(*of_cell != CellKind::Nil);
                            }
                        }
                    },
                );
                source.worked(attributes.len()).await;
            }
            if kind == 0 && left < at.len() {
                self.read_strings(source)?;
                strings = self.strings();
            }
        }
        let mut found = Found { at, kinds, bits };
        let mut hidden = Vec::new();
        if left > 0 {
            let all = std::mem::take(&mut found);
            let values = all.kinds.into_iter().zip(all.bits);
            for ((owner, value), &attribute) in all.at.into_iter().zip(values).zip(&attributes) {
                let (kind, bits) = match value.0 {
                    CellKind::Nil => self.without_value(attribute as usize),
                    _ => value,
                };
                match kind {
                    CellKind::Nil => hidden.push(owner),
                    kind => found.push(owner, kind, bits),
                }
            }
        }
        if wanted.level == Level::Resource && key == WellKnown::ServiceName.attribute() {
            found.drop_empty_texts(|number| strings.get(number).is_empty());
        }
        if !found.at.is_sorted_by(|a, b| a < b) {
            found.join(&mut elements);
        }
        hidden.dedup();
        hidden.retain(|owner| found.at.binary_search(owner).is_err());
        hidden
            .iter_mut()
            .for_each(|owner| *owner += extent.owners.start);
        let mut cells = extent.sparse(found.at, kinds_of(found.kinds), found.bits);
        cells.elements = elements;
        cells.strings = strings;
        cells.hidden = hidden;
        Ok(cells)
    }
}

impl Keys {
    /// Returns the owner of each of some attributes, counted from the first owner that was read.
    pub fn owners_of(&self, mut attributes: Vec<u32>) -> Vec<u32> {
        if let Some(slot_of) = &self.slot_of {
            attributes
                .iter_mut()
                .for_each(|attribute| *attribute = slot_of[*attribute as usize]);
        }
        self.owners.of_slots(attributes)
    }

    fn memory_bytes(&self) -> usize {
        let slots = self.slot_of.as_ref().map_or(0, Vec::capacity);
        (self.codes.capacity() + slots) * 4 + self.slots / 4
    }
}

#[inline]
fn bits_at(values: &Values, index: usize) -> u64 {
    match values {
        Values::Codes(values) => values.get(index).copied().unwrap_or(0).into(),
        Values::I64(values) => values.get(index).copied().unwrap_or(0).cast_unsigned(),
        Values::F64(values) => values.get(index).copied().unwrap_or(0.0).to_bits(),
        Values::Bool(values) => values.get(index).copied().unwrap_or(false).into(),
        Values::I32(values) => i64::from(values.get(index).copied().unwrap_or(0)).cast_unsigned(),
        Values::Bytes(_) => 0,
    }
}

/// Codes for strings that have no dictionary.
fn distinct(values: &Values) -> (Vec<u32>, Strings) {
    let Values::Bytes(values) = values else {
        return (Vec::new(), Strings::none());
    };
    let mut known = std::collections::HashMap::new();
    let mut names = Vec::new();
    let mut code = |value| {
        *known.entry(value).or_insert_with(|| {
            names.push(value);
            names.len() as u32 - 1
        })
    };
    let codes = values.iter().map(&mut code).collect();
    (
        codes,
        Strings::of_values(std::sync::Arc::new(names.into_iter().collect())),
    )
}
