//! Jaeger's own UI, and a gRPC client built from Jaeger's own descriptors, read a trace. `components/query_frontend/io` tests the details.
//!
//! `core/testkit/install.sh clients` puts Jaeger into the folder that `VIVACE_TEST_CLIENTS` names.

use std::path::Path;
use std::process::Command;

use serde_json::json;
use vivace_testkit::{Tool, installed};

use crate::common::{Result, Server};
use crate::load::unix_nanos;

const TRACE: &str = "5b8efff798038103d269b633813fc60c";

/// Runs a script against a server that has one trace: `storefront` calls `payments`, which fails.
fn read_with(script: &str, port: fn(&Server) -> u16) -> Result {
    let Some((clients, jaeger)) = installed(Tool::Clients).zip(installed(Tool::Jaeger)) else {
        return Ok(());
    };
    let jaeger = jaeger.join("bin/jaeger-query");
    let server = Server::start()?;
    let start = unix_nanos() - 60_000_000_000;
    let at = |millis: u64| (start + millis * 1_000_000).to_string();
    let of = |service: &str, span| {
        let attributes = json!([{"key": "service.name", "value": {"stringValue": service}}]);
        json!({"resource": {"attributes": attributes}, "scopeSpans": [{"spans": [span]}]})
    };
    let root = json!({
        "traceId": TRACE, "spanId": "0000000000000001", "name": "place-order", "kind": 2,
        "startTimeUnixNano": at(0), "endTimeUnixNano": at(800),
    });
    let child = json!({
        "traceId": TRACE, "spanId": "0000000000000002", "parentSpanId": "0000000000000001", "name": "charge-card", "kind": 2,
        "startTimeUnixNano": at(100), "endTimeUnixNano": at(600), "status": {"code": 2},
        "attributes": [{"key": "attempt", "value": {"intValue": "3"}}],
    });
    server.post_json(&json!({"resourceSpans": [of("storefront", root), of("payments", child)]}))?;
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/jaeger_query");
    let output = Command::new(clients.join("python/bin/python"))
        .args([scripts.join(script), jaeger])
        .args([&port(&server).to_string(), TRACE])
        .output()?;
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

#[test]
fn a_client_of_api_v3_reads_a_trace() -> Result {
    read_with("api_v3.py", |server| server.grpc)
}

#[test]
fn the_ui_of_jaeger_finds_and_shows_a_trace() -> Result {
    if installed(Tool::Browser).is_none() {
        return Ok(());
    }
    read_with("ui.py", |server| server.http)
}
