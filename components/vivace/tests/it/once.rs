//! Queries count each span once: however often it was sent, wherever its copies are, and whoever compacts the bucket.

use std::fs;

use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::Span;
use vivace_bench::data::{Generator, Shape};
use vivace_test_data::conformance;

use crate::common::{
    Options, Result, Server, copy_tree, export_request, list, series_sum, with_params,
};
use crate::load::{spans_of, unix_nanos};

/// Sections are cut as soon as nothing more comes.
const CONFIG: &str = "query_frontend: {query_end_cutoff: 0s}\n\
    live_store: {flush_check_period: 100ms, max_trace_idle: 300ms, max_trace_live: 1s, max_block_duration: 300ms}\n";
const SECOND: u64 = 1_000_000_000;

fn options() -> Options {
    Options::yaml(CONFIG)
}

/// Spans by a metrics query, and by a search that looks at whole traces.
fn counts(server: &Server, from: u64, to: u64) -> Result<(u64, u64)> {
    let ask = |path: &str, query: &str, from: String, to: String| -> Result<serde_json::Value> {
        let params = [
            ("q", query),
            ("start", &from),
            ("end", &to),
            ("limit", "100000"),
        ];
        server.query(path, &params)
    };
    let query = "{ } | count_over_time()";
    let json = ask(
        "/api/metrics/query",
        query,
        from.to_string(),
        to.to_string(),
    )?;
    let counted = series_sum(&json);
    let (from, to) = (from / SECOND, to / SECOND + 1);
    let json = ask(
        "/api/search",
        "{ } | count() > 0",
        from.to_string(),
        to.to_string(),
    )?;
    let traces = list(&json["traces"]).iter();
    let matched = traces.filter_map(|trace| trace["spanSet"]["matched"].as_u64());
    Ok((counted as u64, matched.sum()))
}

#[test]
fn a_request_that_was_sent_again() -> Result {
    let mut server = Server::start_with(options())?;
    let shape = Shape {
        spans_per_request: 60,
        spans_per_trace: 12,
        attributes_per_span: 4,
    };
    let mut generator = Generator::new(3, shape);
    let from = unix_nanos() - 600 * SECOND;
    let requests: Vec<_> = (0..4)
        .map(|_| generator.next_request(unix_nanos()).body)
        .collect();
    let mut sent = 0;
    let mut post = |server: &Server, number: usize, is_new: bool| -> Result<u64> {
        server.ingest(&requests[number])?;
        let spans = spans_of(&requests[number])?;
        if is_new {
            sent += spans.values().map(|ids| ids.len() as u64).sum::<u64>();
        }
        Ok(sent)
    };
    let check = |server: &Server, spans: u64, when: &str| -> Result {
        let found = counts(server, from, unix_nanos())?;
        assert_eq!(found, (spans, spans), "{when}");
        Ok(())
    };
    post(&server, 0, true)?;
    let spans = post(&server, 0, false)?;
    check(&server, spans, "both are live")?;
    server.wait_for_blocks()?;
    check(&server, spans, "both are in one block")?;
    post(&server, 0, false)?;
    let spans = post(&server, 1, true)?;
    check(&server, spans, "the copy is live, the span is in a block")?;
    server.wait_for_blocks()?;
    check(&server, spans, "the copy came too late for that block")?;
    server.kill()?;
    server.restart()?;
    post(&server, 1, false)?;
    let spans = post(&server, 2, true)?;
    check(
        &server,
        spans,
        "the span is in a block of an earlier process",
    )?;
    server.wait_for_blocks()?;
    check(&server, spans, "the same, and the copy went into a block")?;
    let written = server.metric("vivace_block_builder_spans_total")?;
    let new = spans_of(&requests[2])?
        .values()
        .map(|ids| ids.len())
        .sum::<usize>();
    assert_eq!(written, Some(new as f64), "copies are in no block");
    Ok(())
}

fn post_spans(server: &Server, spans: &[Span]) -> Result {
    server.ingest(&export_request(spans.to_vec()))
}

#[test]
fn different_reports_with_one_span_id() -> Result {
    let mut server = Server::start_with(options())?;
    let start = unix_nanos() - 10 * SECOND;
    let report = |name: &str, kind: i32, (id, parent): (u8, u8), (from, to): (u64, u64)| Span {
        trace_id: vec![1; 16],
        span_id: vec![id; 8],
        parent_span_id: vec![parent; if parent == 0 { 0 } else { 8 }],
        name: name.into(),
        kind,
        start_time_unix_nano: start + from,
        end_time_unix_nano: start + to,
        ..Span::default()
    };
    let late = |state: &str| Span {
        start_time_unix_nano: 0,
        end_time_unix_nano: 0,
        attributes: vec![KeyValue {
            key: "state".into(),
            value: Some(AnyValue {
                value: Some(any_value::Value::StringValue(state.into())),
            }),
            ..KeyValue::default()
        }],
        ..report("", 0, (1, 0), (0, 0))
    };
    let first = [
        report("running", 2, (1, 0), (0, 0)),
        report("send", 3, (2, 1), (10, 90)),
        report("receive", 2, (2, 1), (20, 30)),
        late("paid"),
    ];
    let second = [
        report("finished", 2, (1, 0), (0, 100)),
        report("receive", 2, (2, 1), (21, 31)),
        late("shipped"),
    ];
    let check = |server: &Server, when: &str| -> Result {
        let (from, to) = (start - SECOND, unix_nanos());
        assert_eq!(counts(server, from, to)?, (5, 7), "{when}");
        let (from, to) = ((from / SECOND).to_string(), (to / SECOND + 1).to_string());
        let query = r#"{ name = "finished" } > { name = "send" } > { name = "receive" }"#;
        let params = [("q", query), ("start", &from), ("end", &to)];
        let found = server.get(&with_params("/api/search", &params))?.json()?;
        assert_eq!(
            found["traces"][0]["spanSet"]["matched"], 2,
            "{when}: {found}"
        );
        assert_eq!(found["traces"][0]["rootTraceName"], "finished", "{when}");
        let path = format!("/jaeger/api/traces/{}", "01".repeat(16));
        let trace = server.get(&path)?.json()?;
        let spans = list(&trace["data"][0]["spans"]);
        let is_timed = |span: &serde_json::Value| span["startTime"].as_u64() >= Some(start / 1000);
        assert!(
            spans.len() == 7 && spans.iter().all(is_timed),
            "{when}: {trace}"
        );
        Ok(())
    };
    post_spans(&server, &first)?;
    server.wait_for_blocks()?;
    server.kill()?;
    server.restart()?;
    for spans in [&second[..], &first, &second] {
        post_spans(&server, spans)?;
    }
    check(&server, "some are live")?;
    server.wait_for_blocks()?;
    check(&server, "all are in blocks")?;
    post_spans(&server, &[late("returned")])?;
    server.wait_for_blocks()?;
    let found = counts(&server, start - SECOND, unix_nanos())?;
    assert_eq!(found, (5, 8), "a block has only a report without times");
    Ok(())
}

/// The bucket has blocks that were marked compacted just now, beside the one that took their place.
#[test]
fn a_bucket_that_others_compact() -> Result {
    let mut found = Vec::new();
    for without_marked in [true, false] {
        let server = Server::prepare(options())?;
        let blocks = server.data().join("blocks");
        copy_tree(&conformance().join("blocks/cut"), &blocks)?;
        for block in fs::read_dir(blocks.join("single-tenant"))? {
            let block = block?.path();
            if without_marked && block.join("meta.compacted.json").exists() {
                fs::remove_dir_all(block)?;
            }
        }
        let mut server = server;
        server.launch()?;
        server.wait_ready()?;
        // 2026-11-22T08:00:00Z and an hour later.
        let from = 1_795_334_400 * SECOND;
        found.push(counts(&server, from, from + 3600 * SECOND)?);
    }
    assert!(found[0].0 > 0, "{found:?}");
    assert_eq!(found[0], found[1]);
    Ok(())
}

/// Three ingesters of Tempo 2 wrote each span into blocks of their own: searches show what these have, metrics leave them alone.
#[test]
fn blocks_of_replicated_ingesters() -> Result {
    let mut found = Vec::new();
    for is_replicated in [false, true] {
        let mut server = Server::prepare(options())?;
        let blocks = server.data().join("blocks");
        copy_tree(&conformance().join("blocks/cut"), &blocks)?;
        for block in fs::read_dir(blocks.join("single-tenant"))? {
            let block = block?.path();
            for meta in ["meta.json", "meta.compacted.json"].map(|name| block.join(name)) {
                if is_replicated && meta.exists() {
                    let json = fs::read_to_string(&meta)?;
                    fs::write(&meta, json.replace(",\"replicationFactor\":1", ""))?;
                }
            }
        }
        server.launch()?;
        server.wait_ready()?;
        let from = 1_795_334_400 * SECOND;
        found.push(counts(&server, from, from + 3600 * SECOND)?);
        for (start, has_blocks) in [(from / SECOND, true), (from / SECOND - 86_400, false)] {
            for path in ["causes?baseline=auto", "metrics/query?q=%7B%7D%7Crate()"] {
                let text = server
                    .get(&format!("/api/{path}&start={start}&end={}", start + 3600))?
                    .text();
                assert_eq!(
                    text.contains("replication factor"),
                    is_replicated && has_blocks,
                    "{text}"
                );
            }
        }
    }
    let [(_, shown), (counted, shown_of_replicated)] = found[..] else {
        return Err("two servers have answered".into());
    };
    assert!(shown > 0);
    assert_eq!((counted, shown_of_replicated), (0, shown));
    Ok(())
}
