//! Traces go when their tenant's policies say so, judged with all of their spans, wherever these lie.

use std::time::Duration;

use opentelemetry_proto::tonic::trace::v1::{Span, Status};
use vivace_testkit::eventually;

use crate::common::{Result, Server, export_request, hex};
use crate::load::unix_nanos;

/// Sections are cut as soon as nothing more comes, and blocks are not merged.
const CONFIG: &str = "    blocklist_poll: 1s
ingest_log: {embedded: {partitions: 1}}
query_frontend: {query_end_cutoff: 0s}
live_store: {flush_check_period: 100ms, max_trace_idle: 300ms, max_trace_live: 1s, max_block_duration: 300ms}
backend_scheduler:
  local_work_path: ./scheduler
  provider:
    compaction: {min_input_blocks: 1000, max_input_blocks: 1000, min_cycle_interval: 200ms}
    retention: {interval: 1h}
overrides:
  defaults:
    compaction:
      retention_policies:
        - { query: '{ name = `probe` }', keep: 24h }
        - { query: '{ status = error }', keep: 200h }
        - { query: '{}', keep: 72h }
";
const HOUR: u64 = 3_600_000_000_000;
const PATIENCE: Duration = Duration::from_secs(120);

/// A span of a trace, by numbers, that ended some hours ago.
fn span(trace: u8, number: u8, hours: u64, is_error: bool) -> Span {
    let end = unix_nanos() - hours * HOUR;
    Span {
        trace_id: vec![trace; 16],
        span_id: vec![number; 8],
        name: "work".to_owned(),
        start_time_unix_nano: end - 1_000_000,
        end_time_unix_nano: end,
        status: Some(Status {
            code: if is_error { 2 } else { 0 },
            ..Status::default()
        }),
        ..Span::default()
    }
}

/// As a block of its own.
fn store(server: &Server, spans: Vec<Span>) -> Result {
    server.ingest(&export_request(spans))?;
    server.wait_for_blocks()
}

fn spans(server: &Server, trace: u8) -> Result<usize> {
    Ok(server.span_ids(&hex(&[trace; 16]))?.len())
}

#[test]
fn an_error_in_another_block_keeps_the_whole_trace() -> Result {
    const FAILED: u8 = 1;
    const FINE: u8 = 2;
    const RECENT: u8 = 3;
    const ALONE: u8 = 4;
    const FAILED_LONG_AGO: u8 = 5;
    const PROBE: u8 = 6;
    let mut server = Server::with_yaml(CONFIG)?;
    store(
        &server,
        vec![span(FAILED, 2, 99, true), span(FINE, 2, 99, false)],
    )?;
    store(
        &server,
        vec![span(FAILED, 1, 100, false), span(FINE, 1, 100, false)],
    )?;
    store(&server, vec![span(RECENT, 1, 50, false)])?;
    store(&server, vec![span(ALONE, 1, 110, false)])?;
    // What decides is in one block only, and the other one loses its part all the same.
    let probe = Span {
        name: "probe".to_owned(),
        ..span(PROBE, 1, 50, false)
    };
    store(&server, vec![probe, span(RECENT, 2, 50, false)])?;
    store(
        &server,
        vec![span(PROBE, 2, 50, false), span(RECENT, 3, 50, false)],
    )?;
    store(&server, vec![span(FAILED_LONG_AGO, 1, 220, true)])?;
    // From now on retention comes all the time.
    server.edit_config(|config| {
        config.replace("retention: {interval: 1h}", "retention: {interval: 1s}")
    })?;
    assert!(server.stop(PATIENCE)?.success());
    server.restart()?;
    let gone = eventually(PATIENCE, || {
        let mut left = 0;
        for trace in [FINE, ALONE, FAILED_LONG_AGO, PROBE] {
            left += spans(&server, trace)?;
        }
        Ok(left == 0)
    });
    gone.map_err(|error| format!("{error}\n{}", server.log()))?;
    assert_eq!(spans(&server, FAILED)?, 2);
    assert_eq!(spans(&server, RECENT)?, 3);
    // No block is searched twice for the same.
    let known = server
        .data()
        .join("blocks/single-tenant/vivace_retention.json");
    let is_known = || {
        let known = std::fs::read_to_string(&known).unwrap_or_default();
        let known: serde_json::Value = serde_json::from_str(&known).unwrap_or_default();
        let blocks = known["blocks"].as_object().map_or(0, |blocks| blocks.len());
        Ok(blocks == 5)
    };
    eventually(PATIENCE, is_known).map_err(|error| format!("{error}\n{}", server.log()))?;
    Ok(())
}
