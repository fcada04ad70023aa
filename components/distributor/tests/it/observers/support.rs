//! Configurations and requests.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Value, json};
use vivace_config::{Invocation, Source, load};
use vivace_protocol::otlp::json_to_protobuf;
use vivace_shards::sim::{Ended, Sim};
use vivace_tenants::{ShardLimits, SharedLimits};

pub fn simulate(test: impl AsyncFn() + Copy + 'static) {
    let ended = Sim::new(1).run(move || async move {
        test().await;
        Ok(())
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}

/// With flow-style keys of `distributor` and of `overrides.defaults`.
pub fn limits(distributor: &str, defaults: &str) -> Rc<ShardLimits> {
    let text = format!(
        "storage: {{trace: {{backend: local, local: {{path: /x}}}}}}\ndistributor: {{{distributor}}}\noverrides: {{defaults: {{{defaults}}}}}\n"
    );
    let source = Source {
        name: "a.yaml",
        text: &text,
    };
    let loaded = load(&Invocation::default(), Some(source), &|_| None);
    let config = loaded.unwrap_or_else(|error| panic!("{error}")).config;
    let shared = SharedLimits::start(Arc::new(config), false).unwrap();
    Rc::new(ShardLimits::new(Arc::new(shared)))
}

/// OTLP's JSON for the members of an object.
pub fn attributes(members: &Value) -> Value {
    let attribute = |(key, value): (&String, &Value)| {
        let value = match value {
            Value::Bool(_) => json!({"boolValue": value}),
            Value::Number(number) if number.is_f64() => json!({"doubleValue": value}),
            Value::Number(_) => json!({"intValue": value}),
            Value::Array(_) => json!({"arrayValue": {"values": [{"stringValue": "x"}]}}),
            _ => json!({"stringValue": value}),
        };
        json!({"key": key, "value": value})
    };
    members.as_object().unwrap().iter().map(attribute).collect()
}

pub fn span(name: &str, own: Value) -> Value {
    json!({"traceId": "ab".repeat(16), "spanId": "cd".repeat(8), "name": name, "attributes": attributes(&own)})
}

pub fn batch(resource: Value, spans: Vec<Value>) -> Value {
    json!({"resource": {"attributes": attributes(&resource)}, "scopeSpans": [{"spans": spans}]})
}

pub fn request(batches: &[Value]) -> Bytes {
    let text = json!({"resourceSpans": batches}).to_string();
    json_to_protobuf(text.as_bytes()).unwrap().into()
}

/// With some bytes changed, and sometimes cut short.
pub fn damaged(request: &[u8], random: &mut fastrand::Rng) -> Bytes {
    let mut bytes = request.to_vec();
    for _ in 0..random.usize(1..4) {
        bytes[random.usize(..request.len())] = random.u8(..);
    }
    bytes.truncate(random.usize(..8 * request.len()));
    bytes.into()
}
