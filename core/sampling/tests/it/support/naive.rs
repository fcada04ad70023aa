//! Policies as the manual describes them, by plain loops over spans.

use std::cmp::Ordering;

use serde_json::Value as Json;
use vivace_model::TraceId;

use super::{Attributes, MILLI, Span};

#[derive(Clone, Debug)]
pub enum Policy {
    Always,
    Percent(f64),
    Latency(u64, u64),
    SpanCount(usize, usize),
    Status(Vec<i32>),
    /// A key, what is asked of its value, and `invert_match`.
    Attribute(&'static str, Wanted, bool),
    TraceState(&'static str, Vec<&'static str>),
    TraceFlags,
    /// `rate_limiting` or `bytes_limiting`, with a rate that is never reached.
    Unreached(&'static str),
    /// On spans, and on events.
    Ottl(Vec<Ottl>, Vec<Ottl>),
    TraceQl(&'static str, fn(&[Span]) -> bool),
    And(Vec<Policy>),
    Not(Box<Policy>),
    Drop(Vec<Policy>),
    /// With shares that are never reached.
    Composite(Vec<Policy>),
}

/// A regular expression, and what it means.
pub type Regex = (&'static str, fn(&str) -> bool);

#[derive(Clone, Debug)]
pub enum Wanted {
    Texts(Vec<&'static str>),
    Regexes(Vec<Regex>),
    Between(i64, i64),
    Bool(bool),
}

#[derive(Clone, Debug)]
pub enum Ottl {
    Compare(Term, &'static str, Term),
    IsMatch(Term, Regex),
    IsRoot,
    Not(Box<Ottl>),
    And(Vec<Ottl>),
    Or(Vec<Ottl>),
}

#[derive(Clone, Debug)]
pub enum Term {
    Literal(Json),
    /// A constant such as `SPAN_KIND_SERVER`, and its number.
    Constant(&'static str, i64),
    Millis(u64),
    Span(&'static str),
    Resource(&'static str),
    Event(&'static str),
    Name,
    EventName,
    ScopeName,
    Kind,
    KindName,
    Status,
    Duration,
    Nanos,
}

type Event = (&'static str, Attributes);

/// The collector's hash of a trace as a fraction: it keeps those below the probability.
pub fn coin(salt: &str, id: TraceId) -> f64 {
    let mut hash = 14_695_981_039_346_656_037_u64;
    for byte in salt.bytes().chain(id.0) {
        hash = (hash ^ u64::from(byte)).wrapping_mul(1_099_511_628_211);
    }
    hash as f64 / u64::MAX as f64
}

pub fn probability(policies: &[Policy], spans: &[Span]) -> f64 {
    let highest = |drops: bool| {
        let policies = policies
            .iter()
            .filter(|policy| matches!(policy, Policy::Drop(_)) == drops);
        policies
            .map(|policy| policy.vote(spans))
            .fold(0.0, f64::max)
    };
    highest(false) * (1.0 - highest(true))
}

pub fn duration(spans: &[Span]) -> u64 {
    let end = spans.iter().map(|span| span.start + span.nanos).max();
    end.unwrap() - spans.iter().map(|span| span.start).min().unwrap()
}

pub fn get(attributes: &Attributes, key: &str) -> Json {
    let found = attributes.iter().find(|(of, _)| *of == key);
    found.map_or(Json::Null, |(_, value)| value.clone())
}

impl Policy {
    fn vote(&self, spans: &[Span]) -> f64 {
        let any = |test: &dyn Fn(&Span) -> bool| spans.iter().any(test);
        let matches = match self {
            Self::Percent(percent) => return percent / 100.0,
            Self::And(all) | Self::Drop(all) => {
                return all.iter().map(|one| one.vote(spans)).fold(1.0, f64::min);
            }
            Self::Composite(all) => {
                return all.iter().map(|one| one.vote(spans)).fold(0.0, f64::max);
            }
            Self::Not(inner) => inner.vote(spans) == 0.0,
            Self::Always | Self::Unreached(_) => true,
            Self::Latency(above, most) => {
                let millis = duration(spans) / MILLI;
                millis > *above && (*most == 0 || millis <= *most)
            }
            Self::SpanCount(least, most) => {
                spans.len() >= *least && (*most == 0 || spans.len() <= *most)
            }
            Self::Status(codes) => any(&|span| codes.contains(&span.status)),
            Self::Attribute(key, wanted, inverted) => {
                let on_span =
                    |span: &Span| Some(get(&span.attributes, key)).filter(|value| value != "");
                let found = any(&|span| {
                    wanted.is(&get(&span.resource, key))
                        || on_span(span).is_some_and(|value| wanted.is(&value))
                });
                found != *inverted
            }
            Self::TraceState(key, values) => any(&|span| {
                let mut members = span
                    .state
                    .split(',')
                    .filter_map(|member| member.trim().split_once('='));
                members.any(|(of, value)| of == *key && values.contains(&value))
            }),
            Self::TraceFlags => any(&|span| span.flags % 2 == 1),
            Self::Ottl(on_spans, on_events) => any(&|span| {
                let on_event = |event| on_events.iter().any(|one| one.holds(span, Some(event)));
                on_spans.iter().any(|one| one.holds(span, None)) || span.events.iter().any(on_event)
            }),
            Self::TraceQl(_, test) => test(spans),
        };
        matches.into()
    }
}

impl Wanted {
    fn is(&self, value: &Json) -> bool {
        match (self, value) {
            (_, Json::Array(elements)) => elements.iter().any(|element| self.is(element)),
            (Self::Texts(texts), Json::String(text)) => {
                !text.is_empty() && texts.contains(&text.as_str())
            }
            (Self::Regexes(all), Json::String(text)) => all.iter().any(|(_, test)| test(text)),
            (Self::Between(least, most), Json::Number(number)) => {
                let number = number.as_f64().unwrap();
                (*least == 0 || number >= *least as f64) && (*most == 0 || number <= *most as f64)
            }
            (Self::Bool(wanted), Json::Bool(value)) => wanted == value,
            _ => false,
        }
    }
}

impl Ottl {
    fn holds(&self, span: &Span, event: Option<&Event>) -> bool {
        match self {
            Self::IsRoot => !span.has_parent,
            Self::Not(inner) => !inner.holds(span, event),
            Self::And(all) => all.iter().all(|one| one.holds(span, event)),
            Self::Or(all) => all.iter().any(|one| one.holds(span, event)),
            Self::IsMatch(term, (_, test)) => match term.value(span, event) {
                Json::Null => false,
                Json::String(text) => test(&text),
                other => test(other.to_string().trim_end_matches(".0")),
            },
            Self::Compare(left, op, right) => {
                let ordering = match (left.value(span, event), right.value(span, event)) {
                    (Json::Null, Json::Null) => Some(Ordering::Equal),
                    (Json::Bool(a), Json::Bool(b)) => Some(a.cmp(&b)),
                    (Json::String(a), Json::String(b)) => Some(a.cmp(&b)),
                    (Json::Number(a), Json::Number(b)) => a.as_f64().partial_cmp(&b.as_f64()),
                    _ => None,
                };
                match ordering {
                    None => *op == "!=",
                    Some(Ordering::Less) => ["<", "<=", "!="].contains(op),
                    Some(Ordering::Equal) => ["==", "<=", ">="].contains(op),
                    Some(Ordering::Greater) => [">", ">=", "!="].contains(op),
                }
            }
        }
    }
}

impl Term {
    fn value(&self, span: &Span, event: Option<&Event>) -> Json {
        let kinds = [
            "Unspecified",
            "Internal",
            "Server",
            "Client",
            "Producer",
            "Consumer",
        ];
        match self {
            Self::Literal(value) => value.clone(),
            Self::Constant(_, number) => (*number).into(),
            Self::Millis(millis) => (millis * MILLI).into(),
            Self::Span(key) => get(&span.attributes, key),
            Self::Resource(key) => get(&span.resource, key),
            Self::Event(key) => get(&event.unwrap().1, key),
            Self::Name => span.name.into(),
            Self::EventName => event.unwrap().0.into(),
            Self::ScopeName => span.scope.into(),
            Self::Kind => span.kind.into(),
            Self::KindName => kinds[span.kind as usize].into(),
            Self::Status => span.status.into(),
            Self::Duration | Self::Nanos => span.nanos.into(),
        }
    }
}
