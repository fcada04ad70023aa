//! A tenant's overrides: parsing, patching, and applying them to its limits.

use std::fmt;

use serde_json::{Map, Value};
use vivace_config::blocks::tenant_limits::Limits;
use vivace_config::yaml::{self, Node, Style, scalar};
use vivace_config::{Field, Reader, Secrets};

use crate::schema::{Origin, ROOT};

/// Has only known fields, each of its type. Displays as JSON.
#[derive(Clone, Debug, PartialEq)]
pub struct OverridesDocument(Value);

impl OverridesDocument {
    pub(crate) fn read(value: &Value, origin: Origin) -> Result<Self, String> {
        match value {
            Value::Object(_) => ROOT.read(value, "", origin).map(Self),
            _ => Err("the document must be a JSON object".to_owned()),
        }
    }

    /// The user-configurable part of limits.
    pub(crate) fn of_limits(limits: &Limits) -> Result<Self, String> {
        // Secrets are not among the fields, and masking would hide the values of filters.
        Self::read(&json(&limits.write(Secrets::Shown)), Origin::Store)
    }

    /// `document` after a JSON merge patch (RFC 7386).
    pub(crate) fn patched(document: Option<&Self>, patch: &Value) -> Result<Self, String> {
        let mut value = document.map_or(Value::Null, |document| document.0.clone());
        merge(&mut value, patch);
        Self::read(&value, Origin::Request)
    }

    /// The value at a JSON pointer, if it is set.
    pub(crate) fn get(&self, pointer: &str) -> Option<&Value> {
        self.0.pointer(pointer)
    }

    /// Replaces each limit that the document sets. Lists and maps are replaced whole.
    pub(crate) fn apply(&self, limits: &mut Limits) {
        // Reading a map adds to its entries.
        if self.get("/cost_attribution/dimensions").is_some() {
            limits.cost_attribution.dimensions.clear();
        }
        let intrinsics = "/metrics_generator/processor/span_metrics/intrinsic_dimensions";
        if self.get(intrinsics).is_some() {
            let processor = &mut limits.metrics_generator.processor;
            processor.span_metrics.intrinsic_dimensions.clear();
        }
        let mut reader = Reader::default();
        limits.read(&self.to_yaml(), &mut reader);
        debug_assert!(reader.problems.is_empty(), "{:?}", reader.problems);
    }

    pub fn to_yaml(&self) -> Node {
        node(&self.0)
    }
}

impl fmt::Display for OverridesDocument {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::new();
        ROOT.write(&self.0, &mut text);
        out.write_str(&text)
    }
}

/// The depth of a patch is bounded by the JSON parser.
fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else {
        *target = patch.clone();
        return;
    };
    let mut members = match target.take() {
        Value::Object(members) => members,
        _ => Map::new(),
    };
    for (key, change) in changes {
        match change {
            Value::Null => drop(members.remove(key)),
            _ => merge(members.entry(key).or_insert(Value::Null), change),
        }
    }
    *target = members.into();
}

fn node(value: &Value) -> Node {
    match value {
        Value::Null => Node::null(),
        Value::Bool(_) | Value::Number(_) => Node::plain(value),
        Value::String(text) => Node::text(text),
        Value::Array(items) => Node::list(items.iter().map(node).collect()),
        Value::Object(members) => {
            Node::map(members.iter().map(|(key, one)| (key.clone(), node(one))))
        }
    }
}

fn json(node: &Node) -> Value {
    match &node.value {
        yaml::Value::Null => Value::Null,
        yaml::Value::List(items) => items.iter().map(json).collect(),
        yaml::Value::Map(entries) => {
            let members = entries.iter();
            (members.map(|entry| (entry.key.clone(), json(&entry.value)))).collect()
        }
        yaml::Value::Scalar(one) if one.style == Style::Plain => {
            let text = one.text.as_str();
            // JSON has no infinity.
            let float = || scalar::float(text).map(|float| float.clamp(f64::MIN, f64::MAX).into());
            (scalar::boolean(text).map(Value::from))
                .or_else(|| text.parse::<i64>().ok().map(Value::from))
                .or_else(float)
                .unwrap_or_else(|| text.into())
        }
        yaml::Value::Scalar(one) => one.text.as_str().into(),
    }
}
