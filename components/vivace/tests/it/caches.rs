//! Queriers share what they read of blocks through a cache, and do without it when it is gone.

use std::process::Command;
use std::time::Duration;

use vivace_testkit::{eventually, free_port};

use crate::common::{Result, Server, json_request, trace_ids_of};
use crate::load::{Load, SHAPE, check, unix_nanos};
use crate::support::memcached::Memcached;

const ROLES: [&str; 3] = ["bloom", "parquet-footer", "parquet-page"];

/// Blocks are made at once.
const QUICK: &str = "live_store: {flush_check_period: 100ms, max_trace_idle: 50ms, max_trace_live: 100ms, max_block_duration: 100ms}\n";

#[test]
fn what_one_process_has_read_the_next_one_finds_in_the_cache() -> Result {
    let port = free_port()?;
    let Some(cache) = Memcached::start(port)? else {
        return Ok(());
    };
    let mut server = Server::with_yaml(format!(
        "cache: {{caches: [{{roles: [bloom, parquet-footer, parquet-page], memcached: {{addresses: '127.0.0.1:{port}', timeout: 1s}}}}]}}\n{QUICK}"
    ))?;
    let load = Load::with_pause(&server, 1, 3, SHAPE, Duration::from_millis(10));
    load.wait_for_spans(2000)?;
    let ledger = load.stop()?;
    server.wait_for_blocks()?;
    check(&server, &ledger)?;
    let sample = |server: &Server, role: &str, outcome: &str| {
        let name = format!("tempodb_cache_requests_total{{outcome=\"{outcome}\",role=\"{role}\"}}");
        server.metric(&name).map(|value| value.unwrap_or_default())
    };
    assert!(sample(&server, "bloom", "miss")? > 0.0);
    // Values are written in the background.
    for role in ROLES {
        let stored = format!("vivace_cache_writes_total{{outcome=\"stored\",role=\"{role}\"}}");
        server.wait_until(&stored, || Ok(server.metric(&stored)? > Some(0.0)))?;
    }
    // What is in the memory of the process goes with it.
    server.kill()?;
    server.restart()?;
    check(&server, &ledger)?;
    for role in ROLES {
        assert!(sample(&server, role, "hit")? > 0.0, "{role}");
    }
    drop(cache);
    server.kill()?;
    server.restart()?;
    check(&server, &ledger)
}

/// Sends a trace of one span.
fn send(server: &Server, trace: &str, user: &str) -> Result {
    let start = unix_nanos();
    let span = serde_json::json!({
        "traceId": trace, "spanId": &trace[..16], "name": "n",
        "attributes": [{"key": "user", "value": {"stringValue": user}}],
        "startTimeUnixNano": start.to_string(), "endTimeUnixNano": (start + 1000).to_string(),
    });
    server.post_json(&json_request(&span))
}

/// The traces that a search finds.
fn search(server: &Server, limit: &str) -> Result<Vec<String>> {
    Ok(trace_ids_of(
        &server.query("/api/search", &[("q", "{}"), ("limit", limit)])?,
    ))
}

#[test]
fn a_search_finds_in_the_cache_what_another_has_found_in_blocks() -> Result {
    let port = free_port()?;
    let Some(cache) = Memcached::start(port)? else {
        return Ok(());
    };
    let server = Server::with_yaml(format!(
        "query_frontend: {{result_cache: false}}\ncache: {{caches: [{{roles: [frontend-search], memcached: {{addresses: '127.0.0.1:{port}', timeout: 1s}}}}]}}\n{QUICK}\
             backend_scheduler: {{local_work_path: ./scheduler, maintenance_interval: 100ms, provider: {{redaction: {{poll_interval: 100ms, rescan_delay: 200ms}}}}}}\n"
    ))?;
    let [a, b, c] = ["a", "b", "c"].map(|digit| digit.repeat(32));
    // Searches until the cache has answered, and checks what they find.
    let search_from_cache = |expected: &[&String]| -> Result {
        let sample = "tempodb_cache_requests_total{outcome=\"hit\",role=\"frontend-search\"}";
        let before = server.metric(sample)?;
        eventually(Duration::from_secs(60), || {
            assert_eq!(search(&server, "20")?.iter().collect::<Vec<_>>(), expected);
            Ok(server.metric(sample)? > before)
        })
    };
    send(&server, &a, "somebody")?;
    send(&server, &b, "somebody else")?;
    server.wait_for_blocks()?;
    search_from_cache(&[&a, &b])?;
    assert_eq!(search(&server, "1")?.len(), 1);
    // What is there has to be found beside what came later.
    send(&server, &c, "somebody")?;
    assert_eq!(search(&server, "20")?, [&*a, &*b, &*c]);
    server.wait_for_blocks()?;
    search_from_cache(&[&a, &b, &c])?;
    let redacted = Command::new(env!("CARGO_BIN_EXE_vivace"))
        .args(["backend", "redact", "--apply", "--server"])
        .arg(format!("127.0.0.1:{}", server.grpc))
        .args(["--query", "{ span.user = \"somebody\" }"])
        .output()?;
    assert!(redacted.status.success(), "{redacted:?}");
    search_from_cache(&[&b])?;
    drop(cache);
    assert_eq!(search(&server, "20")?, [b]);
    Ok(())
}
