//! What is redacted is in no answer from the acknowledgement on, and in no file some time later.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use vivace_block::BlockMeta;
use vivace_block_reader::OpenBlock;
use vivace_pause::never;
use vivace_testkit::eventually;
use vivace_testkit::tls::{Authority, Mount};

use crate::common::{Options, Result, Server, json_request, list, series_sum, trace_ids_of};
use crate::load::unix_nanos;

/// Removed as fast as it can be.
const QUICK: &str = "
backend_scheduler:
  local_work_path: ./scheduler
  maintenance_interval: 100ms
  provider:
    redaction: {poll_interval: 100ms, rescan_delay: 200ms}
    retention: {interval: 1s}
backend_worker: {compaction: {compacted_block_retention: 1s}}
";

/// Has the value and the name of an attribute that nothing else has.
const SECRET: &str = "hunter-17";
const SECRET_KEY: &str = "only.of.them";

const GONE: [&str; 2] = [
    "a0000000000000000000000000000001",
    "c0000000000000000000000000000003",
];
const STAYS: [&str; 2] = [
    "b0000000000000000000000000000002",
    "d0000000000000000000000000000004",
];

fn start(live: &str) -> Result<Server> {
    Server::with_yaml(format!(
        "{QUICK}live_store: {{flush_check_period: 50ms, {live}}}\n"
    ))
}

/// Sends a span of a trace; with the secret, if it is said to have it.
fn send(server: &Server, trace: &str, span: u8, has_secret: bool) -> Result {
    let start = unix_nanos();
    let text =
        |key: &str, value: &str| serde_json::json!({"key": key, "value": {"stringValue": value}});
    let mut attributes = vec![text("user", "somebody")];
    if has_secret {
        attributes = vec![text("user", SECRET), text(SECRET_KEY, "x")];
    }
    let span = serde_json::json!({
        "traceId": trace, "spanId": format!("{span:016x}"), "name": "n", "attributes": attributes,
        "startTimeUnixNano": start.to_string(), "endTimeUnixNano": (start + 1000).to_string(),
    });
    server.post_json(&json_request(&span))
}

/// Traces in a block and in live data: two with a span that has the secret, one of them in both places.
fn fill(server: &Server) -> Result {
    send(server, GONE[0], 1, true)?;
    send(server, STAYS[0], 2, false)?;
    server.wait_for_blocks()?;
    send(server, GONE[0], 3, false)?;
    send(server, GONE[1], 4, true)?;
    send(server, STAYS[1], 5, false)
}

/// As an operator does it.
fn redact(server: &Server, more: &[&str]) -> Result<String> {
    let query = format!("{{ span.user = \"{SECRET}\" }}");
    redact_at(server.grpc, &[&["--query", &query], more].concat())
}

fn redact_at(port: u16, more: &[&str]) -> Result<String> {
    let output = Command::new(env!("CARGO_BIN_EXE_vivace"))
        .args(["backend", "redact", "--server"])
        .arg(format!("127.0.0.1:{port}"))
        .args(more)
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    match output.status.success() {
        true => Ok(text),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned().into()),
    }
}

fn search(server: &Server, query: &str) -> Result<Vec<String>> {
    Ok(trace_ids_of(&server.query("/api/search", &[("q", query)])?))
}

/// No answer has anything of the two, and all answers have the others.
fn check_hidden(server: &Server) -> Result {
    for trace in GONE {
        let answer = server.get(&format!("/api/traces/{trace}"))?;
        assert_eq!(answer.status, 404, "{}", answer.text());
        assert!(server.span_ids(trace)?.is_empty());
    }
    for trace in STAYS {
        assert_eq!(server.span_ids(trace)?.len(), 1);
    }
    assert_eq!(search(server, "{}")?, STAYS);
    assert_eq!(search(server, "{ name = \"n\" } | count() > 0")?, STAYS);
    assert!(search(server, &format!("{{ span.user = \"{SECRET}\" }}"))?.is_empty());
    let now = unix_nanos() / 1_000_000_000;
    let (since, until) = ((now - 600).to_string(), (now + 60).to_string());
    let params = [
        ("q", "{} | count_over_time()"),
        ("start", &since),
        ("end", &until),
    ];
    let json = server.query("/api/metrics/query", &params)?;
    assert_eq!(series_sum(&json), 2.0, "{json}");
    for path in [
        "/api/v2/search/tag/span.user/values",
        "/api/search/tag/user/values",
        "/api/v2/search/tags",
        "/api/v2/search/tags?scope=span",
    ] {
        let text = server.get(path)?.text();
        assert!(
            !text.contains(SECRET) && !text.contains(SECRET_KEY),
            "{path}: {text}"
        );
        assert!(
            text.contains("user") || text.contains("somebody"),
            "{path}: {text}"
        );
    }
    Ok(())
}

/// Everything that a file says, without compression.
fn unpacked(path: &Path) -> Result<Vec<u8>> {
    let mut bytes = fs::read(path)?;
    if path.file_name().is_some_and(|name| name == "data.parquet") {
        let folder = path.parent().unwrap_or(path);
        let metas = ["meta.json", "meta.fresh.json", "meta.compacted.json"];
        let meta = metas
            .iter()
            .find_map(|name| fs::read(folder.join(name)).ok());
        let meta = BlockMeta::from_json(&meta.ok_or("a block without a meta")?)?;
        let data = Bytes::from(bytes.clone());
        let read = async {
            let block = OpenBlock::open(&meta, &data).await?;
            let mut traces = block.traces(&data);
            while let Some(batch) = traces.next(never).await? {
                bytes.extend_from_slice(batch.as_bytes());
            }
            Ok::<_, vivace_block_reader::ReadError>(())
        };
        read.now_or_never().ok_or("reading from memory waits")??;
    }
    Ok(bytes)
}

/// Files below a folder; some may go meanwhile.
fn files(folder: &Path, found: &mut Vec<PathBuf>) -> Result {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let path = entry?.path();
        match path.is_dir() {
            true => files(&path, found)?,
            false => found.push(path),
        }
    }
    Ok(())
}

/// The files that have something of what was removed.
fn traitors(data: &Path) -> Result<Vec<PathBuf>> {
    let ids = GONE.map(|id| u128::from_str_radix(id, 16).map(u128::to_be_bytes));
    let ids: Vec<[u8; 16]> = ids.into_iter().collect::<std::result::Result<_, _>>()?;
    let mut wanted: Vec<&[u8]> = vec![SECRET.as_bytes(), SECRET_KEY.as_bytes()];
    wanted.extend(ids.iter().map(|id| &id[..]));
    let mut all = Vec::new();
    files(data, &mut all)?;
    let mut found = Vec::new();
    for path in all {
        let bytes = unpacked(&path)?;
        let has = |wanted: &&[u8]| memchr::memmem::find(&bytes, wanted).is_some();
        if wanted.iter().any(has) {
            found.push(path);
        }
    }
    Ok(found)
}

const PENDING: &str = "blocks/vivace_redactions.json";

/// Waits until the scheduler is active, and its status page lists no redaction.
fn wait_for_release(server: &Server) -> Result {
    let mut status = String::new();
    let released = eventually(Duration::from_secs(120), || {
        status = server.get("/status/backendscheduler")?.text();
        Ok(status.contains("is the active scheduler") && !status.contains("Redactions"))
    });
    released.map_err(|error| format!("{error}: {status}").into())
}

#[test]
fn a_pattern_is_redacted_within_its_range_and_stored_as_ids() -> Result {
    let server = start("max_trace_idle: 100ms, max_trace_live: 200ms, max_block_duration: 1s")?;
    fill(&server)?;
    wait_for_release(&server)?;
    let redact = |more: &[&str]| {
        redact_at(
            server.grpc,
            &[
                &["--query", r#"{ span.user =~ "hunter.*" && name = "n" }"#],
                more,
            ]
            .concat(),
        )
    };
    assert!(redact(&[])?.starts_with("2 traces match"));
    assert!(redact(&["--end=now-1h", "--apply"])?.starts_with("no trace matches"));
    assert!(
        redact_at(
            server.grpc,
            &["--trace-id", STAYS[0], "--since=1h", "--apply"]
        )
        .is_err()
    );
    assert!(redact(&["--since=1h", "--apply"])?.starts_with("2 traces match"));
    assert!(!fs::read_to_string(server.data().join("blocks/work.json"))?.contains("hunter"));
    check_hidden(&server)?;
    wait_for_release(&server)?;
    check_hidden(&server)
}

#[test]
fn a_pattern_finds_values_inside_maps_and_lists() -> Result {
    use serde_json::{Value, json};
    let mut server = start("max_trace_idle: 100ms, max_trace_live: 200ms, max_block_duration: 1s")?;
    let map = |value: Value| json!({"kvlistValue": {"values": [{"key": "k", "value": value}]}});
    let list = |value: Value| json!({"arrayValue": {"values": [{"intValue": "7"}, value]}});
    let (secret, other) = (
        || json!({"stringValue": SECRET}),
        json!({"stringValue": "other"}),
    );
    let values = [
        secret(),
        map(secret()),
        list(secret()),
        list(map(list(secret()))),
        json!({"bytesValue": "aHVudGVyLTE3"}),
        map(other),
    ];
    let send_all = |server: &Server, first: u64| {
        (first..).zip(&values).try_for_each(|(trace, value)| {
            let (pairs, now) = (json!([{"key": "body", "value": value}]), unix_nanos().to_string());
            // With the padding, the block has a sidecar.
            let padding = String::from_iter((1..4000_u64).map(|n| format!("{:x}", (n * trace).pow(3).wrapping_mul(0x9e37_79b9_7f4a_7c15))));
            let span = json!({"traceId": format!("{trace:032x}"), "spanId": "0000000000000001", "name": "n", "attributes": pairs, "status": {"message": padding},
                "events": [{"name": "a"}, {"name": "b", "attributes": pairs}], "startTimeUnixNano": now, "endTimeUnixNano": now});
            server.post_json(&json!({"resourceSpans": [{"resource": {"attributes": pairs}, "scopeSpans": [{"spans": [span]}]}]}))
        })
    };
    send_all(&server, 1)?;
    server.wait_for_blocks()?;
    server.stop(Duration::from_secs(30))?;
    server
        .edit_config(|config| config.replace("max_block_duration: 1s", "max_block_duration: 1h"))?;
    server.launch()?;
    server.wait_ready()?;
    send_all(&server, 7)?;
    wait_for_release(&server)?;
    for (query, found) in [
        ("{ resource.body =~ `hunter.*` }", "10 traces"),
        ("{ name =~ `n` && span.body != nil }", "12 traces"),
        (
            "{ event.body =~ `hunter.*` && event:name = `b` }",
            "10 traces",
        ),
        (
            "{ event.body =~ `hunter.*` && event:name = `a` }",
            "no trace",
        ),
        (
            "{ span.body =~ `hunter.*` && name =~ `x` || resource.body =~ `other` }",
            "2 traces",
        ),
    ] {
        let said = redact_at(server.grpc, &["--query", query])?;
        assert!(said.starts_with(found), "{query}: {said}");
    }
    redact_at(
        server.grpc,
        &["--query", "{ span.body =~ `hunter.*` }", "--apply"],
    )?;
    assert_eq!(search(&server, "{}")?, ["6", "c"]);
    Ok(())
}

#[test]
fn resent_and_late_spans_in_an_open_section_are_redacted() -> Result {
    let mut server = start("max_trace_idle: 100ms, max_trace_live: 200ms, max_block_duration: 1s")?;
    let span = serde_json::json!({"traceId": GONE[0], "spanId": "0000000000000001", "name": SECRET,
        "startTimeUnixNano": unix_nanos().to_string(), "endTimeUnixNano": unix_nanos().to_string()});
    server.post_json(&json_request(&span))?;
    server.wait_for_blocks()?;
    server.stop(Duration::from_secs(30))?;
    server
        .edit_config(|config| config.replace("max_block_duration: 1s", "max_block_duration: 1h"))?;
    server.restart()?;
    server.post_json(&json_request(&span))?;
    send(&server, STAYS[0], 1, false)?;
    wait_for_release(&server)?;
    redact_at(server.grpc, &["--trace-id", GONE[0], "--apply"])?;
    let mut last = 1;
    eventually(Duration::from_secs(60), || {
        last = last % 250 + 1;
        send(&server, GONE[0], last, false)?;
        Ok(server.log().contains("redaction done"))
    })?;
    // Only this one may have been acknowledged after that line.
    let too_late = format!("{last:016x}");
    // If it has opened another section, the log is overwritten only an hour after the release.
    eventually(Duration::from_secs(120), || {
        let status = server.get("/status/backendscheduler")?.text();
        Ok(!status.contains("Redactions") || status.contains("the log files to be overwritten"))
    })?;
    server.restart()?;
    let left = server.span_ids(GONE[0])?;
    assert!(left.iter().all(|id| *id == too_late), "{left:?}");
    assert_eq!(server.span_ids(STAYS[0])?.len(), 1);
    Ok(())
}

#[test]
fn queries_fail_while_the_pending_redactions_are_damaged() -> Result {
    let mut server = start("max_block_duration: 1h")?;
    send(&server, STAYS[0], 1, false)?;
    server.stop(Duration::from_secs(30))?;
    // The bucket's folder comes with its first object, which so short a run may not have written.
    fs::create_dir_all(server.data().join("blocks"))?;
    fs::write(server.data().join(PENDING), r#"{"redactions":[{"tenant""#)?;
    server.restart()?;
    send(&server, STAYS[0], 2, false)?;
    for path in [
        &format!("/api/traces/{}", STAYS[0]),
        "/api/search?q={}",
        "/api/v2/search/tags",
    ] {
        let answer = server.get(&path.replace("{}", "%7B%7D"))?;
        assert_eq!(answer.status, 503, "{path}: {}", answer.text());
        assert!(
            answer.text().contains("vivace_redactions.json"),
            "{}",
            answer.text()
        );
    }
    fs::remove_file(server.data().join(PENDING))?;
    eventually(Duration::from_secs(30), || {
        Ok(server.get("/api/v2/search/tags")?.status == 200)
    })?;
    assert_eq!(server.span_ids(STAYS[0])?.len(), 2);
    Ok(())
}

#[test]
fn a_block_that_is_redacted_whole_brings_back_none_that_it_had_replaced() -> Result {
    let kept = QUICK.replace(
        "compacted_block_retention: 1s",
        "compacted_block_retention: 1h",
    );
    let server = Server::with_yaml(format!("{kept}live_store: {{max_block_duration: 1h}}\n"))?;
    for trace in GONE {
        send(&server, trace, 1, false)?;
    }
    // The first redaction cuts the open section, so that the two share a block.
    send(&server, STAYS[0], 1, false)?;
    wait_for_release(&server)?;
    for trace in [STAYS[0], GONE[0], GONE[1]] {
        redact_at(server.grpc, &["--trace-id", trace, "--apply"])?;
        wait_for_release(&server)?;
    }
    for trace in GONE {
        assert!(server.span_ids(trace)?.is_empty());
    }
    Ok(())
}

#[test]
fn redacted_traces_are_gone_at_once_and_for_good() -> Result {
    let server = start("max_trace_idle: 1s, max_trace_live: 2s, max_block_duration: 2s")?;
    fill(&server)?;
    assert_eq!(search(&server, "{}")?.len(), 4);
    let text = redact(&server, &[])?;
    assert_eq!(search(&server, "{}")?.len(), 4, "only counted: {text}");
    // A file may go while it is read.
    eventually(Duration::from_secs(30), || {
        Ok(traitors(&server.data()).is_ok_and(|files| !files.is_empty()))
    })?;
    redact(&server, &["--apply"])?;
    check_hidden(&server)?;
    wait_for_release(&server)?;
    let mut last = Vec::new();
    let gone = eventually(Duration::from_secs(90), || {
        last = traitors(&server.data()).unwrap_or_else(|_| vec![PathBuf::new()]);
        Ok(last.is_empty())
    });
    gone.map_err(|error| format!("{error}: {last:?}\n{}", server.log()))?;
    check_hidden(&server)?;
    let mut all = Vec::new();
    files(&server.data(), &mut all)?;
    let is_receipt = |path: &&PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("redaction_")
    };
    let receipt = all.iter().find(is_receipt).ok_or("no receipt")?;
    let receipt: serde_json::Value = serde_json::from_slice(&fs::read(receipt)?)?;
    let hashes = list(&receipt["traceIdSha256"]);
    // Of the 16 bytes of GONE[0].
    let hash = "a5344403b3e1caf0a9f3b1f6f57595a4fcc6420264bfa03bddb001171120fdc4";
    assert!(hashes.iter().any(|one| one == hash), "{receipt}");
    // The id is free.
    send(&server, GONE[0], 9, false)?;
    assert_eq!(server.span_ids(GONE[0])?.len(), 1);
    Ok(())
}

#[test]
fn redacted_traces_stay_hidden_after_a_crash() -> Result {
    let mut server = start("max_trace_idle: 1s, max_trace_live: 2s, max_block_duration: 2s")?;
    fill(&server)?;
    redact(&server, &["--apply"])?;
    check_hidden(&server)?;
    // Without this file, the next process has to wait for the lease of the dead one.
    std::fs::remove_file(server.data().join("../scheduler/vivace_last_run"))?;
    server.restart()?;
    let why = redact(&server, &[]).err().ok_or("accepted on standby")?;
    assert!(
        why.to_string().contains("within about a minute: retry"),
        "{why}"
    );
    check_hidden(&server)?;
    server.wait_for_blocks()?;
    check_hidden(&server)
}

#[test]
fn traces_that_only_a_sampler_has_are_redacted_too() -> Result {
    let server = Server::with_yaml(format!(
        "{QUICK}adaptive_traces: {{decision: {{wait: 2s}}, recent: 15s, policies: [{{name: wide, type: span_count, body: {{min_spans: 2}}}}]}}\n"
    ))?;
    let decision = |trace: &str| server.get(&format!("/adaptive-traces/api/v1/decisions/{trace}"));
    send(&server, GONE[0], 1, true)?;
    eventually(Duration::from_secs(30), || {
        Ok(decision(GONE[0])?.json()?["decision"] == "drop")
    })?;
    send(&server, GONE[1], 2, true)?;
    assert_eq!(server.span_ids(GONE[1])?.len(), 1);
    assert!(!traitors(&server.data())?.is_empty());

    let counted = redact_at(
        server.grpc,
        &["--trace-id", GONE[0], "--trace-id", STAYS[0]],
    )?;
    assert!(counted.starts_with("1 trace matches"), "{counted}");
    redact(&server, &["--apply"])?;
    for trace in GONE {
        assert!(server.span_ids(trace)?.is_empty());
        assert_eq!(decision(trace)?.status, 404);
    }
    eventually(Duration::from_secs(120), || {
        // A file may go while it is read.
        Ok(traitors(&server.data()).is_ok_and(|files| files.is_empty()))
    })?;
    wait_for_release(&server)?;
    // These would bring the earlier spans back.
    send(&server, GONE[0], 3, false)?;
    send(&server, GONE[0], 4, false)?;
    eventually(Duration::from_secs(30), || {
        Ok(search(&server, "{}")? == [GONE[0]])
    })?;
    assert_eq!(server.span_ids(GONE[0])?.len(), 2);
    Ok(())
}

#[test]
fn the_command_reaches_a_port_with_mtls() -> Result {
    let files = Mount::new(&Authority::new("cluster")?.issue()?)?;
    let [ca, cert, key] = files.paths();
    let mut server = Server::prepare(Options::yaml(QUICK))?;
    let tls = format!(
        "  grpc_tls_config: {{cert_file: {cert}, key_file: {key}, client_ca_file: {ca}, client_auth_type: RequireAndVerifyClientCert}}\n"
    );
    server.insert_config("server:\n", &tls)?;
    server.launch()?;
    server.wait_ready()?;
    send(&server, GONE[0], 1, true)?;
    assert!(redact(&server, &["--ca-file", &ca]).is_err());
    let credentials = ["--ca-file", &ca, "--cert-file", &cert, "--key-file", &key];
    let report = redact(&server, &credentials)?;
    assert!(report.contains("1 trace"), "{report}");
    Ok(())
}

#[test]
fn the_command_says_how_many_traces_match() -> Result {
    let server = start("max_block_duration: 1h")?;
    send(&server, GONE[0], 1, true)?;
    send(&server, GONE[1], 2, true)?;
    send(&server, STAYS[0], 3, false)?;
    eventually(Duration::from_secs(30), || Ok(redact(&server, &[]).is_ok()))?;
    let query = format!("{{ span.user = \"{SECRET}\" }}");
    for (arguments, start) in [
        (&["--query", "{ span.user = 17 }"][..], "no trace matches"),
        (
            &["--query", "{ span.user = 17 }", "--apply"],
            "no trace matches",
        ),
        (&["--trace-id", STAYS[1]], "no trace matches"),
        (&["--trace-id", STAYS[1], "--apply"], "no trace matches"),
        (
            &["--trace-id", STAYS[0], "--trace-id", STAYS[1]],
            "1 trace matches",
        ),
        (&["--query", &query], "2 traces match"),
        (&["--query", &query, "--apply"], "2 traces match"),
    ] {
        let text = redact_at(server.grpc, arguments)?;
        assert!(text.starts_with(start), "{arguments:?}: {text}");
    }
    assert_eq!(search(&server, "{}")?, [STAYS[0]]);
    Ok(())
}

#[test]
fn an_http_url_is_not_the_address_for_redactions() -> Result {
    let output = Command::new(env!("CARGO_BIN_EXE_vivace"))
        .args(["backend", "redact", "--trace-id", "1"])
        .args(["--server", "http://vivace.invalid:3200"])
        .output()?;
    let why = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && why.contains("gRPC address"),
        "{why}"
    );
    Ok(())
}

/// The scheduler's Kafka is a port that accepts connections and never answers.
#[test]
fn trace_ids_are_redacted_while_kafka_is_unavailable() -> Result {
    let mut server = start("max_trace_idle: 100ms, max_trace_live: 200ms, max_block_duration: 1s")?;
    send(&server, GONE[0], 1, true)?;
    server.wait_for_blocks()?;
    server.stop(Duration::from_secs(30))?;
    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    let gossip = vivace_testkit::free_ports(1)?[0];
    let cluster = format!(
        "target: backend-scheduler\ningest: {{kafka: {{address: '{}', topic: spans}}}}\nmemberlist: {{bind_addr: [127.0.0.1], bind_port: {gossip}}}\n",
        silent.local_addr()?
    );
    server.edit_config(|config| config + &cluster)?;
    server.restart()?;
    eventually(Duration::from_secs(60), || {
        let refused = redact(&server, &["--apply"]);
        Ok(refused.is_err_and(|why| why.to_string().contains("cannot search for the traces")))
    })?;
    let text = redact_at(server.grpc, &["--trace-id", GONE[0], "--apply"])?;
    assert!(text.contains("1 blocks are checked"), "{text}");
    server.stop(Duration::from_secs(30))?;
    fs::write(server.log_path(), "")?;
    server.restart()?;
    eventually(Duration::from_secs(60), || {
        Ok(server.log().contains("a redaction is waiting for Kafka"))
    })?;
    let pending = fs::read_to_string(server.data().join(PENDING))?;
    assert!(
        pending.contains(&format!(r#""until":{{"0":{}}}"#, u64::MAX)),
        "{pending}"
    );
    Ok(())
}
