//! Lists that may be written as one text with commas.

use crate::field::{Field, Reader, Secrets, scalar_text};
use crate::yaml::{Node, Style, Value};

/// `a,b` or a YAML list. A flag given again adds to the list. With `KEEPS_EMPTY`, `,b` begins with an empty item.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Csv<const KEEPS_EMPTY: bool = false>(pub Vec<String>);

impl Csv {
    pub fn of(items: &[&str]) -> Csv {
        Csv(items.iter().map(|item| item.to_string()).collect())
    }
}

impl<const KEEPS_EMPTY: bool> std::ops::Deref for Csv<KEEPS_EMPTY> {
    type Target = [String];

    fn deref(&self) -> &[String] {
        &self.0
    }
}

impl<'a, const KEEPS_EMPTY: bool> IntoIterator for &'a Csv<KEEPS_EMPTY> {
    type Item = &'a String;
    type IntoIter = std::slice::Iter<'a, String>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

impl<const KEEPS_EMPTY: bool> Field for Csv<KEEPS_EMPTY> {
    fn read(&mut self, node: &Node, reader: &mut Reader) {
        match &node.value {
            Value::Scalar(scalar) => {
                let items =
                    scalar.text.split(',').map(str::trim).filter(|item| {
                        !item.is_empty() || (KEEPS_EMPTY && scalar.text.contains(','))
                    });
                if scalar.style != Style::Flag {
                    self.0.clear();
                }
                self.0.extend(items.map(str::to_string));
            }
            Value::List(items) => {
                self.0.clear();
                for item in items {
                    // An unset variable leaves an empty item, as in a list of strings.
                    if item.is_null() {
                        self.0.push(String::new());
                    } else if let Some(text) = scalar_text(item, reader, "a text") {
                        self.0.push(text.to_string());
                    }
                }
            }
            _ => reader.mismatch(node, "a list or a comma-separated string"),
        }
    }

    fn read_null(&mut self) {
        self.0.clear();
    }

    fn write(&self, _: Secrets) -> Node {
        Node::list(self.0.iter().map(|item| Node::text(item.clone())).collect())
    }

    fn zero() -> Self {
        Self::default()
    }

    fn kind() -> String {
        "list or comma-separated string".to_string()
    }
}
