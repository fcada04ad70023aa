//! What every policy has, whatever its type.

use chrono::DateTime;
use serde_json::{Map, Value};

use super::reader::{Node, quoted, suggestion};
use crate::limits::{MAX_LABEL_BYTES, MAX_NAME_CHARS, MAX_TEXT_BYTES};
use crate::policy::{Limit, Mode, Policy};
use crate::problem::Code;

const TYPES: &[&str] = &[
    "always_sample",
    "and",
    "anomaly",
    "boolean_attribute",
    "bytes_limiting",
    "composite",
    "diversity",
    "drop",
    "latency",
    "not",
    "numeric_attribute",
    "ottl_condition",
    "probabilistic",
    "rate_limiting",
    "span_count",
    "status_code",
    "string_attribute",
    "trace_flags",
    "trace_state",
    "traceql_condition",
    "volumetric",
];

const TOP_LEVEL_KEYS: &[&str] = &[
    "id",
    "mode",
    "limit",
    "expires_at",
    "labels",
    "etag",
    "version_created_at",
    "version_created_by",
    "version_recommendation_id",
];

/// The end of the year 9999, beyond which RFC 3339 has no times.
const LAST_SECOND: i64 = 253_402_300_799;

/// A policy, and where it stands in its document.
pub(super) struct ReadPolicy<'d> {
    pub policy: Policy,
    pub typed: Typed<'d>,
}

/// A policy at any level.
pub(super) struct Typed<'d> {
    pub node: Node<'d>,
    pub kind: &'static str,
    /// `body`, or the key with the name of the type.
    pub body: Node<'d>,
}

/// None after an error that leaves nothing to check.
pub(super) fn read<'d>(node: &Node<'d>) -> Option<ReadPolicy<'d>> {
    let node = match node.value["name"].as_str() {
        Some(name) if !name.is_empty() => node.of_policy(name),
        _ => node.clone(),
    };
    let typed = typed(&node, TOP_LEVEL_KEYS)?;
    let text = |key, most| node.get(key).text(most).filter(|text| !text.is_empty());
    let limit = node.get("limit");
    limit.object(&[
        "traces_per_second",
        "spans_per_second",
        "bytes_per_second",
        "percentage",
    ]);
    let policy = Policy {
        id: text("id", MAX_NAME_CHARS),
        name: name(&node.get("name")).unwrap_or_default(),
        kind: typed.kind.to_owned(),
        body: match typed.body.value {
            Value::Null => Map::new().into(),
            body => body.clone(),
        },
        mode: mode(&node.get("mode")),
        limit: Limit {
            traces_per_second: limit.get("traces_per_second").rate(),
            spans_per_second: limit.get("spans_per_second").rate(),
            bytes_per_second: limit.get("bytes_per_second").rate(),
            percentage: limit.get("percentage").number(0.0..=100.0).unwrap_or(0.0),
        },
        expires_at: time(&node.get("expires_at")),
        labels: labels(&node.get("labels")),
        version_created_at: text("version_created_at", MAX_TEXT_BYTES),
        version_created_by: text("version_created_by", MAX_TEXT_BYTES),
        version_recommendation_id: text("version_recommendation_id", MAX_TEXT_BYTES),
    };
    Some(ReadPolicy { policy, typed })
}

/// Finds the type and the settings of a policy that may have `more_keys`.
pub(super) fn typed<'d>(node: &Node<'d>, more_keys: &[&str]) -> Option<Typed<'d>> {
    let of_type = node.get("type");
    node.object(&[&["name", "type", "body"], more_keys, TYPES].concat())?;
    let kind = of_type.filled_text(MAX_TEXT_BYTES)?;
    let Some(&kind) = TYPES.iter().find(|known| **known == kind) else {
        let message = format!("unknown type {}{}", quoted(&kind), suggestion(&kind, TYPES));
        of_type.error(Code::UnknownType, message);
        return None;
    };
    for other in TYPES.iter().filter(|other| **other != kind) {
        if !node.value[other].is_null() {
            let message = format!("has no effect in a policy of the type {kind}");
            node.get(other).warn(Code::NoEffect, message);
        }
    }
    let (body, named) = (node.get("body"), node.get(kind));
    if body.is_set() && named.is_set() {
        named.error(
            Code::Conflict,
            "the policy has a body too; remove one of them",
        );
    }
    Some(Typed {
        node: node.clone(),
        kind,
        body: if named.is_set() { named } else { body },
    })
}

fn name(node: &Node<'_>) -> Option<String> {
    let name = node.filled_text(MAX_TEXT_BYTES)?;
    if name.chars().count() > MAX_NAME_CHARS {
        let message = format!("a name has at most {MAX_NAME_CHARS} characters");
        node.error(Code::OutOfRange, message);
    }
    if name.starts_with('_') {
        node.error(Code::ReservedName, "names that begin with _ are reserved");
    }
    Some(name)
}

fn mode(node: &Node<'_>) -> Mode {
    // YAML 1.1 reads `off` as false.
    if node.value == false {
        return Mode::Off;
    }
    let modes = [Mode::Enforce, Mode::Shadow, Mode::Off].map(|mode| (mode.as_str(), mode));
    node.word(&modes).unwrap_or_default()
}

fn time(node: &Node<'_>) -> Option<u64> {
    let text = node.text(MAX_TEXT_BYTES)?;
    // What clients in Go send for a time that is not set.
    if text.is_empty() || text == "0001-01-01T00:00:00Z" {
        return None;
    }
    let Ok(time) = DateTime::parse_from_rfc3339(&text) else {
        let found = quoted(&text);
        let message = format!("expected a time such as 2030-01-31T12:00:00Z, found {found}");
        node.error(Code::InvalidValue, message);
        return None;
    };
    Some(time.timestamp().clamp(0, LAST_SECOND).cast_unsigned())
}

fn labels(node: &Node<'_>) -> Option<Value> {
    if !node.is_set() {
        return None;
    }
    if !node.value.is_object() {
        node.error(Code::InvalidValue, "expected an object");
    } else if node.value.to_string().len() > MAX_LABEL_BYTES {
        let message = format!("the labels exceed the limit of {MAX_LABEL_BYTES} bytes");
        node.error(Code::OutOfRange, message);
    }
    Some(node.value.clone())
}
