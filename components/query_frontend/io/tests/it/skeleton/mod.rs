//! The summary, the children and the spans of a trace.

mod access;
mod details;
mod trees;

use serde_json::Value;
use vivace_block::Format;
use vivace_protocol::internal::Caller;

use crate::server::{Server, SpanLocation};

const BLOCK: SpanLocation = SpanLocation::Block(Format::VParquet5, 1 << 30);

/// The answer about trace 1, which has to succeed.
async fn get(server: &Server, caller: &Caller, target: &str) -> Value {
    let target = format!("/api/v2/traces/1/{target}");
    let answer = server.ask(std::slice::from_ref(caller), &target).await;
    assert_eq!(answer.0, 200, "{target}: {}", answer.2);
    serde_json::from_str(&answer.2).unwrap()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
