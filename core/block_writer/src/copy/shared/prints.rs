//! What tells resources and scopes apart: 128 bits of all that they store, made leaf by leaf.

use std::hash::{BuildHasher as _, Hasher as _};
use std::ops::Range;

use foldhash::quality::RandomState;
use vivace_block::schema::{AttributeLeaf, AttributeOwner, Column as Meaning, Schema};
use vivace_block_reader::{Column, Corrupt, Dictionary, Group, Slots, Stretch, Values};
use vivace_pause::Pacer;

use super::{Orders, Starts};

/// Equal ones stand for equal content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Print([u64; 2]);

impl Print {
    /// The same for any order.
    pub(super) fn plus(self, other: Self) -> Self {
        Self([0, 1].map(|half: usize| self.0[half].wrapping_add(other.0[half])))
    }

    pub(super) fn short(self) -> u64 {
        self.0[0]
    }
}

/// Two hashes with seeds that nobody outside of the process knows.
#[derive(Default)]
pub(super) struct Prints([RandomState; 2]);

/// What is read of one source.
pub(super) struct Wanted<'w> {
    pub(super) source: u32,
    /// Ascending.
    pub(super) rows: &'w [u32],
    pub(super) owner: AttributeOwner,
}

impl Prints {
    #[inline]
    pub(super) fn add(&self, print: &mut Print, value: Print) {
        for ((half, state), value) in print.0.iter_mut().zip(&self.0).zip(value.0) {
            let mut hasher = state.build_hasher();
            hasher.write_u64(*half);
            hasher.write_u64(value);
            *half = hasher.finish();
        }
    }

    /// Of a value of a leaf.
    fn of(&self, leaf: usize, bytes: &[u8]) -> Print {
        Print(std::array::from_fn(|half| {
            let mut hasher = self.0[half].build_hasher();
            hasher.write(bytes);
            hasher.write_u64((leaf as u64) << 32 | bytes.len() as u64);
            hasher.finish()
        }))
    }

    /// By code, where that is less work than by value.
    fn of_dictionary(&self, leaf: usize, column: &Column) -> Vec<Print> {
        match (&column.values, column.dictionary.as_deref()) {
            (Values::Codes(codes), Some(Dictionary::Bytes(texts)))
                if texts.len() <= codes.len() =>
            {
                texts.iter().map(|text| self.of(leaf, text)).collect()
            }
            (Values::Bool(_), _) => [0, 1].map(|byte| self.of(leaf, &[byte])).into(),
            _ => Vec::new(),
        }
    }

    fn of_value(&self, leaf: usize, column: &Column, known: &[Print], at: usize) -> Print {
        match &column.values {
            Values::Codes(codes) if !known.is_empty() => known[codes[at] as usize],
            Values::Codes(_) | Values::Bytes(_) => self.of(leaf, column.text(at)),
            Values::Bool(values) => known[usize::from(values[at])],
            Values::I32(values) => self.of(leaf, &values[at].to_le_bytes()),
            Values::I64(values) => self.of(leaf, &values[at].to_le_bytes()),
            Values::F64(values) => self.of(leaf, &values[at].to_le_bytes()),
        }
    }

    /// By slot of the resources or scopes of some rows. Attributes that don't stand in the order of their keys are noted in `orders`.
    pub(super) async fn read(
        &self,
        source: &mut Stretch<'_>,
        wanted: &Wanted<'_>,
        schema: &Schema,
        orders: &mut Orders,
        pause: &mut Pacer,
    ) -> Result<Vec<Print>, Corrupt> {
        let group = match wanted.owner {
            AttributeOwner::Resource => Group::Resources,
            _ => Group::Scopes,
        };
        let slots = source.slots(group, pause.given()).await?;
        let mut prints = vec![Print::default(); slots.rep_levels.len()];
        let leaves = schema.leaves.iter().enumerate();
        let leaves = leaves.map(|(position, leaf)| (position, leaf.column));
        let own = |(_, meaning): &(usize, Meaning)| Group::of(*meaning) == group;
        for (leaf, _) in leaves.clone().filter(own).filter(|leaf| is_content(leaf.1)) {
            if let Some(column) = source.column(leaf, pause.given()).await? {
                self.add_column(&mut prints, leaf, &column, &slots, wanted.rows);
                source.give_back(leaf, column);
                pause.now().await;
            }
        }
        let attributes = Group::Attributes(wanted.owner);
        let slots_below = source.slots(attributes, pause.given()).await?;
        if !slots_below.has_owners() {
            return Ok(prints);
        }
        let mut below = vec![Print::default(); slots_below.rep_levels.len()];
        let starts = slots_below.starts(group.level());
        let of_attribute = |(_, meaning): &(usize, Meaning)| Group::of(*meaning) == attributes;
        for (leaf, meaning) in leaves.filter(of_attribute) {
            let Some(column) = source.column(leaf, pause.given()).await? else {
                continue;
            };
            self.add_column(&mut below, leaf, &column, &slots_below, wanted.rows);
            if meaning == Meaning::Attribute(wanted.owner, AttributeLeaf::Key) {
                find_orders(wanted, &slots, &starts, &column, orders);
            }
            source.give_back(leaf, column);
            pause.now().await;
        }
        for slot in slots_of(wanted.rows, &slots) {
            let print = &mut prints[slot as usize];
            let add = |attribute: u32| {
                self.add(print, below[attribute as usize]);
            };
            match orders.get(&(wanted.owner, wanted.source, slot)) {
                Some(order) => order.iter().copied().for_each(add),
                None => attributes_of(&starts, slot)
                    .filter(|attribute| slots_below.has_owner(*attribute))
                    .for_each(add),
            }
        }
        pause.now().await;
        Ok(prints)
    }

    pub(super) fn add_column(
        &self,
        prints: &mut [Print],
        leaf: usize,
        column: &Column,
        slots: &Slots,
        rows: &[u32],
    ) {
        let known = self.of_dictionary(leaf, column);
        column.each_of_rows(slots, rows.iter().copied(), |slot, places| {
            for at in places {
                let value = self.of_value(leaf, column, &known, at);
                self.add(&mut prints[slot as usize], value);
            }
        });
    }
}

/// Whether it makes a difference: counts don't.
fn is_content(meaning: Meaning) -> bool {
    !matches!(
        meaning,
        Meaning::ResourceDroppedAttributes
            | Meaning::ScopeDroppedAttributes
            | Meaning::ScopeSpanCount
    )
}

pub(super) fn slots_of(rows: &[u32], slots: &Slots) -> impl Iterator<Item = u32> {
    rows.iter().flat_map(|row| slots.of_row(*row).0)
}

/// Slots that hang below one; a single one may stand for nothing.
pub(super) fn attributes_of(starts: &Starts, slot: u32) -> Range<u32> {
    starts[slot as usize].0..starts[slot as usize + 1].0
}

/// Equal keys stay in the order in which they came.
fn find_orders(
    wanted: &Wanted<'_>,
    slots: &Slots,
    starts: &Starts,
    keys: &Column,
    orders: &mut Orders,
) {
    for slot in slots_of(wanted.rows, slots) {
        let attributes = attributes_of(starts, slot);
        if attributes.len() < 2 {
            continue;
        }
        let first = starts[slot as usize].1;
        let key = |attribute: &u32| keys.text((first + attribute - attributes.start) as usize);
        if !attributes
            .clone()
            .is_sorted_by_key(|attribute| key(&attribute))
        {
            let mut order: Vec<u32> = attributes.clone().collect();
            order.sort_by_key(key);
            orders.insert((wanted.owner, wanted.source, slot), order);
        }
    }
}
