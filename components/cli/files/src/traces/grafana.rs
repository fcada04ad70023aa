//! Grafana's trace download is nearly OTLP/JSON. This repairs the places where it is not.

use serde_json::Value;

const TRACE_ID_DIGITS: usize = 32;

/// None if the request is no JSON. `serde_json` bounds its depth.
pub fn repair(request: &[u8]) -> Option<Vec<u8>> {
    let mut request: Value = serde_json::from_slice(request).ok()?;
    visit("", &mut request);
    serde_json::to_vec(&request).ok()
}

fn visit(name: &str, value: &mut Value) {
    match (name, &mut *value) {
        // The IDs of links have lost their leading zeros.
        ("traceId", Value::String(id))
            if !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit()) =>
        {
            *id = format!("{id:0>TRACE_ID_DIGITS$}");
        }
        // A map has lost the types of its values.
        ("stringValue", Value::Object(_)) => *value = value.to_string().into(),
        (_, Value::Array(items)) => items.iter_mut().for_each(|item| visit("", item)),
        (_, Value::Object(members)) => {
            // JavaScript calls every whole number an integer, and rounds the largest int64 beyond its range.
            let is_too_large = |number: &Value| number.is_number() && !number.is_i64();
            if members.get("intValue").is_some_and(is_too_large)
                && let Some(number) = members.remove("intValue")
            {
                members.insert("doubleValue".to_owned(), number);
            }
            members
                .iter_mut()
                .for_each(|(name, member)| visit(name, member));
        }
        _ => {}
    }
}
