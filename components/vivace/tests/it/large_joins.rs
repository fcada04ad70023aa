//! Queries over whole traces in a cluster, whose live spans together are larger than a message between processes.

use std::time::Duration;

use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::Span;
use vivace_testkit::eventually;

use crate::common::{Result, export_request, list, post_to, series_sum, with_params};
use crate::large_lookups::overrides;
use crate::load::unix_nanos;
use crate::support::cluster::{Cluster, Size};

/// Each has a root, and a child of a megabyte that comes in another request.
const TRACES: u8 = 72;

fn send(port: u16, start: u64) -> Result {
    let root = |trace: u8| Span {
        trace_id: vec![trace; 16],
        span_id: vec![1; 8],
        name: "root".into(),
        start_time_unix_nano: start,
        end_time_unix_nano: start + 1000,
        ..Span::default()
    };
    let child = |trace: &u8| Span {
        span_id: vec![2; 8],
        parent_span_id: vec![1; 8],
        name: "child".into(),
        attributes: vec![KeyValue {
            key: "gen_ai.input.messages".into(),
            value: Some(AnyValue {
                value: Some(any_value::Value::StringValue(
                    format!("{trace:08}").repeat(1 << 17),
                )),
            }),
            ..KeyValue::default()
        }],
        ..root(*trace)
    };
    let traces = Vec::from_iter(1..=TRACES);
    let children = traces
        .chunks(8)
        .map(|some| some.iter().map(child).collect());
    for spans in children.chain([(1..=TRACES).map(root).collect()]) {
        let headers = [("Content-Type", "application/x-protobuf")];
        let answer = post_to(port, "/v1/traces", &export_request(spans), &headers)?;
        assert_eq!((answer.status, answer.text().as_str()), (200, ""));
    }
    Ok(())
}

/// With one partition, the response of its live store is too large. With two, only the job for the querier is.
fn every_trace_is_joined(partitions: usize) -> Result {
    let size = Size {
        partitions,
        zones: 1,
        ..Size::SMALL
    };
    let Some(mut cluster) = Cluster::start(size, &overrides(0))? else {
        return Ok(());
    };
    for partition in 0..partitions {
        cluster.kill(&format!("block-builder-{partition}"))?;
    }
    let now = unix_nanos();
    send(cluster.face.otlp_http, now - 1_000_000_000)?;
    let seconds = now / 1_000_000_000;
    let [start, end] = [seconds - 60, seconds + 60].map(|time| time.to_string());
    let ask = |path: &str, query: &str| {
        let params = [
            ("q", query),
            ("start", &*start),
            ("end", &*end),
            ("limit", "100"),
        ];
        let answer = cluster.face.get(&with_params(path, &params))?;
        match answer.status {
            200 => answer.json(),
            _ => Err(format!("{query}: {}\n{}", answer.text(), cluster.logs()).into()),
        }
    };
    eventually(Duration::from_secs(60), || {
        let counted = ask("/api/metrics/query", "{} | count_over_time()");
        Ok(counted.is_ok_and(|counted| series_sum(&counted) == 2.0 * f64::from(TRACES)))
    })?;
    let children = r#"{ name = "root" } >> { name = "child" }"#;
    let counted = format!("{children} | count_over_time()");
    for query in [children, r#"{ name = "child" }"#] {
        let found = ask("/api/search", query)?;
        let traces = list(&found["traces"]);
        assert_eq!(traces.len(), usize::from(TRACES), "{query}");
        assert!(traces.iter().all(|trace| trace["rootTraceName"] == "root"));
    }
    let counted = ask("/api/metrics/query", &counted)?;
    assert_eq!(series_sum(&counted), f64::from(TRACES));
    Ok(())
}

#[test]
fn live_spans_of_one_partition_exceed_a_message() -> Result {
    every_trace_is_joined(1)
}

#[test]
fn live_spans_of_two_partitions_exceed_a_message() -> Result {
    every_trace_is_joined(2)
}
