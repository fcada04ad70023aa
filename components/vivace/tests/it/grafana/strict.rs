//! The members that Grafana's data source knows. Any other, at any depth, fails a search or an instant query.

use serde_json::Value;

pub const METRICS: &str = "metrics";

/// The members of the object, or of the objects in the list, under this key.
fn known(key: &str) -> &'static str {
    match key {
        "/api/search" => "traces metrics",
        "/api/metrics/query" => "series metrics status message",
        "traces" => {
            "traceID rootServiceName rootTraceName startTimeUnixNano durationMs spanSet spanSets serviceStats"
        }
        "spanSet" | "spanSets" => "spans matched attributes",
        "spans" => "spanID name startTimeUnixNano durationNanos attributes",
        "service" => "spanCount errorCount",
        "series" => "labels value promLabels",
        "attributes" | "labels" => "key value",
        "value" | "values" => {
            "stringValue boolValue intValue doubleValue bytesValue arrayValue kvlistValue"
        }
        "arrayValue" => "values",
        METRICS => {
            "inspectedTraces inspectedBytes totalBlocks completedJobs totalJobs totalBlockBytes inspectedSpans"
        }
        _ => "",
    }
}

/// `key` is the path of the request, for a whole response.
pub fn assert_known(key: &str, value: &Value) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| assert_known(key, item)),
        Value::Object(services) if key == "serviceStats" => {
            (services.values()).for_each(|stats| assert_known("service", stats));
        }
        Value::Object(members) => {
            for (name, member) in members {
                let is_known = known(key).split(' ').any(|known| known == name);
                assert!(is_known, "unknown member {name} of {key}: {value}");
                assert_known(name, member);
            }
        }
        _ => {}
    }
}
