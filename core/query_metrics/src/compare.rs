//! Counts of every attribute's values on two sides (traceql.md §7.7).

use std::cmp::Reverse;
use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::HashMap;
use hashbrown::HashTable;
use vivace_pause::Pacer;
use vivace_sort::ColdSort;
use vivace_traceql::{Field, Intrinsic, MetricsFunction, Static};

use crate::accumulate::{Count, Room, Slot as _, Window};
use crate::labels::{ValueKey, field_name, is_same_label, type_rank, unify_label, value_text};
use crate::limits::{GROUP_WORK, MAX_COMPARE_ATTRIBUTES, MAX_COMPARE_VALUES};
use crate::reuse::Shift;
use crate::ties::{RANK_TOLERANCE, snap_to};

/// Values of an attribute that are kept of many, at least so many times those that are asked for.
const KEPT_FOR_EACH_SHOWN: usize = 4;

/// A side: 0 the baseline, 1 the selection.
pub(crate) type Sides = [Window<Count>; 2];

/// Names of the sides' series, and of their totals.
pub(crate) const META: [(&str, &str); 2] = [
    ("baseline", "baseline_total"),
    ("selection", "selection_total"),
];

/// All counts of one `compare`; of other functions nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Comparison {
    /// Values shown of an attribute and side.
    top: usize,
    pub(crate) attributes: Vec<AttributeCounts>,
    index: HashMap<Arc<str>, u32, RandomState>,
    hasher: RandomState,
    /// Values of all attributes.
    values: usize,
    /// There were too many attributes.
    pub(crate) is_cut: bool,
    /// Some spans are stored without the number of their children (version 4 of blocks): it is not compared then.
    pub(crate) lacks_child_counts: bool,
}

/// Counts of one attribute.
#[derive(Clone, Debug)]
pub(crate) struct AttributeCounts {
    /// Canonical text.
    pub(crate) name: Arc<str>,
    /// Spans that have it.
    pub(crate) totals: Sides,
    pub(crate) values: Vec<(Static, Sides)>,
    /// The hash and the position of each value.
    index: HashTable<(u32, u32)>,
}

impl Comparison {
    pub(crate) fn of(function: &MetricsFunction) -> Self {
        let top = match function {
            MetricsFunction::Compare { top, .. } => usize::try_from(*top).unwrap_or(0),
            _ => 0,
        };
        Self {
            top,
            ..Self::default()
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.attributes.is_empty()
    }

    /// The attributes that every span can be compared by.
    pub(crate) fn compared(&self) -> impl Iterator<Item = &AttributeCounts> {
        let child_count = Field::Intrinsic(Intrinsic::ChildCount);
        let left_out = self.lacks_child_counts.then(|| field_name(&child_count));
        let all = self.attributes.iter();
        all.filter(move |counts| Some(&counts.name) != left_out.as_ref())
    }

    /// Keeps only the attributes with some names.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(&Arc<str>) -> bool) {
        self.attributes.retain(|counts| is_kept(&counts.name));
        let names = self
            .attributes
            .iter()
            .map(|counts| Arc::clone(&counts.name));
        self.index = names.zip(0..).collect();
        self.values = self
            .attributes
            .iter()
            .map(|counts| counts.values.len())
            .sum();
    }

    /// Returns how many spans of each side have an attribute.
    pub(crate) fn totals(&self, name: &str) -> [f64; 2] {
        let counts = self
            .index
            .get(name)
            .map(|at| &self.attributes[*at as usize]);
        counts.map_or([0.0; 2], |counts| counts.totals.each_ref().map(sum))
    }

    /// The number of an attribute, None if there are too many.
    pub(crate) fn attribute(&mut self, name: &Arc<str>) -> Option<u32> {
        if let Some(&number) = self.index.get(name) {
            return Some(number);
        }
        if self.attributes.len() >= MAX_COMPARE_ATTRIBUTES {
            self.is_cut = true;
            return None;
        }
        let number = self.attributes.len() as u32;
        self.attributes.push(AttributeCounts {
            name: name.clone(),
            totals: Sides::default(),
            values: Vec::new(),
            index: HashTable::new(),
        });
        self.index.insert(name.clone(), number);
        Some(number)
    }

    /// The number of a value of an attribute; good until `prune`.
    pub(crate) fn value(&mut self, attribute: u32, value: Static) -> u32 {
        self.value_by(attribute, value, is_same_label)
    }

    /// Like `value`, with another test for equal values.
    pub(crate) fn value_by(
        &mut self,
        attribute: u32,
        value: Static,
        is_same: impl Fn(&Static, &Static) -> bool,
    ) -> u32 {
        let Some(counts) = self.attributes.get_mut(attribute as usize) else {
            return u32::MAX;
        };
        let next = counts.values.len() as u32;
        let value = ValueKey(value);
        let (hash, ValueKey(value)) = (self.hasher.hash_one(&value) as u32, value);
        let is_equal = |known: &(u32, u32)| {
            known.0 == hash && is_same(&counts.values[known.1 as usize].0, &value)
        };
        let entry = counts
            .index
            .entry(spread(hash), is_equal, |known| spread(known.0));
        let number = entry.or_insert((hash, next)).get().1;
        if number == next {
            counts.values.push((value, Sides::default()));
            self.values += 1;
        } else {
            unify_label(&mut counts.values[number as usize].0, &value);
        }
        number
    }

    /// Counts spans of one interval. False: there is no room for them.
    #[inline]
    pub(crate) fn add(
        &mut self,
        (attribute, value): (u32, u32),
        side: usize,
        (interval, weight): (u32, f64),
        room: &mut Room,
    ) -> bool {
        let Some(counts) = self.attributes.get_mut(attribute as usize) else {
            return true;
        };
        let mut fits = counts.totals[side].add(interval, Count(weight), room);
        if let Some((_, sides)) = counts.values.get_mut(value as usize) {
            fits &= sides[side].add(interval, Count(weight), room);
        }
        fits
    }

    /// False: some of it had no room.
    pub(crate) async fn merge(&mut self, other: Self, room: &mut Room, pacer: &mut Pacer) -> bool {
        self.is_cut |= other.is_cut;
        self.lacks_child_counts |= other.lacks_child_counts;
        let mut fits = true;
        for theirs in other.attributes {
            let Some(attribute) = self.attribute(&theirs.name) else {
                continue;
            };
            for (value, sides) in theirs.values {
                pacer.after(GROUP_WORK + points(&sides)).await;
                let number = self.value(attribute, value);
                let mine = self.attributes.get_mut(attribute as usize);
                let mine = mine.and_then(|mine| mine.values.get_mut(number as usize));
                match mine {
                    Some((_, mine)) if points(mine) == 0 && room.take(points(&sides)) => {
                        *mine = sides
                    }
                    Some((_, mine)) => fits &= merge_sides(mine, &sides, room),
                    None => {}
                }
            }
            if let Some(mine) = self.attributes.get_mut(attribute as usize) {
                fits &= merge_sides(&mut mine.totals, &theirs.totals, room);
            }
        }
        self.prune(room, pacer).await;
        fits
    }

    /// Returns a copy for a range that has moved.
    pub(crate) async fn shifted(&self, shift: Shift, pacer: &mut Pacer) -> Self {
        let copy = |sides: &Sides| sides.each_ref().map(|side| shift.apply(side));
        let mut attributes = Vec::with_capacity(self.attributes.len());
        for counts in &self.attributes {
            let mut values = Vec::with_capacity(counts.values.len());
            for (value, sides) in &counts.values {
                values.push((value.clone(), copy(sides)));
                pacer.after(GROUP_WORK + points(sides)).await;
            }
            attributes.push(AttributeCounts {
                name: Arc::clone(&counts.name),
                totals: copy(&counts.totals),
                values,
                index: counts.index.clone(),
            });
        }
        Self {
            attributes,
            index: self.index.clone(),
            hasher: self.hasher.clone(),
            ..*self
        }
    }

    pub(crate) fn multiply(&mut self, factor: f64) {
        for counts in &mut self.attributes {
            let values = counts.values.iter_mut().map(|(_, sides)| sides);
            for sides in values.chain([&mut counts.totals]) {
                sides.iter_mut().for_each(|side| side.multiply(factor));
            }
        }
    }

    /// Forgets the rarest values if there are too many: those that are shown in the end are among the most frequent ones of a part,
    /// unless a part has very many.
    pub(crate) async fn prune(&mut self, room: &mut Room, pacer: &mut Pacer) {
        if self.values <= MAX_COMPARE_VALUES {
            return;
        }
        let share = MAX_COMPARE_VALUES / 2 / self.attributes.len().max(1);
        let keep = share.max(self.top.saturating_mul(KEPT_FOR_EACH_SHOWN));
        self.values = 0;
        for counts in &mut self.attributes {
            counts.keep(keep, room, pacer).await;
            self.values += counts.values.len();
        }
    }

    /// What it takes in memory, about.
    pub(crate) fn memory_bytes(&self) -> usize {
        const VALUE_BYTES: usize = 200;
        /// Of many values, about so many stand for all: this is asked after every chunk.
        const SAMPLED: usize = 64;
        let of_attribute = |counts: &AttributeCounts| {
            let step = (counts.values.len() / SAMPLED).max(1);
            let sampled = counts
                .values
                .iter()
                .rev()
                .step_by(step)
                .map(|(_, sides)| points(sides));
            sampled.sum::<usize>() * step + points(&counts.totals)
        };
        let points: usize = self.attributes.iter().map(of_attribute).sum();
        self.values * VALUE_BYTES + points * size_of::<Count>()
    }
}

/// A table uses the highest and the lowest bits of a hash.
pub(crate) fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

fn merge_sides(mine: &mut Sides, theirs: &Sides, room: &mut Room) -> bool {
    let sides = mine.iter_mut().zip(theirs);
    sides.fold(true, |fits, (mine, theirs)| {
        mine.merge(theirs, room) && fits
    })
}

fn points(sides: &Sides) -> usize {
    sides.iter().map(Window::points).sum()
}

fn sum(side: &Window<Count>) -> f64 {
    let mut sum = Count::EMPTY;
    side.iter().for_each(|(_, count)| sum.merge(count));
    sum.0
}

/// Orders counts, which are never NaN and never below 0.
fn order_of(count: f64) -> u64 {
    count.max(0.0).to_bits()
}

impl AttributeCounts {
    /// Series of an answer: values of both sides, and their totals.
    pub(crate) fn series(&self, top: usize) -> usize {
        let of_side = |side: usize| {
            let values = self.values.iter();
            let counted = values
                .filter(|(_, sides)| sum(&sides[side]) > 0.0)
                .take(top);
            match counted.count() {
                0 => 0,
                values => values + 1,
            }
        };
        of_side(0) + of_side(1)
    }

    /// The values with the largest sums of a side, with their counts; among equal ones the first by text, then by type.
    pub(crate) fn top(&self, side: usize, top: usize) -> Vec<(&Static, &Window<Count>)> {
        let mut found: Vec<_> = self
            .values
            .iter()
            .map(|(value, sides)| (sum(&sides[side]), value, &sides[side]))
            .filter(|(sum, ..)| *sum > 0.0)
            .collect();
        if top < found.len() {
            let least = found
                .select_nth_unstable_by_key(top, |(sum, ..)| Reverse(order_of(*sum)))
                .1
                .0;
            for (sum, ..) in &mut found {
                *sum = snap_to(least, *sum, RANK_TOLERANCE);
            }
            found.retain(|(sum, ..)| *sum >= least);
        }
        found.sort_by_cached_key(|&(sum, value, _)| {
            (Reverse(order_of(sum)), value_text(value), type_rank(value))
        });
        found.truncate(top);
        found
            .into_iter()
            .map(|(_, value, counts)| (value, counts))
            .collect()
    }

    async fn keep(&mut self, most: usize, room: &mut Room, pacer: &mut Pacer) {
        if self.values.len() <= most {
            return;
        }
        let rank = |sides: &Sides| order_of(sum(&sides[0]).max(sum(&sides[1])));
        let mut ranked = Vec::with_capacity(self.values.len());
        for (number, (_, sides)) in self.values.iter().enumerate() {
            ranked.push((Reverse(rank(sides)), number));
            pacer.step().await;
        }
        let (kept, mut numbers) = (
            ranked.select_nth_unstable(most).0,
            vec![None; self.values.len()],
        );
        kept.cold_sort_by_key(|(_, old)| *old);
        for (new, &(_, old)) in kept.iter().enumerate() {
            self.values.swap(new, old);
            numbers[old] = Some(new as u32);
        }
        for (_, sides) in self.values.drain(most..) {
            room.0 += points(&sides);
            pacer.after(GROUP_WORK).await;
        }
        let kept = self
            .index
            .drain()
            .filter_map(|(hash, old)| Some((hash, numbers[old as usize]?)));
        for entry in kept.collect::<Vec<_>>() {
            self.index
                .insert_unique(spread(entry.0), entry, |known| spread(known.0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::labels::answer_order;
    use crate::series::Labels;

    #[test]
    fn pruning_keeps_the_most_frequent_and_the_totals() {
        let mut room = Room(10_000_000);
        let mut comparison = Comparison {
            top: 2,
            ..Comparison::default()
        };
        let name: Arc<str> = "span.a".into();
        let attribute = comparison.attribute(&name).unwrap();
        for number in 0..=MAX_COMPARE_VALUES as i64 {
            let value = comparison.value(attribute, Static::Int(number));
            let weight = if number % 1000 == 0 { 2.0 } else { 1.0 };
            assert!(comparison.add((attribute, value), 0, (3, weight), &mut room));
        }
        vivace_pause::block_on(
            comparison.prune(&mut room, &mut Pacer::new(vivace_pause::never, 1)),
        );
        assert!(comparison.values <= MAX_COMPARE_VALUES / 2);
        let counts = &comparison.attributes[0];
        let top = counts.top(0, 300);
        let doubled = |value: &Static| matches!(value, Static::Int(number) if number % 1000 == 0);
        assert_eq!(top.iter().filter(|(value, _)| doubled(value)).count(), 201);
        let total = (MAX_COMPARE_VALUES + 1 + 201) as f64;
        assert_eq!(counts.totals[0].get(3), Count(total));
        let points: usize = counts
            .values
            .iter()
            .map(|(_, sides)| sides[0].points())
            .sum();
        assert_eq!(room.0, 10_000_000 - points - 1);
        let again = comparison.value(attribute, Static::Int(0));
        assert!((again as usize) < comparison.values);
    }

    #[test]
    fn values_with_the_same_text_are_ordered_by_type() {
        let values = [Static::Int(1), Static::String("1".into())];
        for arrival in [[0, 1], [1, 0]] {
            let mut comparison = Comparison::default();
            let attribute = comparison.attribute(&"span.a".into()).unwrap();
            for at in arrival {
                let value = comparison.value(attribute, values[at].clone());
                assert!(comparison.add((attribute, value), 0, (0, 1.0), &mut Room(100)));
            }
            assert_eq!(comparison.attributes[0].top(0, 1)[0].0, &values[0]);
        }
        let [number, text] = values.map(|value| Labels::from_iter([("a".into(), value)]));
        assert!(answer_order(&number, &text).is_lt());
    }

    #[test]
    fn attributes_are_bounded() {
        let mut comparison = Comparison::default();
        for number in 0..MAX_COMPARE_ATTRIBUTES + 1 {
            comparison.attribute(&number.to_string().into());
        }
        assert!(comparison.is_cut);
        assert_eq!(comparison.attribute(&"0".into()), Some(0));
        assert_eq!(comparison.attribute(&"new".into()), None);
    }
}
