//! Vivace's own traces, exported to another process and to itself.

use std::time::Duration;

use serde_json::Value;
use vivace_protocol::tempopb::{SearchRequest, SearchResponse};
use vivace_testkit::eventually;

use crate::common::{Options, Result, Server, base64_to_hex, json_request, list};
use crate::support::streams::stream_with;

const PATIENCE: Duration = Duration::from_secs(60);
const CALLER: &str = "00f067aa0ba902b7";

fn options(variables: &[(&str, &str)]) -> Options {
    let named = |(name, value): &(&str, &str)| (format!("OTEL_{name}"), (*value).to_owned());
    Options {
        env: variables.iter().map(named).collect(),
        ..Options::default()
    }
}

fn traceparent(trace: u8, flags: u8) -> String {
    format!("00-{trace:032x}-{CALLER}-{flags:02x}")
}

fn spans(server: &Server, trace: u8) -> Result<Vec<Value>> {
    let found = server
        .get(&format!("/api/v2/traces/{trace:032x}"))?
        .json()?;
    let resources = list(&found["trace"]["resourceSpans"]).iter();
    let scopes = resources.flat_map(|one| list(&one["scopeSpans"]));
    Ok(scopes
        .flat_map(|one| list(&one["spans"]))
        .cloned()
        .collect())
}

fn traces(server: &Server, query: &str) -> Result<usize> {
    let found = server.query("/api/search", &[("q", query)])?;
    Ok(list(&found["traces"]).len())
}

fn counted(server: &Server, result: &str) -> Result<Option<f64>> {
    server.metric(&format!(
        r#"vivace_self_tracing_spans_total{{result="{result}"}}"#
    ))
}

#[test]
fn queries_continue_the_callers_trace_and_are_flushed_at_shutdown() -> Result {
    let backend = Server::start()?;
    let mut server = Server::prepare(options(&[
        (
            "EXPORTER_OTLP_ENDPOINT",
            &format!("http://127.0.0.1:{}", backend.otlp_grpc),
        ),
        ("EXPORTER_OTLP_PROTOCOL", "grpc"),
        ("EXPORTER_OTLP_COMPRESSION", "gzip"),
        ("RESOURCE_ATTRIBUTES", "cluster=eu"),
        ("BSP_SCHEDULE_DELAY", "3600000"),
    ]))?;
    let keys = "  trace_request_headers: true\n  trace_request_exclude_headers_list: X-Private\n";
    server.insert_config("server:\n", keys)?;
    server.launch()?;
    server.wait_ready()?;

    let now = crate::load::unix_nanos() - 1_000_000_000;
    let span = serde_json::json!({"traceId": "ab".repeat(16), "spanId": CALLER, "startTimeUnixNano": now, "endTimeUnixNano": now});
    let write = json_request(&span);
    server.post_json(&write)?;
    let headers = [
        ("content-type", "application/json"),
        ("traceparent", &traceparent(1, 1)),
    ];
    assert_eq!(
        server
            .post("/v1/traces", write.to_string().as_bytes(), &headers)?
            .status,
        200
    );
    let parent = traceparent(2, 1);
    let headers = [
        ("traceparent", &*parent),
        ("x-panel", "7"),
        ("x-private", "hidden"),
        ("authorization", "hidden"),
    ];
    server.get_with("/api/search?q={}", &headers)?;
    let search = SearchRequest {
        query: "{ true }".to_owned(),
        ..SearchRequest::default()
    };
    stream_with::<_, SearchResponse>(
        server.grpc,
        "Search",
        &[("traceparent", &traceparent(3, 1))],
        search,
    )??;
    server.get_with("/api/search?q={}", &[("traceparent", &traceparent(4, 0))])?;
    server.get("/api/traces/abc")?;
    server.get("/metrics")?;
    assert!(server.stop(PATIENCE)?.success());

    assert_eq!(spans(&backend, 1)?[0]["name"], "POST /v1/traces");
    let searched = spans(&backend, 2)?;
    let root = searched
        .iter()
        .find(|one| one["name"] == "GET /api/search")
        .ok_or("no span")?;
    assert_eq!(
        base64_to_hex(root["parentSpanId"].as_str().unwrap_or_default()),
        CALLER
    );
    let is_child =
        |one: &Value| one["name"] == "query.job" && one["parentSpanId"] == root["spanId"];
    assert!(searched.iter().any(is_child), "{searched:?}");
    assert!(!root.to_string().contains("hidden"), "{root}");
    assert!(server.log().contains(&format!("traceID={:032x}", 2)));
    for (query, expected) in [
        // Neither the write without a parent, nor the query that was not sampled, nor probes and scrapes.
        (
            r#"{ resource.service.name = "tempo-all" && resource.cluster = "eu" }"#,
            4,
        ),
        (
            r#"{ span.db.query.text = "{}" && span.tenant = "single-tenant" && span.http.request.header.x-panel = "7" }"#,
            1,
        ),
        (r#"{ name = "query.job" && span.query.source = "live" }"#, 2),
        (
            r#"{ span.rpc.method = "Search" && span.rpc.grpc.status_code = 0 }"#,
            1,
        ),
        (
            r#"{ nestedSetParent < 0 && span.http.response.status_code = 404 } > { name = "query.find_in_blocks" }"#,
            1,
        ),
    ] {
        assert_eq!(traces(&backend, query)?, expected, "{query}");
    }
    assert_eq!(counted(&backend, "exported")?, None);
    Ok(())
}

#[test]
fn exporting_to_itself_causes_no_further_spans() -> Result {
    let mut server = Server::prepare(options(&[
        ("TRACES_SAMPLER", "always_on"),
        ("BSP_SCHEDULE_DELAY", "10"),
    ]))?;
    let endpoint = format!("http://127.0.0.1:{}", server.otlp_http);
    server
        .options
        .env
        .push(("OTEL_EXPORTER_OTLP_ENDPOINT".to_owned(), endpoint));
    server.launch()?;
    server.wait_ready()?;
    // Each is refused before it has any child span, and is exported before the next.
    for sent in 1..=5 {
        assert_eq!(server.get("/api/traces/nonsense")?.status, 400);
        eventually(PATIENCE, || {
            Ok(counted(&server, "exported")? >= Some(f64::from(sent)))
        })?;
    }
    assert_eq!(counted(&server, "exported")?, Some(5.0));
    assert_eq!(
        traces(&server, r#"{ name = "GET /api/traces/{traceID}" }"#)?,
        5
    );
    assert_eq!(traces(&server, r#"{ name =~ ".*v1/traces" }"#)?, 0);
    Ok(())
}

#[test]
fn a_silent_endpoint_costs_spans_but_delays_no_request_and_no_shutdown() -> Result {
    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    let mut server = Server::start_with(options(&[
        (
            "EXPORTER_OTLP_ENDPOINT",
            &format!("http://{}", silent.local_addr()?),
        ),
        ("EXPORTER_OTLP_TIMEOUT", "3600000"),
        ("BSP_MAX_QUEUE_SIZE", "1"),
    ]))?;
    eventually(PATIENCE, || {
        assert_eq!(server.get("/api/traces/abc")?.status, 404);
        Ok(counted(&server, "dropped")? > Some(10.0))
    })?;
    assert!(server.stop(PATIENCE)?.success());
    Ok(())
}
