//! The members of a query response that are compared with a recorded one.
//!
//! A missing member equals its default, and the order of a list counts only in an array value. These types are independent of the
//! server's own, so that a fault in those cannot hide on both sides.

use std::collections::BTreeMap;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// Declares structs that are read from JSON, and can be sorted and compared.
macro_rules! comparable {
    ($($item:item)*) => {$(
        #[derive(Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
        #[serde(default, rename_all = "camelCase")]
        $item
    )*};
}

/// A list whose order does not count.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sorted<T>(pub Vec<T>);

impl<T> Default for Sorted<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'de, T: Deserialize<'de> + Ord> Deserialize<'de> for Sorted<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut items = Vec::<T>::deserialize(deserializer)?;
        items.sort_unstable();
        Ok(Self(items))
    }
}

/// Reads a number that may be written as a string, as 64-bit integers and NaN are.
fn number<'de, D: Deserializer<'de>, T: std::str::FromStr>(deserializer: D) -> Result<T, D::Error> {
    let text = match Value::deserialize(deserializer)? {
        Value::String(text) => text,
        other => other.to_string(),
    };
    text.parse()
        .map_err(|_| D::Error::custom(format!("{text} is not a number")))
}

/// A signed or unsigned integer.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub struct Integer(#[serde(deserialize_with = "number")] i128);

/// The value of a sample.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub struct Double(#[serde(deserialize_with = "number")] f64);

/// Samples are equal within one part in a million.
impl PartialEq for Double {
    fn eq(&self, Self(other): &Self) -> bool {
        let scale = self.0.abs().max(other.abs()).max(1e-9);
        self.0 == *other || (self.0 - other).abs() / scale <= 1e-6
    }
}

/// A double in an attribute, rounded to 12 decimal places.
#[derive(Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(from = "Double")]
struct RoundedDouble(String);

impl From<Double> for RoundedDouble {
    fn from(Double(value): Double) -> Self {
        Self(format!("{value:.12}"))
    }
}

pub type Attributes = Sorted<Attribute>;

/// An element of `tagValues`, in version 1 or 2 of the API.
#[derive(Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(untagged)]
pub enum TagValue {
    Plain(String),
    Typed(BTreeMap<String, String>),
}

comparable! {
    pub struct Attribute {
        key: String,
        value: AnyValue,
    }

    struct AnyValue {
        string_value: Option<String>,
        int_value: Option<Integer>,
        double_value: Option<RoundedDouble>,
        bool_value: Option<bool>,
        bytes_value: Option<String>,
        array_value: Option<ArrayValue>,
        kvlist_value: Option<KeyValueList>,
    }

    struct ArrayValue {
        values: Vec<AnyValue>,
    }

    struct KeyValueList {
        values: Attributes,
    }

    pub struct MatchedTrace {
        #[serde(rename = "traceID")]
        trace_id: String,
        root_service_name: String,
        root_trace_name: String,
        start_time_unix_nano: Integer,
        duration_ms: u64,
        service_stats: BTreeMap<String, ServiceStats>,
        span_sets: Sorted<SpanSet>,
    }

    struct ServiceStats {
        span_count: u64,
        error_count: u64,
    }

    struct SpanSet {
        attributes: Attributes,
        matched: u64,
        spans: Sorted<MatchedSpan>,
    }

    struct MatchedSpan {
        #[serde(rename = "spanID")]
        span_id: String,
        name: String,
        start_time_unix_nano: Integer,
        duration_nanos: Integer,
        attributes: Attributes,
    }

    pub struct TagScope {
        name: String,
        tags: Sorted<String>,
    }

    struct Trace {
        resource_spans: Vec<ResourceSpans>,
    }

    struct ResourceSpans {
        resource: Resource,
        scope_spans: Vec<ScopeSpans>,
    }

    pub struct Resource {
        attributes: Attributes,
    }

    struct ScopeSpans {
        scope: InstrumentationScope,
        spans: Vec<Span>,
    }

    pub struct InstrumentationScope {
        name: String,
        version: String,
        attributes: Attributes,
    }

    pub struct Span {
        span_id: String,
        trace_id: String,
        parent_span_id: String,
        name: String,
        kind: String,
        start_time_unix_nano: Integer,
        end_time_unix_nano: Integer,
        attributes: Attributes,
        status: SpanStatus,
        trace_state: String,
        dropped_attributes_count: u64,
        events: Sorted<SpanEvent>,
        links: Sorted<SpanLink>,
    }

    struct SpanStatus {
        code: String,
        message: String,
    }

    struct SpanEvent {
        time_unix_nano: Integer,
        name: String,
        attributes: Attributes,
    }

    struct SpanLink {
        trace_id: String,
        span_id: String,
        attributes: Attributes,
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Series {
    labels: Attributes,
    samples: Vec<Sample>,
    /// The only value of an instant query.
    value: Double,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Sample {
    timestamp_ms: Integer,
    value: Double,
}

/// The response to a search, a metrics query, a tag query or a lookup. The members of the other kinds are empty.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QueryResponse {
    pub traces: Sorted<MatchedTrace>,
    pub tag_names: Sorted<String>,
    pub tag_values: Sorted<TagValue>,
    scopes: Sorted<TagScope>,
    series: Vec<Series>,
    /// A lookup by version 2 of the API.
    trace: Trace,
    /// A lookup by version 1.
    batches: Vec<ResourceSpans>,
}

impl QueryResponse {
    /// The scopes that have tags.
    pub fn tag_scopes(&self) -> Vec<&TagScope> {
        let scopes = self.scopes.0.iter();
        scopes.filter(|scope| !scope.tags.0.is_empty()).collect()
    }

    /// The samples of all series, sorted by labels and time. A zero is the same as a missing sample, and is left out.
    pub fn samples(&self) -> Vec<(&Attributes, Integer, Double)> {
        let mut samples = Vec::new();
        for series in &self.series {
            samples.push((&series.labels, Integer(0), series.value));
            for sample in &series.samples {
                samples.push((&series.labels, sample.timestamp_ms, sample.value));
            }
        }
        samples.retain(|(_, _, Double(value))| *value != 0.0);
        samples.sort_unstable_by_key(|&(labels, time, _)| (labels, time));
        samples
    }

    /// The sorted spans of a lookup, however they were grouped.
    pub fn spans(&self) -> Vec<(&Span, &InstrumentationScope, &Resource)> {
        let mut spans = Vec::new();
        for batch in self.batches.iter().chain(&self.trace.resource_spans) {
            for group in &batch.scope_spans {
                spans.extend(
                    group
                        .spans
                        .iter()
                        .map(|span| (span, &group.scope, &batch.resource)),
                );
            }
        }
        spans.sort_unstable();
        spans
    }
}
