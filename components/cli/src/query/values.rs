//! Attribute values as text. It is not yet safe for a terminal.

use vivace_protocol::tempopb::{AnyValue, KeyValue, Value};
use vivace_sort::ColdSort;

use crate::text::hex;

pub fn text(value: Option<&AnyValue>) -> String {
    match value.and_then(|value| value.value.as_ref()) {
        None => "nil".to_owned(),
        Some(Value::String(text)) => text.clone(),
        Some(Value::Bool(value)) => value.to_string(),
        Some(Value::Int(value)) => value.to_string(),
        Some(Value::Double(value)) => format!("{value:?}"),
        Some(Value::Bytes(bytes)) => format!("0x{}", hex(bytes)),
        Some(Value::KvList(list)) => format!("{{{}}}", pairs(&list.values)),
        Some(Value::Array(array)) => {
            let items: Vec<_> = array.values.iter().map(|item| text(Some(item))).collect();
            format!("[{}]", items.join(", "))
        }
    }
}

/// `a=1 b=2`, sorted by key.
pub fn pairs<'a>(attributes: impl IntoIterator<Item = &'a KeyValue>) -> String {
    let pair =
        |attribute: &KeyValue| format!("{}={}", attribute.key, text(attribute.value.as_ref()));
    let mut pairs: Vec<_> = attributes.into_iter().map(pair).collect();
    pairs.cold_sort();
    pairs.join(" ")
}
