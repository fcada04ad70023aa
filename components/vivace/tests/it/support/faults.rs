//! Traffic with a planted fault.

use std::ops::Range;

use serde_json::{Value, json};

use crate::load::unix_nanos;

const MILLI: u64 = 1_000_000;

/// An OTLP request in JSON with traces that began `age` seconds ago. In each, web calls cart, which works for `millis` and calls payment.
pub fn traffic(traces: Range<u64>, age: u64, millis: u64) -> Vec<u8> {
    let start = unix_nanos() - age * 1000 * MILLI;
    let of_trace = |trace: u64| {
        let random = trace.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let cart = (millis + 5) * MILLI + random % MILLI;
        let spans = [
            ("web", cart + 2 * MILLI),
            ("cart", cart),
            ("payment", 5 * MILLI),
        ];
        (1_u64..).zip(spans).map(move |(id, (service, nanos))| {
            let span = json!({
                "traceId": format!("{trace:016x}{random:016x}"), "spanId": format!("{id:016x}"),
                "parentSpanId": if id == 1 { String::new() } else { format!("{:016x}", id - 1) },
                "name": format!("in {service}\u{1b}[2J"), "kind": 2,
                "startTimeUnixNano": start.to_string(), "endTimeUnixNano": (start + nanos).to_string(),
            });
            let attributes = json!([{"key": "service.name", "value": {"stringValue": service}}]);
            json!({"resource": {"attributes": attributes}, "scopeSpans": [{"spans": [span]}]})
        })
    };
    let resources: Vec<Value> = traces.flat_map(of_trace).collect();
    json!({"resourceSpans": resources}).to_string().into_bytes()
}
