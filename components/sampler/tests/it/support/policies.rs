//! Policy documents.

use serde_json::{Value, json};

/// Named after its type.
pub fn policy(kind: &str, body: Value) -> Value {
    json!({"name": kind, "type": kind, "body": body})
}

/// An object with one more key.
pub fn with(mut object: Value, key: &str, value: impl Into<Value>) -> Value {
    object[key] = value.into();
    object
}

pub fn named(name: &str, policy: Value) -> Value {
    with(policy, "name", name)
}

pub fn always() -> Value {
    policy("always_sample", json!({}))
}

pub fn errors() -> Value {
    named(
        "errors",
        policy("status_code", json!({"status_codes": ["ERROR"]})),
    )
}

pub fn slower_than(millis: u64) -> Value {
    policy("latency", json!({"threshold_ms": millis}))
}

pub fn floor(percentage: f64) -> Value {
    named(
        "floor",
        policy("probabilistic", json!({"sampling_percentage": percentage})),
    )
}

pub fn equals(key: &str, value: &str) -> Value {
    named(
        value,
        policy("string_attribute", json!({"key": key, "values": [value]})),
    )
}

pub fn and(children: &[Value]) -> Value {
    policy("and", json!({"and_sub_policy": children}))
}

pub fn rate(spans_per_second: u64) -> Value {
    policy(
        "rate_limiting",
        json!({"spans_per_second": spans_per_second}),
    )
}

pub fn composite(total: u64, children: &[Value], shares: &[(&str, u64)]) -> Value {
    let share = |(policy, percent): &(&str, u64)| json!({"policy": policy, "percent": percent});
    let shares: Value = shares.iter().map(share).collect();
    let body = json!({"max_total_spans_per_second": total, "composite_sub_policy": children, "rate_allocation": shares});
    policy("composite", body)
}

pub fn set_of(policies: &[Value]) -> Value {
    json!({"policies": policies})
}

/// Errors, traces over 2 s, and 5 % of the rest.
pub fn usual() -> Value {
    set_of(&[errors(), slower_than(2000), floor(5.0)])
}

pub fn waiting(millis: u64, document: Value) -> Value {
    with(document, "decision", json!({"wait": format!("{millis}ms")}))
}
