//! Queries over whole traces in a cluster, whose live spans are larger than a message between processes.

use std::time::Duration;

use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::Span;
use serde_json::Value;
use vivace_testkit::eventually;

use crate::common::{Result, export_request, list, post_to, series_sum, with_params};
use crate::large_lookups::overrides;
use crate::load::unix_nanos;
use crate::support::cluster::{Cluster, Size};

/// Each has a megabyte.
const CHILDREN: u8 = 72;
const SECOND: u64 = 1_000_000_000;

fn root(trace: u8, start: u64) -> Span {
    Span {
        trace_id: vec![trace; 16],
        span_id: vec![0xff; 8],
        name: "root".into(),
        start_time_unix_nano: start,
        end_time_unix_nano: start + 1000,
        ..Span::default()
    }
}

fn child(trace: u8, number: u8, start: u64) -> Span {
    let value = any_value::Value::StringValue(format!("{number:08}").repeat(1 << 17));
    Span {
        span_id: vec![number; 8],
        parent_span_id: vec![0xff; 8],
        name: "child".into(),
        attributes: vec![KeyValue {
            key: "gen_ai.input.messages".into(),
            value: Some(AnyValue { value: Some(value) }),
            ..KeyValue::default()
        }],
        ..root(trace, start)
    }
}

fn send(cluster: &Cluster, spans: Vec<Span>) -> Result {
    let headers = [("Content-Type", "application/x-protobuf")];
    let answer = post_to(
        cluster.face.otlp_http,
        "/v1/traces",
        &export_request(spans),
        &headers,
    )?;
    assert_eq!((answer.status, answer.text().as_str()), (200, ""));
    Ok(())
}

/// The roots are in blocks, and began ten minutes before their children, which are live.
fn children_are_joined(partitions: usize, traces: u8) -> Result {
    let size = Size {
        partitions,
        zones: 1,
        ..Size::SMALL
    };
    let Some(mut cluster) = Cluster::start(size, &overrides(0))? else {
        return Ok(());
    };
    let now = unix_nanos();
    send(
        &cluster,
        (1..=traces)
            .map(|trace| root(trace, now - 600 * SECOND))
            .collect(),
    )?;
    cluster.wait_for_blocks()?;
    for partition in 0..partitions {
        cluster.kill(&format!("block-builder-{partition}"))?;
    }
    for numbers in Vec::from_iter(1..=CHILDREN).chunks(8) {
        let children = numbers
            .iter()
            .map(|number| child(1 + number % traces, *number, now - SECOND));
        send(&cluster, children.collect())?;
    }
    let ask = |path: &str, query: &str, back: u64| -> Result<Value> {
        let [start, end] = [now / SECOND - back, now / SECOND + 60].map(|time| time.to_string());
        let params = [
            ("q", query),
            ("start", &*start),
            ("end", &*end),
            ("limit", "100"),
            ("stats", "all"),
        ];
        let answer = cluster.face.get(&with_params(path, &params))?;
        match answer.status {
            200 => answer.json(),
            _ => Err(format!("{query}: {}\n{}", answer.text(), cluster.logs()).into()),
        }
    };
    // The query frontend has to read the roots from the blocks.
    eventually(Duration::from_secs(60), || {
        let counted = ask("/api/metrics/query", "{} | count_over_time()", 900);
        Ok(counted.is_ok_and(|counted| {
            series_sum(&counted) == f64::from(CHILDREN + traces)
                && counted["metrics"]["totalBlocks"].as_u64() >= Some(partitions as u64)
        }))
    })?;
    let children = r#"{ name = "root" } >> { name = "child" }"#;
    for query in [children, r#"{ name = "child" }"#] {
        let found = ask("/api/search", query, 900)?;
        assert_ne!(found["metrics"]["additionalMetrics"]["joinsBytes"], "0");
        let found = list(&found["traces"]);
        assert_eq!(found.len(), usize::from(traces), "{query}");
        assert!(found.iter().all(|trace| trace["rootTraceName"] == "root"));
    }
    let counted = ask(
        "/api/metrics/query",
        &format!("{children} | count_over_time()"),
        900,
    )?;
    assert_eq!(series_sum(&counted), f64::from(CHILDREN));
    // Without the blocks no span travels, and the children of a missing parent are siblings.
    let found = ask("/api/search", "{} ~ {}", 60)?;
    assert_eq!(list(&found["traces"]).len(), usize::from(traces));
    assert_eq!(found["metrics"]["additionalMetrics"]["joinsNanos"], "0");
    Ok(())
}

#[test]
fn the_live_spans_of_one_trace_exceed_a_message() -> Result {
    children_are_joined(1, 1)
}

#[test]
fn live_spans_of_two_partitions_exceed_a_message() -> Result {
    children_are_joined(2, CHILDREN / 2)
}
