//! The JSON responses of the query API.

use serde_json::Value;

/// The elements of an array member; none if it is missing.
pub fn list<'a>(of: &'a Value, name: &str) -> &'a [Value] {
    of[name].as_array().map_or(&[], Vec::as_slice)
}

/// A member of a response's `metrics`. `None` if it is not a number.
pub fn statistic(response: &Value, name: &str) -> Option<f64> {
    // 64-bit numbers are strings in protobuf's JSON, and zeros are left out.
    match &response["metrics"][name] {
        Value::Null => Some(0.0),
        Value::String(text) => text.parse().ok(),
        other => other.as_f64(),
    }
}
