//! A large trace and recorded conversations, read in steps by `vivace query trace` and by the MCP tools.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};

use super::{SECOND, query, request, span};
use crate::common::{Result, Server, list};
use crate::load::unix_nanos;
use crate::support::mcp::{message, post};

const CALLS: u64 = 1_500;
const ROOT: &str = "0000000000000001";
const CHAT: &str = "0000000000000002";

/// What JSON and terminals escape, and characters of several bytes.
fn prompt() -> String {
    (0..6_000)
        .map(|line| format!("{line} \"é\\€\x1b[2J\n"))
        .collect()
}

/// Trace 1: below the root are a chat with a long prompt, 25 groups with long names, and many calls, of which the last fails.
fn start(read_limits: &str) -> Result<Server> {
    let server = Server::with_yaml(format!(
        "query_frontend: {{mcp_server: {{enabled: true, max_result_bytes: 200000}}}}\n\
         overrides: {{defaults: {{ingestion: {{max_long_attribute_bytes: 1000000}}, read: {{{read_limits}}}}}}}\n"
    ))?;
    let at = unix_nanos() - 60 * SECOND;
    let mut chat = span(1, 2, 1, "chat\x1b[2J", at + 2);
    chat["attributes"] =
        json!([{"key": "gen_ai.input.messages", "value": {"stringValue": prompt()}}]);
    let mut spans = vec![span(1, 1, 0, "job", at), chat];
    spans.extend((1_000..1_250).map(|id| {
        let name = format!("{}{}", id % 25, "\u{1}\"".repeat(150));
        span(1, id, 1, &name, at + id)
    }));
    spans.extend((2_000..2_000 + CALLS).map(|id| span(1, id, 1, "SELECT", at + id)));
    spans.last_mut().ok_or("no spans")?["status"] = json!({"code": 2, "message": "deadlock"});
    server.post_json(&request("batch", spans))?;
    Ok(server)
}

/// The result of a tool for trace 1, whose whole response is within 64 KB.
fn tool(server: &Server, name: &str, mut arguments: Value) -> Result<Value> {
    arguments["trace_id"] = "1".into();
    let body = message("tools/call", json!({"name": name, "arguments": arguments}));
    let answer = post(&server.url("/api/mcp"), &[], &body)?;
    assert!(answer.body.len() <= 64_000, "{name}: {}", answer.body.len());
    let result = &answer.json()?["result"];
    let text = result["content"][0]["text"].as_str().ok_or("no text")?;
    Ok(match result["isError"] == true {
        true => text.into(),
        false => serde_json::from_str(text)?,
    })
}

fn says(value: &Value, phrase: &str) -> bool {
    value.to_string().contains(phrase)
}

#[test]
fn mcp_tools_reach_each_span_and_byte_in_bounded_steps() -> Result {
    let server = start("")?;
    let tool = |name: &str, arguments: Value| tool(&server, name, arguments);
    assert!(says(&tool("get-trace", json!({}))?, "get-trace-summary"));
    assert!(says(
        &tool("get-trace", json!({"max_bytes": 9}))?,
        "at least 4096"
    ));
    let part = tool("get-trace", json!({"max_bytes": "20000"}))?;
    assert!(part.to_string().len() <= 20_000 && part["status"] == "PARTIAL");
    assert!(says(&part["message"], "of 1752 spans") && says(&part["trace"], "deadlock"));

    let summary = tool("get-trace-summary", json!({}))?;
    assert!(says(&summary["notes"], "of 1752"), "{summary}");
    let failed = tool(
        "get-span-details",
        json!({"spans": summary["errorSpans"][0]["ref"]}),
    )?;
    assert_eq!(failed["spans"][0]["statusMessage"], "deadlock");

    let top = tool("get-span-children", json!({}))?;
    let mut lists = vec![json!({"parent": top["spans"][0]["ref"], "limit": 1000})];
    let mut seen = BTreeSet::from([ROOT.to_owned()]);
    while let Some(mut arguments) = lists.pop() {
        let page = tool("get-span-children", arguments.clone())?;
        for span in list(&page["spans"]) {
            let id = span["spanId"].as_str().ok_or("no ID")?;
            assert!(seen.insert(id.to_owned()), "{id} twice");
        }
        for group in list(&page["groups"]) {
            lists.push(json!({"parent": ROOT, "group": group["group"], "limit": 1000}));
        }
        assert_eq!(
            page["nextCursor"].is_string(),
            says(&page["notes"], "nextCursor")
        );
        if page["nextCursor"].is_string() {
            arguments["cursor"] = page["nextCursor"].clone();
            lists.push(arguments);
        }
    }
    assert_eq!(seen.len() as u64, 252 + CALLS);

    let chat = tool(
        "get-span-details",
        json!({"spans": format!("{ROOT}, {CHAT}"), "keys": "gen_ai.*"}),
    )?;
    assert_eq!(chat["spans"][1]["attributes"][0]["size"], prompt().len());
    assert!(says(&chat["notes"], "get-span-attribute"));
    let (mut read, mut offset) = (String::new(), json!(0));
    while !offset.is_null() {
        let arguments = json!({"span": CHAT, "key": "gen_ai.input.messages", "offset": offset});
        let mut part = tool("get-span-attribute", arguments)?;
        read.push_str(part["value"].as_str().ok_or_else(|| part.to_string())?);
        offset = part["nextOffset"].take();
    }
    assert!(read == prompt());
    Ok(())
}

#[test]
fn the_budget_of_a_tenant_applies_only_to_the_form_for_language_models() -> Result {
    let server = start("max_bytes_per_llm_response: 10000")?;
    let llm = [("accept", "application/vnd.grafana.llm")];
    for (parameters, bytes) in [
        ("", 10_000),
        ("?maxBytes=50000", 10_000),
        ("?maxBytes=5000", 5_000),
    ] {
        let answer = server.get_with(&format!("/api/v2/traces/1{parameters}"), &llm)?;
        assert!((bytes / 2..=bytes).contains(&answer.body.len()));
        assert!(says(&answer.json()?["message"], "/summary"));
    }
    assert_eq!(server.span_ids("1?maxBytes=1")?.len() as u64, 252 + CALLS);
    Ok(())
}

#[test]
fn a_terminal_reads_a_trace_above_the_limit_of_lookups() -> Result {
    let server = start("max_bytes_per_trace_response: 200000")?;
    let trace = |arguments: &[&str]| {
        let ran = query(&server, &[&["trace", "1"], arguments].concat())?;
        let is_safe = |letter: char| letter == '\n' || !letter.is_control();
        assert!(ran.out.chars().chain(ran.err.chars()).all(is_safe));
        Ok::<_, crate::common::Error>(ran)
    };
    trace(&[])?.expect(3, &["--summary"]);
    trace(&["--summary"])?.expect(0, &["1752 spans, 1 service, 1 error", "! batch: SELECT"]);
    trace(&["--children"])?.expect(0, &[ROOT, "batch: job", "1751"]);
    trace(&["--children", ROOT])?.expect(0, &[r"chat\u{1b}[2J", "GROUP", "1500", "--group"]);
    trace(&["--filter", "error", "--details"])?.expect(0, &["status: error deadlock"]);

    let folded = trace(&["--children", ROOT, "--json"])?.json()?;
    let calls = list(&folded["groups"])
        .iter()
        .find(|one| one["name"] == "SELECT");
    let group = calls
        .and_then(|one| one["group"].as_str())
        .ok_or("no group")?;
    let page = ["--children", ROOT, "--group", group, "--limit", "1000"];
    let first = trace(&page)?.expect(0, &["--cursor "]);
    let cursor = first
        .err
        .split_whitespace()
        .next_back()
        .ok_or("no cursor")?;
    let second = trace(&[&page[..], &["--cursor", cursor]].concat())?.expect(0, &[]);
    let rows = first.out.lines().skip(1).chain(second.out.lines().skip(1));
    let ids = Vec::from_iter(rows.map(|row| row[..16].to_owned()));
    assert_eq!(
        ids,
        Vec::from_iter((2_000..2_000 + CALLS).map(|id| format!("{id:016x}")))
    );

    let size = format!("({} bytes; --attribute", prompt().len());
    trace(&["--span", CHAT])?.expect(0, &["span.gen_ai.input.messages = 0 ", &size]);
    let value = trace(&["--span", CHAT, "--attribute", "gen_ai.input.messages"])?;
    assert!(value.out == prompt().replace('\x1b', r"\u{1b}") + "\n");
    let unknown = trace(&["--span", "00000000000000ff"])?.expect(1, &["span not found"]);
    assert!(!unknown.err.contains("check the port"));
    trace(&["--summary", "--children"])?.expect(2, &[]);
    trace(&["--cursor", "x"])?.expect(2, &[]);
    Ok(())
}

#[test]
fn the_tokens_of_each_recorded_instrumentation_are_counted() -> Result {
    let server = Server::start()?;
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../core/test_data/llm");
    let files = Vec::from_iter(std::fs::read_dir(folder)?);
    assert!(files.len() >= 5);
    for file in files {
        let recorded: Value = serde_json::from_slice(&std::fs::read(file?.path())?)?;
        server.post_json(&recorded)?;
        let id = recorded["resourceSpans"][0]["scopeSpans"][0]["spans"][0]["traceId"].as_str();
        let trace = ["trace", id.ok_or("no ID")?];
        let summary = query(&server, &[&trace[..], &["--summary"]].concat())?.expect(0, &[]);
        let words = Vec::from_iter(summary.out.split_whitespace()).join(" ");
        assert!(words.contains("mock-large-2026 2 60 14"), "{words}");
        let calls = query(&server, &[&trace[..], &["--filter", "llm"]].concat())?;
        let calls = calls.expect(0, &[]).out;
        assert_eq!(calls.lines().count(), 3);
        assert_eq!(calls.matches("mock-large-2026").count(), 2, "{calls}");
    }
    Ok(())
}
