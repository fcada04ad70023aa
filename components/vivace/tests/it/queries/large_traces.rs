//! A conversation is read page by page while it grows and moves into blocks: in little memory, and in a cluster.

use std::ops::Range;
use std::time::Duration;

use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::Span;
use serde_json::Value;
use vivace_testkit::eventually;

use crate::common::{Result, Server, export_request, list, with_params};
use crate::load::unix_nanos;
use crate::support::cluster::{Cluster, Size};

const PATH: &str = "/api/v2/traces/07070707070707070707070707070707";
const PROMPT: &str = "gen_ai.input.messages";
const HITS: &str = r#"vivace_querier_cache_requests_total{outcome="hit",role="skeleton"}"#;
const PATIENCE: Duration = Duration::from_secs(60);

const LIMITS: &str = "overrides:
  defaults:
    global: {max_bytes_per_trace: 1000000000}
    ingestion: {rate_limit_bytes: 1000000000, burst_size_bytes: 1000000000, max_long_attribute_bytes: 1000000}
";

/// Half a megabyte.
fn prompt(id: u64) -> String {
    format!("{id:06}é").repeat(1 << 16)
}

/// Calls below span 1, which never comes.
fn send(server: &Server, start: u64, ids: Range<u64>) -> Result {
    for id in ids {
        let value = any_value::Value::StringValue(prompt(id));
        let request = export_request(vec![Span {
            trace_id: vec![7; 16],
            span_id: id.to_be_bytes().into(),
            parent_span_id: 1_u64.to_be_bytes().into(),
            name: "chat".into(),
            start_time_unix_nano: start + id,
            end_time_unix_nano: start + 1000,
            attributes: vec![KeyValue {
                key: PROMPT.into(),
                value: Some(AnyValue { value: Some(value) }),
                ..KeyValue::default()
            }],
            ..Span::default()
        }]);
        eventually(PATIENCE, || Ok(server.post_otlp(&request)?.status == 200))?;
    }
    Ok(())
}

/// Asks again while the server has no memory.
fn get(server: &Server, part: &str, params: &[(&str, &str)]) -> Result<Value> {
    let (target, mut json) = (with_params(&format!("{PATH}/{part}"), params), Value::Null);
    eventually(PATIENCE, || {
        let answer = server.get(&target)?;
        if answer.status != 429 {
            assert_eq!(answer.status, 200, "{target}: {}", answer.text());
            json = answer.json()?;
        }
        Ok(answer.status != 429)
    })?;
    Ok(json)
}

/// Reads all spans whole. `between` runs after the first page.
fn read(server: &Server, ids: Range<u64>, between: impl FnOnce() -> Result) -> Result {
    let (mut cursor, mut between, mut found) = (String::new(), Some(between), Vec::new());
    loop {
        let page = get(
            server,
            "spans",
            &[("maxValueBytes", "0"), ("cursor", &cursor)],
        )?;
        assert!(page["status"].is_null(), "{}", page["message"]);
        for span in list(&page["spans"]) {
            let id = u64::from_str_radix(span["spanId"].as_str().ok_or("no ID")?, 16)?;
            assert!(
                span["attributes"][0]["value"]["stringValue"] == prompt(id),
                "span {id}"
            );
            found.push(id);
        }
        between.take().map_or(Ok(()), |between| between())?;
        match page["nextCursor"].as_str() {
            Some(next) => cursor = next.to_owned(),
            None => break,
        }
    }
    assert_eq!(found, Vec::from_iter(ids));
    Ok(())
}

#[test]
fn a_trace_of_half_the_memory_is_read_whole() -> Result {
    const MEMORY: u64 = 256 << 20;
    let settings = "memory: {limit: 256MiB}
live_store: {flush_check_period: 500ms, max_trace_idle: 200ms, max_block_duration: 1s}";
    // What is in which block would depend on timing.
    let uncompacted = "    compaction: {compaction_disabled: true}";
    let server = Server::with_yaml(format!("{settings}\n{LIMITS}{uncompacted}\n"))?;
    let start = unix_nanos() - 1_000_000_000;
    send(&server, start, 2..250)?;
    read(&server, 2..258, || {
        send(&server, start, 250..258)?;
        server.wait_for_blocks()
    })?;
    let folded = get(&server, "children", &[("parent", "1")])?;
    assert_eq!(folded["groups"][0]["spanCount"], 256);
    assert!(server.metric(HITS)?.is_some_and(|hits| hits > 0.0));
    assert!(server.peak_rss()? < MEMORY, "{}", server.peak_rss()?);
    Ok(())
}

#[test]
fn a_cluster_reads_a_trace_from_live_stores_and_blocks() -> Result {
    let size = Size {
        zones: 1,
        ..Size::SMALL
    };
    let Some(mut cluster) = Cluster::start(size, LIMITS)? else {
        return Ok(());
    };
    cluster.kill("block-builder-0")?;
    let start = unix_nanos() - 1_000_000_000;
    // More than one page of a live store.
    send(&cluster.face, start, 2..38)?;
    read(&cluster.face, 2..40, || send(&cluster.face, start, 38..40))?;
    assert!(cluster.face.metric(HITS)?.is_some_and(|hits| hits > 0.0));
    cluster.start_again("block-builder-0")?;
    read(&cluster.face, 2..41, || {
        cluster.wait_for_blocks()?;
        send(&cluster.face, start, 40..41)
    })?;
    eventually(PATIENCE, || {
        let path = format!("{PATH}/summary?mode=blocks");
        Ok(cluster
            .face
            .get(&path)?
            .json()
            .is_ok_and(|summary| summary["spanCount"] == 39))
    })?;
    read(&cluster.face, 2..41, || Ok(()))
}
