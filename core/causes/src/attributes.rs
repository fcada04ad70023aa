//! Finds the attribute values that set affected traces apart from others of their kind.
//!
//! Counts by value would grow with every unique ID. A summary keeps the attributes of a fixed number of traces instead.

use std::collections::{BTreeMap, BTreeSet};

use rkyv::{Archive, Deserialize, Serialize};
use vivace_semconv::keys::{INSTANCE_PREFIXES, PEER_PORT};
use vivace_semconv::restates_failure;
use vivace_sort::ColdSort;
use vivace_traceql::{Attribute, Field, Scope, Static};
use xxhash_rust::xxh64::xxh64;

use crate::limits::{NAME_BYTES, PROFILE_VALUES, PROFILES, STATEMENT_BYTES, WEIGHT};
use crate::sides::Sides;
use crate::statistics::{Events, p_value};
use crate::sums::{UNIT, Weights};
use crate::thresholds::*;

const LISTED_VALUES: usize = 10;
/// Stands between a key of [`INSTANCE_PREFIXES`] and the name of its service.
const SERVICE_SEPARATOR: char = '\x1f';

/// Returns the position of a key among [`INSTANCE_PREFIXES`].
fn instance_rank(key: &[u8]) -> Option<usize> {
    INSTANCE_PREFIXES
        .iter()
        .position(|prefix| key.starts_with(prefix.as_bytes()))
}

fn hash_of(scope: ValueScope, key: &[u8], text: &[u8], is_string: bool) -> u64 {
    xxh64(text, xxh64(key, 2 * scope as u64 + u64::from(is_string)))
}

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
        let hash = hash_of(scope, key, text, is_string);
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

    /// Adds a value of a resource. One that names an instance keeps its `service`, unless that is empty.
    pub fn add_of_resource(&mut self, service: &[u8], key: &[u8], text: &[u8], is_string: bool) {
        match instance_rank(key).is_some() && !service.is_empty() {
            true => {
                let key = [key, &[SERVICE_SEPARATOR as u8], service].concat();
                self.add(ValueScope::Resource, &key, text, is_string);
            }
            false => self.add(ValueScope::Resource, key, text, is_string),
        }
    }

    fn has(&self, hash: u64) -> bool {
        self.values
            .binary_search_by_key(&hash, |known| known.0)
            .is_ok()
    }

    fn has_name(&self, name: Option<&str>) -> bool {
        name.is_some_and(|name| self.has(hash_of(ValueScope::Name, b"", name.as_bytes(), true)))
    }

    /// Sets the database statement or the URL, and the exception of the affected span. Either may be empty.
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
    /// For a value that names an instance: whose it is.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub service: String,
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
    fn report(&self, shares: Sides<f64>) -> AttributeValue {
        let of_instance = self.key.split_once(SERVICE_SEPARATOR);
        let (key, service) = of_instance.unwrap_or((&self.key, ""));
        let field = |scope: Scope| {
            let (parent, key) = (false, key.into());
            Field::Attribute(Attribute { scope, parent, key }).to_string()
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
            service: service.to_owned(),
            share: shares.observed,
            baseline_share: shares.baseline,
            symptom: self.scope == ValueScope::Span && restates_failure(&self.key, &self.text),
        }
    }
}

/// How often the traces of both sides have a value.
struct ValueCounts<'p> {
    value: &'p Value,
    weights: Sides<f64>,
    /// It is equal for values that the same traces have.
    traces_digest: u64,
}

/// Returns the values that the affected traces have clearly more often, among those whose hash `is_wanted`. Symptoms come last.
fn distinctive(
    sides: &Sides<Vec<&Profile>>,
    is_wanted: &dyn Fn(u64) -> bool,
) -> Vec<AttributeValue> {
    let mut values: BTreeMap<u64, ValueCounts<'_>> = BTreeMap::new();
    let mut totals = Sides::<Weights>::default();
    for profile in sides.observed.iter().chain(&sides.baseline) {
        let (weight, is_affected) = (profile.weight, profile.is_affected);
        totals.side_mut(is_affected).observe(weight);
        for (hash, value) in &profile.values {
            if let Some(value) = value {
                values.entry(*hash).or_insert(ValueCounts {
                    value,
                    weights: Sides::default(),
                    traces_digest: 0,
                });
            }
            values.entry(*hash).and_modify(|counts| {
                *counts.weights.side_mut(is_affected) += weight as f64;
                counts.traces_digest = counts.traces_digest.rotate_left(7) ^ profile.order;
            });
        }
    }
    let sizes = totals.map(|side| side.size());
    let shares = |of: &ValueCounts<'_>| of.weights.zip(totals, |own, all| own / all.sum as f64);
    let lead = |counts: &ValueCounts<'_>| shares(counts).growth();
    let tests = values.len() as f64;
    values.retain(|hash, counts| {
        let mut events = Events::default();
        events.add(sizes, shares(counts));
        lead(counts) >= VALUE_LEAD
            && p_value(events.z()) * tests < VALUE_FALSE_ALARMS
            && is_wanted(*hash)
    });
    let rank = |counts: &ValueCounts<'_>| instance_rank(counts.value.key.as_bytes());
    let mut values = Vec::from_iter(values.into_values());
    values.cold_sort_by(|a, b| {
        lead(b)
            .total_cmp(&lead(a))
            .then_with(|| (rank(a), a.value).cmp(&(rank(b), b.value)))
    });
    // A port, a process ID and a pod all say "this instance".
    let mut named = BTreeSet::new();
    values.retain(|counts| rank(counts).is_none() || named.insert(counts.traces_digest));
    let mut values = Vec::from_iter(values.iter().map(|one| one.value.report(shares(one))));
    values.cold_sort_by_key(|value| value.symptom);
    values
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
        AttributeReport {
            traces: self.sides[1].len() as u64,
            baseline_traces: self.sides[0].len() as u64,
            attributes: self.distinctive_values(None, None),
        }
    }

    /// Leaves out what would only say that the affected traces are no other endpoint's: the values that all traces of their `endpoint`
    /// have, and the traces of the `competitor`.
    pub(crate) fn distinctive_values(
        &self,
        endpoint: Option<&str>,
        competitor: Option<&str>,
    ) -> Vec<AttributeValue> {
        let is_compared = |one: &&Profile| one.has_name(endpoint) || !one.has_name(competitor);
        let [baseline, observed] = &self.sides;
        let sides = Sides { baseline, observed }
            .map(|side| Vec::from_iter(side.iter().filter(is_compared)));
        let all = sides.iter().flatten();
        let of_endpoint = Vec::from_iter(all.filter(|profile| profile.has_name(endpoint)));
        let mut values = distinctive(&sides, &|hash| {
            of_endpoint.is_empty() || !of_endpoint.iter().all(|profile| profile.has(hash))
        });
        values.truncate(LISTED_VALUES);
        values
    }

    /// Compares the affected traces with the unaffected ones of the baseline. Any restart brings new instances, so these do not count.
    pub(crate) fn values_new_since(&self, baseline: &Self) -> Vec<AttributeValue> {
        let sides = Sides::new(&baseline.sides[0], &self.sides[1]).map(Vec::from_iter);
        let mut values = distinctive(&sides, &|_| true);
        values.retain(|one| {
            one.share >= 0.5 && one.baseline_share <= NEW_VALUE_SHARE && one.service.is_empty()
        });
        values
    }

    /// Returns a statement that at least half of the affected spans have, apart from its literals. Some drivers give all statements
    /// one name, so only the spans of the `endpoint` count, if there are any.
    pub(crate) fn statement(&self, endpoint: Option<&str>) -> Option<String> {
        let (own, others): (Vec<_>, _) =
            self.sides[1].iter().partition(|one| one.has_name(endpoint));
        let affected = if own.is_empty() { others } else { own };
        usual(affected.iter().map(|one| &*one.statement), |text| {
            let unquoted = text.split('\'').step_by(2).flat_map(str::chars);
            unquoted.filter(|one| one.is_alphabetic()).collect()
        })
    }

    /// Returns an exception of the type that at least half of the affected spans have.
    pub(crate) fn exception(&self) -> Option<String> {
        let exceptions = self.sides[1].iter().map(|one| &*one.exception);
        usual(exceptions, |text| text.split(": ").take(1).collect())
    }
}

/// Returns the commonest text of a group that has at least half of all.
fn usual<'t>(
    all: impl ExactSizeIterator<Item = &'t str>,
    group_of: fn(&str) -> String,
) -> Option<String> {
    let (count, mut groups) = (all.len(), BTreeMap::<String, Vec<&str>>::new());
    for text in all.filter(|text| !text.is_empty()) {
        groups.entry(group_of(text)).or_default().push(text);
    }
    let mut texts = (groups.into_values()).find(|texts| 2 * texts.len() >= count)?;
    texts.cold_sort();
    let equal = texts.chunk_by(|a, b| a == b);
    Some(equal.max_by_key(|same| same.len())?[0].to_owned())
}
