//! Finds the attribute values that set affected traces apart from others of their kind.
//!
//! Counts by value would grow with every unique ID. A summary keeps the attributes of a fixed number of traces instead.

use std::collections::BTreeMap;

use rkyv::{Archive, Deserialize, Serialize};
use vivace_semconv::keys::PEER_PORT;
use vivace_semconv::restates_failure;
use vivace_sort::ColdSort;
use vivace_traceql::{Attribute, Field, Scope, Static};
use xxhash_rust::xxh64::xxh64;

use crate::limits::{NAME_BYTES, PROFILE_VALUES, PROFILES, STATEMENT_BYTES, WEIGHT};
use crate::statistics::{Events, p_value};
use crate::sums::{UNIT, Weights};

/// The probability of naming a value by chance, over all values.
const FALSE_ALARMS: f64 = 0.01;
/// By how much a value's share of the affected traces must exceed its share of the others.
const LEAST_LEAD: f64 = 0.1;
const LISTED_VALUES: usize = 10;

/// Two TraceQL queries. Traces that match `affected` are compared with those that match only `all`.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Comparison {
    pub affected: String,
    pub all: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub enum ValueScope {
    Span,
    Resource,
    /// The name of a span, which has no key.
    Name,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
struct Value {
    scope: ValueScope,
    key: Box<str>,
    text: Box<str>,
    /// Otherwise `text` is a number or a boolean.
    is_string: bool,
}

/// The attribute values of one trace.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize,
)]
pub struct Profile {
    order: u64,
    weight: u64,
    is_affected: bool,
    /// By ascending hash. Only an affected trace keeps the values themselves.
    values: Vec<(u64, Option<Box<Value>>)>,
    statement: Box<str>,
    exception: Box<str>,
}

fn cut(text: &str, bytes: usize) -> Box<str> {
    match text.len() > bytes {
        true => format!("{}…", &text[..text.floor_char_boundary(bytes)]).into(),
        false => text.into(),
    }
}

impl Profile {
    /// `order` is the trace's [`sample_order`](crate::sample_order), and `weight` the number of traces that it stands for.
    pub fn new(order: u64, is_affected: bool, weight: f64) -> Self {
        Self {
            order,
            is_affected,
            weight: (weight.min(WEIGHT) * UNIT + 0.5) as u64,
            ..Self::default()
        }
    }

    /// Adds a value, unless it is too long, or too fleeting, to name a group of traces.
    pub fn add(&mut self, scope: ValueScope, key: &[u8], text: &[u8], is_string: bool) {
        if key.len().max(text.len()) > NAME_BYTES
            || key.is_empty() != (scope == ValueScope::Name)
            || PEER_PORT.iter().any(|port| port.as_bytes() == key)
        {
            return;
        }
        let hash = xxh64(text, xxh64(key, 2 * scope as u64 + u64::from(is_string)));
        if let Err(at @ ..PROFILE_VALUES) = self.values.binary_search_by_key(&hash, |known| known.0)
        {
            let value = self.is_affected.then(|| {
                let [key, text] = [key, text].map(|bytes| String::from_utf8_lossy(bytes).into());
                Box::new(Value {
                    scope,
                    key,
                    text,
                    is_string,
                })
            });
            self.values.insert(at, (hash, value));
            self.values.truncate(PROFILE_VALUES);
        }
    }

    /// Sets the database statement and the exception of the affected span. Either may be empty.
    pub fn describe(&mut self, statement: &str, exception: &str) {
        (self.statement, self.exception) =
            (cut(statement, STATEMENT_BYTES), cut(exception, NAME_BYTES));
    }

    fn memory_bytes(&self) -> usize {
        let values = self.values.iter().filter_map(|(_, value)| value.as_deref());
        let values: usize = values
            .map(|value| size_of::<Value>() + value.key.len() + value.text.len())
            .sum();
        size_of::<Self>()
            + size_of_val(&self.values[..])
            + values
            + self.statement.len()
            + self.exception.len()
    }
}

/// The first unaffected and affected traces of a [`Comparison`], in the order of samples.
#[derive(Clone, Debug, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Profiles {
    sides: [Vec<Profile>; 2],
    bytes: u64,
}

/// A value that affected traces have more often than others.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AttributeValue {
    /// A field of TraceQL.
    pub attribute: String,
    pub value: String,
    /// A condition of TraceQL that selects the spans with the value.
    pub condition: String,
    pub share: f64,
    pub baseline_share: f64,
    /// It only restates the fault, as a status code does.
    pub symptom: bool,
}

/// The response of `/api/causes/attributes`.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AttributeReport {
    pub traces: u64,
    pub baseline_traces: u64,
    /// The largest difference first, and symptoms last.
    pub attributes: Vec<AttributeValue>,
}

impl Value {
    fn report(&self, [baseline_share, share]: [f64; 2]) -> AttributeValue {
        let field = |scope: Scope| {
            Field::Attribute(Attribute {
                scope,
                parent: false,
                key: (*self.key).into(),
            })
            .to_string()
        };
        let attribute = match self.scope {
            ValueScope::Span => field(Scope::Span),
            ValueScope::Resource => field(Scope::Resource),
            ValueScope::Name => "name".to_owned(),
        };
        AttributeValue {
            condition: match self.is_string {
                true => format!("{attribute} = {}", Static::String((*self.text).into())),
                false => format!("{attribute} = {}", self.text),
            },
            attribute,
            value: self.text.to_string(),
            share,
            baseline_share,
            symptom: self.scope == ValueScope::Span && restates_failure(&self.key, &self.text),
        }
    }
}

impl Profiles {
    /// Returns whether [`Profiles::add`] would keep such a trace.
    pub fn wants(&self, order: u64, is_affected: bool) -> bool {
        let side = usize::from(is_affected);
        self.sides[side]
            .get(PROFILES[side] - 1)
            .is_none_or(|last| order <= last.order)
    }

    pub fn add(&mut self, mut profile: Profile) {
        let side = usize::from(profile.is_affected);
        let profiles = &mut self.sides[side];
        profile.values.shrink_to_fit();
        self.bytes = self.bytes.saturating_add(profile.memory_bytes() as u64);
        profiles.insert(profiles.partition_point(|known| *known < profile), profile);
        for dropped in profiles.drain(PROFILES[side].min(profiles.len())..) {
            self.bytes = self.bytes.saturating_sub(dropped.memory_bytes() as u64);
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        for profile in other.sides.iter().flatten() {
            if self.wants(profile.order, profile.is_affected) {
                self.add(profile.clone());
            }
        }
    }

    pub(crate) fn rows(&self) -> usize {
        self.sides[0].len() + 8 * self.sides[1].len()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes as usize
    }

    pub fn report(&self) -> AttributeReport {
        let mut values: BTreeMap<u64, (&Value, [f64; 2])> = BTreeMap::new();
        let mut totals: [Weights; 2] = Default::default();
        for side in [1, 0] {
            for profile in &self.sides[side] {
                totals[side].observe(profile.weight);
                for (hash, value) in &profile.values {
                    if let Some(value) = value {
                        values.entry(*hash).or_insert((value, [0.0; 2]));
                    }
                    values
                        .entry(*hash)
                        .and_modify(|(_, weights)| weights[side] += profile.weight as f64);
                }
            }
        }
        let sizes = totals
            .each_ref()
            .map(|side| side.sum as f64 / side.typical());
        let tests = values.len() as f64;
        let distinctive = values.into_values().filter_map(|(value, weights)| {
            let (mut events, shares) = (
                Events::default(),
                [0, 1].map(|side| weights[side] / totals[side].sum as f64),
            );
            events.add(sizes, shares);
            (shares[1] - shares[0] >= LEAST_LEAD && p_value(events.z()) * tests < FALSE_ALARMS)
                .then_some((value, shares))
        });
        let mut distinctive: Vec<_> = distinctive.collect();
        distinctive.cold_sort_by(|(a, of_a), (b, of_b)| {
            (of_b[1] - of_b[0])
                .total_cmp(&(of_a[1] - of_a[0]))
                .then_with(|| a.cmp(b))
        });
        let mut attributes: Vec<_> = distinctive
            .into_iter()
            .map(|(value, shares)| value.report(shares))
            .collect();
        attributes.cold_sort_by_key(|value| value.symptom);
        attributes.truncate(LISTED_VALUES);
        AttributeReport {
            traces: totals[1].traces,
            baseline_traces: totals[0].traces,
            attributes,
        }
    }

    /// Returns a statement that at least half of the affected spans have, apart from its literals.
    pub(crate) fn statement(&self) -> Option<String> {
        self.usual(
            |profile| &profile.statement,
            |text| {
                text.split('\'')
                    .step_by(2)
                    .flat_map(str::chars)
                    .filter(|character| character.is_alphabetic())
                    .collect()
            },
        )
    }

    /// Returns an exception of the type that at least half of the affected spans have.
    pub(crate) fn exception(&self) -> Option<String> {
        self.usual(
            |profile| &profile.exception,
            |text| text.split(": ").take(1).collect(),
        )
    }

    fn usual(&self, text_of: fn(&Profile) -> &str, group_of: fn(&str) -> String) -> Option<String> {
        let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for text in self.sides[1]
            .iter()
            .map(text_of)
            .filter(|text| !text.is_empty())
        {
            groups.entry(group_of(text)).or_default().push(text);
        }
        let mut texts = groups
            .into_values()
            .find(|texts| 2 * texts.len() >= self.sides[1].len())?;
        texts.cold_sort();
        Some(
            texts
                .chunk_by(|a, b| a == b)
                .max_by_key(|same| same.len())?[0]
                .to_owned(),
        )
    }
}
