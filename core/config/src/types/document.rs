//! Values that another crate interprets: they keep their place in the text, and are passed on as JSON.

use serde_json::{Number, Value as Json};

use crate::field::{Field, KeyInfo, Reader, Secrets};
use crate::yaml::{Mark, Node, Style, Value, scalar};

/// A value of any shape that holds no secrets.
#[derive(Clone, Debug, PartialEq)]
pub struct Document(pub Node);

impl Default for Document {
    fn default() -> Self {
        Document(Node::null())
    }
}

impl Field for Document {
    fn read(&mut self, node: &Node, _: &mut Reader) {
        self.0 = node.clone();
    }

    fn read_null(&mut self) {
        self.0 = Node::null();
    }

    fn write(&self, _: Secrets) -> Node {
        self.0.clone()
    }

    fn is_absent(&self) -> bool {
        self.0.is_null()
    }

    fn zero() -> Self {
        Document::default()
    }

    fn kind() -> String {
        "any".to_string()
    }
}

/// A value that is printed and passed on only if it was set, with its place in the text.
#[derive(Clone, Debug, Default)]
pub struct Explicit<T> {
    pub value: Option<T>,
    mark: Mark,
}

impl<T> From<T> for Explicit<T> {
    fn from(value: T) -> Self {
        Explicit {
            value: Some(value),
            mark: Mark::default(),
        }
    }
}

impl<T: PartialEq> PartialEq for Explicit<T> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl<T: Field + Default> Field for Explicit<T> {
    fn read(&mut self, node: &Node, reader: &mut Reader) {
        self.mark = node.mark;
        self.value.read(node, reader);
    }

    fn read_null(&mut self) {
        self.value = None;
    }

    fn write(&self, secrets: Secrets) -> Node {
        Node::new(self.mark, self.value.write(secrets).value)
    }

    fn is_absent(&self) -> bool {
        self.value.is_none()
    }

    fn zero() -> Self {
        Explicit::default()
    }

    fn kind() -> String {
        T::kind()
    }

    fn describe(&self, path: &str, doc: &'static str, out: &mut Vec<KeyInfo>) {
        self.value.describe(path, doc, out);
    }
}

/// A tree as JSON. Scalars without quotes become numbers and booleans as in YAML 1.1, except below `text_keys`, where
/// they stay as they were written: `1.10`, `007` and `off` are strings there.
pub fn to_json(node: &Node, text_keys: &[&str]) -> Json {
    convert(node, text_keys, false)
}

fn convert(node: &Node, text_keys: &[&str], is_text: bool) -> Json {
    match &node.value {
        Value::List(items) => {
            let items = items.iter();
            Json::Array(
                items
                    .map(|item| convert(item, text_keys, is_text))
                    .collect(),
            )
        }
        Value::Map(entries) => {
            let entries = entries.iter().map(|entry| {
                let is_text = is_text || text_keys.contains(&entry.key.as_str());
                (entry.key.clone(), convert(&entry.value, text_keys, is_text))
            });
            Json::Object(entries.collect())
        }
        Value::Scalar(scalar) if !node.is_null() => {
            let is_typed = !is_text && scalar.style != Style::Quoted;
            let typed = is_typed.then(|| typed(&scalar.text)).flatten();
            typed.unwrap_or_else(|| Json::String(scalar.text.clone()))
        }
        Value::Scalar(_) | Value::Null => Json::Null,
    }
}

fn typed(text: &str) -> Option<Json> {
    if let Some(value) = scalar::boolean(text) {
        return Some(Json::Bool(value));
    }
    let whole = scalar::integer(text).and_then(Number::from_i128);
    let number = whole.or_else(|| Number::from_f64(scalar::float(text)?));
    number.map(Json::Number)
}

/// The place of the value at a path such as `policies[2].body.key`, or of the nearest value above it.
pub fn mark_of(root: &Node, path: &str) -> Mark {
    let (mut node, mut mark) = (root, root.mark);
    for step in path.split(['.', '[']).filter(|step| !step.is_empty()) {
        let next = match (&node.value, step.strip_suffix(']')) {
            (Value::List(items), Some(index)) => {
                index.parse().ok().and_then(|at: usize| items.get(at))
            }
            _ => node.get(step),
        };
        let Some(next) = next else { break };
        node = next;
        if node.mark.line > 0 {
            mark = node.mark;
        }
    }
    mark
}
