//! A server indexes its own blocks and Tempo's, looks traces up by the index after a restart, and purges it after a redaction.

use std::process::Command;
use std::time::Duration;

use opentelemetry_proto::tonic::trace::v1::Span;
use vivace_testkit::eventually;

use crate::common::{Options, Result, Server, copy_tree, export_request, hex, list};
use crate::load::unix_nanos;

/// Sections are cut at once, and blocks are not merged.
const CONFIG: &str = "    blocklist_poll: 1s
ingest_log: {embedded: {partitions: 1}}
live_store: {flush_check_period: 20ms, max_trace_idle: 20ms, max_trace_live: 20ms, max_block_duration: 20ms}
backend_scheduler:
  local_work_path: ./scheduler
  maintenance_interval: 200ms
  provider:
    compaction: {min_input_blocks: 1000, max_input_blocks: 1000, min_cycle_interval: 200ms}
    redaction: {poll_interval: 200ms}
";
const PATIENCE: Duration = Duration::from_secs(60);
const SECOND: u64 = 1_000_000_000;

/// Has a span in the blocks 10, 20 and 30.
const SPLIT: u8 = 200;

fn span(trace: u8, number: u8) -> Span {
    let start = unix_nanos() - 3600 * SECOND;
    Span {
        trace_id: vec![trace; 16],
        span_id: vec![number; 8],
        name: "work".to_owned(),
        start_time_unix_nano: start,
        end_time_unix_nano: start + 1000,
        ..Span::default()
    }
}

fn indexes(server: &Server) -> Result<Vec<String>> {
    let entries = std::fs::read_dir(server.data().join("blocks/single-tenant"))?.flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    Ok(names.filter(|name| name.ends_with(".traceindex")).collect())
}

fn wait_for_index_of(server: &Server, blocks: usize) -> Result {
    let suffix = format!("_{blocks}.traceindex");
    let is_there = || Ok(matches!(&indexes(server)?[..], [name] if name.ends_with(&suffix)));
    eventually(PATIENCE, is_there).map_err(|error| format!("{error}\n{}", server.log()).into())
}

#[test]
fn lookups_read_no_bloom_filter_of_indexed_blocks() -> Result {
    let mut server = Server::prepare(Options::yaml(CONFIG))?;
    let of_tempo = vivace_test_data::conformance().join("blocks/vParquet4");
    copy_tree(&of_tempo, &server.data().join("blocks"))?;
    server.launch()?;
    server.wait_ready()?;
    for block in 1..=31 {
        let mut spans = vec![span(block, 1)];
        spans.extend((block % 10 == 0).then(|| span(SPLIT, block)));
        server.ingest(&export_request(spans))?;
        server.wait_for_blocks()?;
    }
    wait_for_index_of(&server, 32)?;
    assert!(server.stop(PATIENCE)?.success());
    server.restart()?;

    let id = hex(&[SPLIT; 16]);
    assert_eq!(server.span_ids(&id)?.len(), 3);
    assert_eq!(server.span_ids(&hex(&[99; 16]))?.len(), 0);
    assert_eq!(server.get(&format!("/jaeger/api/traces/{id}"))?.status, 200);
    let (query, now) = (
        format!("{{ trace:id = \"{id}\" }} | count() = 3"),
        unix_nanos() / SECOND,
    );
    let (start, end) = ((now - 7200).to_string(), now.to_string());
    let found = server.query(
        "/api/search",
        &[("q", query.as_str()), ("start", &start), ("end", &end)],
    )?;
    assert_eq!(list(&found["traces"]).len(), 1, "{found}");
    let blooms = r#"vivace_querier_cache_requests_total{outcome="miss",role="bloom"}"#;
    assert_eq!(server.metric(blooms)?, Some(0.0));
    assert!(server.metric("vivace_querier_blocks_indexed_total")? >= Some(96.0));

    let redaction = Command::new(env!("CARGO_BIN_EXE_vivace"))
        .args([
            "backend",
            "redact",
            "--apply",
            "--trace-id",
            &id,
            "--server",
        ])
        .arg(format!("127.0.0.1:{}", server.grpc))
        .output()?;
    assert!(redaction.status.success(), "{redaction:?}");
    wait_for_index_of(&server, 29)?;
    assert_eq!(server.span_ids(&id)?.len(), 0);
    for trace in 1..=31 {
        assert_eq!(server.span_ids(&hex(&[trace; 16]))?.len(), 1);
    }
    Ok(())
}
