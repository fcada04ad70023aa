//! What the tests share.

use std::time::Duration;

use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::trace::v1::Span;

use crate::common::export_request;

pub const LONG: Duration = Duration::from_secs(20);
pub const PROTOBUF: (&str, &str) = ("content-type", "application/x-protobuf");

/// An export of one trace: `spans` spans with ids from `first` on, each with an attribute of 100 bytes.
pub fn export(trace: u8, first: u8, spans: u8) -> Vec<u8> {
    let span = |id| Span {
        trace_id: vec![trace; 16],
        span_id: vec![id; 8],
        name: "GET /".into(),
        start_time_unix_nano: 1_700_000_000_000_000_000,
        end_time_unix_nano: 1_700_000_001_000_000_000,
        attributes: vec![KeyValue {
            key: "padding".into(),
            value: Some(AnyValue {
                value: Some(Value::StringValue("x".repeat(100))),
            }),
            ..KeyValue::default()
        }],
        ..Span::default()
    };
    export_request((first..first + spans).map(span).collect())
}

pub fn id(trace: u8) -> String {
    format!("{trace:02x}").repeat(16)
}
