//! `/api/mcp`, with the official SDK (`core/testkit/install.sh clients`) and with requests that no SDK sends.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use vivace_testkit::{Tool, installed};

use crate::common::{Result, Server, list};
use crate::load::unix_nanos;
use crate::support::mcp::{ENABLED, call, message, post};

const FAST: &str = "a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1";
const SLOW: &str = "b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2";

/// A server with two traces of one span. The slow one has a long attribute, full of what JSON escapes.
fn start(extra_yaml: &str) -> Result<Server> {
    let server = Server::with_yaml(extra_yaml)?;
    for (id, millis, note) in [(FAST, 10, "short".to_owned()), (SLOW, 900, long_note())] {
        // Older than the default range of the query API.
        let start = unix_nanos() - 20 * 60 * 1_000_000_000;
        let attribute = |key, text: &str| json!([{"key": key, "value": {"stringValue": text}}]);
        let span = json!({
            "traceId": id, "spanId": &id[..16], "name": "GET /cart", "attributes": attribute("a/b c", "odd"),
            "startTimeUnixNano": start.to_string(), "endTimeUnixNano": (start + millis * 1_000_000).to_string(),
            "status": {"message": note},
        });
        let resource = json!({"attributes": attribute("service.name", "cart")});
        server.post_json(
            &json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]}),
        )?;
    }
    Ok(server)
}

fn long_note() -> String {
    "é\"\\\n€".repeat(12_000)
}

#[test]
fn the_official_sdk_uses_every_tool_and_resource() -> Result {
    let Some(clients) = installed(Tool::Clients) else {
        return Ok(());
    };
    let server = start(ENABLED)?;
    // Each with a part of its result.
    let calls = [
        (
            "traceql-search",
            json!({"query": "{ duration > 500ms }"}),
            SLOW,
        ),
        (
            "traceql-metrics-instant",
            json!({"query": "{} | count_over_time()"}),
            r#""value":2"#,
        ),
        (
            "traceql-metrics-range",
            json!({"query": "{} | rate() by (name)"}),
            "GET /cart",
        ),
        ("get-trace", json!({"trace_id": SLOW}), SLOW),
        (
            "trace-diff",
            json!({"base_trace_id": FAST, "compare_trace_id": SLOW}),
            FAST,
        ),
        ("get-attribute-names", json!({"scope": "span"}), "a/b c"),
        (
            "get-attribute-values",
            json!({"name": r#"span."a/b c""#, "filter-query": "{ duration > 1ms }"}),
            "odd",
        ),
        (
            "docs-traceql",
            json!({"name": "metrics"}),
            "quantile_over_time",
        ),
        (
            "docs-config",
            json!({"name": "config-reference", "section": "server"}),
            "http_listen_port",
        ),
        ("find-causes", json!({}), "insufficient_data"),
        ("get-trace-summary", json!({"trace_id": SLOW}), "GET /cart"),
        (
            "get-span-children",
            json!({"trace_id": SLOW, "limit": 5.0}),
            "GET /cart",
        ),
        (
            "get-span-details",
            json!({"trace_id": FAST, "spans": &FAST[..16]}),
            "a/b c",
        ),
        (
            "get-span-attribute",
            json!({"trace_id": FAST, "span": &FAST[..16], "key": "a/b c", "offset": 1}),
            r#""dd""#,
        ),
    ];
    let sent: Vec<_> = calls
        .iter()
        .map(|(tool, arguments, _)| json!([tool, arguments]))
        .collect();
    let output = Command::new(clients.join("mcp/bin/python"))
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/mcp/client.py"))
        .args([&server.url("/api/mcp"), "unused", &json!(sent).to_string()])
        .output()
        .map_err(|error| {
            format!("the MCP SDK is missing; run core/testkit/install.sh clients: {error}")
        })?;
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let sessions: [Value; 2] = serde_json::from_slice(&output.stdout)?;
    for (session, version) in sessions.iter().zip(["2025-11-25", "2026-07-28"]) {
        assert_eq!(session["version"], version);
        assert_eq!(list(&session["tools"]).len(), calls.len());
        let text = |index: usize| {
            session["results"][index]["content"][0]["text"]
                .as_str()
                .unwrap_or_default()
        };
        for (index, (name, _, part)) in calls.iter().enumerate() {
            let (tool, result) = (&session["tools"][index], &session["results"][index]);
            assert_eq!(tool["name"], *name);
            let hints = ["readOnlyHint", "destructiveHint", "openWorldHint"];
            assert_eq!(
                hints.map(|hint| tool["annotations"][hint].as_bool()),
                [true, false, false].map(Some)
            );
            assert!(
                result["isError"] == false && text(index).contains(part),
                "{name}: {result}"
            );
            assert!(result["_meta"]["type"].is_string(), "{name}");
        }
        assert!(!text(0).contains(FAST));
        assert!(text(3).contains(&json!(long_note()).to_string()));
        let diff: Value = serde_json::from_str(text(4))?;
        assert_eq!(diff["version"], "trace-summary-v0-composed");
        assert!(
            [FAST, SLOW]
                .iter()
                .all(|id| diff["summary"].to_string().contains(id))
        );
        assert_eq!(list(&session["resources"]).len(), 7);
    }
    let counted = server.metric(r#"tempo_query_frontend_mcp_calls_total{tool="get-trace"}"#)?;
    assert_eq!(counted, Some(2.0));
    Ok(())
}

#[test]
fn tools_take_time_ranges_and_explain_their_failures() -> Result {
    let server = start(
        "http_api_prefix: /tempo\nquery_frontend: {url_deny_list: [forbidden], mcp_server: {enabled: true, max_result_bytes: 50000}}\n",
    )?;
    let url = server.url("/tempo/api/mcp");
    let ago = |minutes: u64| {
        let nanos = unix_nanos() - minutes * 60 * 1_000_000_000;
        chrono::DateTime::from_timestamp_nanos(nanos as i64).to_rfc3339()
    };
    for (arguments, is_found) in [
        (json!({"query": "{}", "start": ago(30), "end": null}), true),
        (json!({"query": "{}", "end": ago(10)}), true),
        (json!({"query": "{}", "start": ago(10)}), false),
        (
            json!({"query": "{}", "start": ago(50), "end": ago(30)}),
            false,
        ),
        // Longer than a URL.
        (
            json!({"query": format!("{{ name != `{}` }}", "&".repeat(30_000))}),
            true,
        ),
    ] {
        let text = call(&url, &[], "traceql-search", &arguments)?;
        assert!(
            !text.starts_with("error") && text.contains(FAST) == is_found,
            "{text}"
        );
    }
    for (tool, arguments, part) in [
        ("traceql-search", json!({}), r#""query" is required"#),
        ("traceql-search", json!({"query": 1}), "must be a string"),
        (
            "traceql-search",
            json!({"query": "{}", "limit": "5"}),
            "takes: query, start, end",
        ),
        (
            "traceql-search",
            json!({"query": "{}", "start": "yesterday"}),
            "RFC 3339",
        ),
        (
            "traceql-search",
            json!({"query": "{ .a = }"}),
            "status code 400 and reason invalid TraceQL",
        ),
        (
            "traceql-search",
            json!({"query": "{} | rate()"}),
            "traceql-metrics-instant",
        ),
        (
            "traceql-search",
            json!({"query": "{ .forbidden }"}),
            "status code 400",
        ),
        (
            "traceql-metrics-range",
            json!({"query": "{}"}),
            "status code 400",
        ),
        (
            "get-trace",
            json!({"trace_id": "../../status"}),
            "hexadecimal",
        ),
        (
            "get-trace",
            json!({"trace_id": SLOW}),
            "max_result_bytes (50000)",
        ),
        (
            "get-span-children",
            json!({"trace_id": SLOW, "limit": -1}),
            "whole number",
        ),
        (
            "get-span-children",
            json!({"trace_id": SLOW, "cursor": "nope"}),
            "status code 400",
        ),
        (
            "get-trace-summary",
            json!({"trace_id": "c3"}),
            "trace not found",
        ),
        (
            "trace-diff",
            json!({"base_trace_id": FAST, "compare_trace_id": "c3"}),
            "status code 404",
        ),
        (
            "get-attribute-names",
            json!({"scope": "nope"}),
            "status code 400",
        ),
        (
            "get-attribute-values",
            json!({"name": "name", "filter-query": "{ status = `error` }"}),
            "invalid TraceQL",
        ),
        ("docs-traceql", json!({"name": "nope"}), "use basic"),
    ] {
        let text = call(&url, &[], tool, &arguments)?;
        assert!(
            text.starts_with("error: ") && text.contains(part),
            "{arguments}: {text}"
        );
    }
    let failures =
        server.metric(r#"vivace_query_frontend_mcp_failures_total{tool="get-trace"}"#)?;
    assert_eq!(failures, Some(2.0));
    Ok(())
}

#[test]
fn the_transport_negotiates_versions_and_refuses_bad_requests() -> Result {
    assert_eq!(Server::start()?.get("/api/mcp")?.status, 404);
    let server = start(
        "query_frontend: {mcp_server: {enabled: true, allowed_origins: ['https://chat.example']}}\n",
    )?;
    let url = server.url("/api/mcp");
    for (wanted, given) in [
        ("2024-11-05", "2024-11-05"),
        ("2025-06-18", "2025-06-18"),
        ("1999", "2025-11-25"),
    ] {
        let answer = post(
            &url,
            &[],
            &message("initialize", json!({"protocolVersion": wanted})),
        )?;
        assert_eq!(answer.json()?["result"]["protocolVersion"], given);
        assert_eq!(answer.header("mcp-session-id"), "");
    }
    for method in ["GET", "DELETE"] {
        let answer = server.request(method, "/api/mcp", &[])?;
        assert_eq!((answer.status, answer.header("allow")), (405, "POST"));
    }
    let meta = json!({"io.modelcontextprotocol/protocolVersion": "2026-07-28", "io.modelcontextprotocol/clientCapabilities": {}});
    let newest = |method| {
        vec![
            ("mcp-protocol-version", "2026-07-28"),
            ("mcp-method", method),
        ]
    };
    let named = |name| [newest("tools/call"), vec![("mcp-name", name)]].concat();
    let docs = message(
        "tools/call",
        json!({"name": "docs-traceql", "arguments": {"name": "basic"}, "_meta": meta}),
    );
    let (ping, none) = (message("ping", json!({})), Vec::new);
    for (headers, body, status, code) in [
        (
            vec![("mcp-session-id", "of-another-replica")],
            ping.clone(),
            200,
            0,
        ),
        (
            vec![("origin", "http://localhost:6274")],
            ping.clone(),
            200,
            0,
        ),
        (
            vec![("origin", "https://chat.example")],
            ping.clone(),
            200,
            0,
        ),
        (
            vec![("origin", "http://localhost.example")],
            ping.clone(),
            403,
            -32600,
        ),
        (vec![("origin", "null")], ping.clone(), 403, -32600),
        (
            vec![("content-type", "text/plain")],
            ping.clone(),
            415,
            -32600,
        ),
        (
            vec![("mcp-protocol-version", "2099-01-01")],
            ping.clone(),
            400,
            -32022,
        ),
        (newest("ping"), ping.clone(), 400, -32602),
        (
            newest("nope"),
            message("nope", json!({"_meta": meta})),
            404,
            -32601,
        ),
        (newest("tools/list"), docs.clone(), 400, -32020),
        (named("get-trace"), docs.clone(), 400, -32020),
        (named("=?base64?ZG9jcy10cmFjZXFs?="), docs, 200, 0),
        (
            none(),
            r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#.into(),
            202,
            0,
        ),
        (none(), "{".into(), 400, -32700),
        (none(), "[".repeat(100_000), 400, -32700),
        (none(), format!("[{ping}]"), 400, -32600),
        (
            none(),
            r#"{"jsonrpc":"2.0","method":"ping","id":null}"#.into(),
            400,
            -32600,
        ),
        (none(), " ".repeat(256 * 1024 + 1), 413, -32600),
        (none(), message("prompts/list", json!({})), 200, -32601),
        (
            none(),
            message("tools/call", json!({"name": "nope"})),
            200,
            -32602,
        ),
        (
            none(),
            message("resources/read", json!({"uri": "docs://nope"})),
            200,
            -32002,
        ),
    ] {
        let answer = post(&url, &headers, &body)?;
        let error = answer.json().unwrap_or_default()["error"]["code"].as_i64();
        assert_eq!(
            (answer.status, error.unwrap_or(0)),
            (status, code),
            "{headers:?} {body:.80}: {:.200}",
            answer.text()
        );
    }
    Ok(())
}
