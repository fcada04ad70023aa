//! Every call that Grafana makes (http-api.md §16): the Tempo data source and Traces Drilldown over HTTP, and streams over gRPC on both
//! ports by a real client.

mod streamed;
mod strict;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use prost::Message;
use serde_json::Value;
use vivace_protocol::tempopb::{
    KeyValue, QueryInstantRequest, QueryInstantResponse, QueryRangeRequest, QueryRangeResponse,
    SearchRequest, SearchResponse, SearchTagValuesRequest, SearchTagValuesResponse,
    SearchTagValuesV2Response, SearchTagsRequest, SearchTagsResponse, SearchTagsV2Response,
    TraceByIdResponse, TraceSearchMetadata,
};
use vivace_test_data::conformance;
use vivace_testkit::{PATIENCE, eventually};

use self::strict::{METRICS, assert_known};
use crate::common::{Answer, Result, Server, list, with_params};
use crate::support::streams::{LARGEST_MESSAGE, Sized, stream};

const SECOND: u64 = 1_000_000_000;
const SPANS: u64 = 11_990;

/// Streaming as Grafana needs it; the data are days old, so live data have to be asked for all times.
const SETTINGS: &str = "stream_over_http_enabled: true\nquery_frontend:\n  query_end_cutoff: 0s\n  search:\n    query_backend_after: 0s\n  metrics:\n    query_backend_after: 0s\n";

/// Size of streamed messages: `max_grpc_streaming_packet_size`.
const PACKET: usize = 1 << 20;

/// A server with the conformance data.
struct Shop {
    server: Server,
    /// Unix seconds around the data.
    start: u64,
    end: u64,
}

impl Shop {
    fn open() -> Result<Self> {
        Self::open_with("")
    }

    fn open_with(more_settings: &str) -> Result<Self> {
        let folder = conformance().join("otlp");
        let dataset: Value = serde_json::from_slice(&fs::read(folder.join("dataset.json"))?)?;
        let base = dataset["base_ns"].as_u64().ok_or("no base_ns")? / SECOND;
        let server = Server::with_yaml(format!("{SETTINGS}{more_settings}"))?;
        for number in 0..28 {
            let body = fs::read(folder.join(format!("{number:04}.pb")))?;
            let answer = server.post_otlp(&body)?;
            assert_eq!(
                (answer.status, &answer.body[..]),
                (200, &b""[..]),
                "{number}: {}",
                answer.text()
            );
        }
        Ok(Self {
            server,
            start: base - 60,
            end: base + 360,
        })
    }

    /// Asks with `start` and `end` and takes nothing but a 200.
    fn ask(&self, path: &str, params: &[(&str, &str)], accept: &str) -> Result<Answer> {
        let (start, end) = (self.start.to_string(), self.end.to_string());
        let mut params = params.to_vec();
        params.extend([("start", start.as_str()), ("end", end.as_str())]);
        let url = with_params(path, &params);
        let answer = self.server.get_with(&url, &[("accept", accept)])?;
        assert_eq!(answer.status, 200, "{url}: {}", answer.text());
        let expected = if accept == "*/*" {
            "application/json"
        } else {
            accept
        };
        assert_eq!(answer.header("content-type"), expected, "{url}");
        Ok(answer)
    }

    fn json(&self, path: &str, params: &[(&str, &str)]) -> Result<Value> {
        let json = self.ask(path, params, "*/*")?.json()?;
        if matches!(path, "/api/search" | "/api/metrics/query")
            && !params.contains(&("stats", "all"))
        {
            assert_known(path, &json);
        }
        Ok(json)
    }

    fn message<A: Message + Default>(&self, path: &str, params: &[(&str, &str)]) -> Result<A> {
        Ok(A::decode(
            &self.ask(path, params, "application/protobuf")?.body[..],
        )?)
    }

    fn series(&self, query: &str, step: &str) -> Result<Vec<Value>> {
        let params = [("q", query), ("step", step), ("exemplars", "50")];
        let json = self.json("/api/metrics/query_range", &params)?;
        assert!(json.get("status").is_none(), "{query}: {json}");
        Ok(list(&json["series"]).to_vec())
    }
}

fn spans_in(answer: &TraceByIdResponse) -> usize {
    let trace = answer.trace.iter();
    trace
        .flat_map(|trace| &trace.resource_spans)
        .flat_map(|resource| &resource.scope_spans)
        .map(|scope| scope.spans.len())
        .sum()
}

/// A 64-bit number, which JSON has as text.
fn number(value: &Value) -> Result<u64> {
    let text = value
        .as_str()
        .ok_or_else(|| format!("{value} is no text"))?;
    Ok(text.parse()?)
}

fn sum(series: &[Value]) -> f64 {
    let samples = series.iter().flat_map(|series| list(&series["samples"]));
    samples.filter_map(|sample| sample["value"].as_f64()).sum()
}

/// Labels of a series, or attributes of a span, by key; values with their type.
fn labels(list_of: &Value) -> BTreeMap<String, Value> {
    let pairs = list(list_of).iter();
    pairs
        .map(|pair| {
            (
                pair["key"].as_str().unwrap_or_default().to_owned(),
                pair["value"].clone(),
            )
        })
        .collect()
}

#[test]
fn data_source_health_and_traces() -> Result {
    let shop = Shop::open()?;
    let echo = shop.server.get("/api/echo")?;
    assert_eq!((echo.status, echo.text().as_str()), (200, "echo\n"));
    let build = shop.server.get("/api/status/buildinfo")?.json()?;
    let version = build["version"].as_str().unwrap_or_default();
    assert!(
        version.trim_start_matches('v').starts_with("3."),
        "{build}: metrics are streamed from 2.7 on"
    );

    let counts = fs::read(conformance().join("otlp/traces.json"))?;
    let counts: BTreeMap<String, usize> = serde_json::from_slice(&counts)?;
    let largest = counts.iter().max_by_key(|(_, count)| **count);
    let some = counts.iter().step_by(100).chain(largest);
    for (id, count) in some {
        for id in [id.as_str(), id.trim_start_matches('0')] {
            let answer: TraceByIdResponse = shop.message(&format!("/api/v2/traces/{id}"), &[])?;
            assert_eq!(spans_in(&answer), *count, "{id}");
            assert_eq!((answer.status, answer.message.as_str()), (0, ""));
        }
    }
    // The plugin dereferences the trace of an unknown id.
    let unknown: TraceByIdResponse = shop.message("/api/v2/traces/abcdef0123456789", &[])?;
    assert!(unknown.trace.is_some());
    assert_eq!(spans_in(&unknown), 0);
    let v1 = shop.server.get("/api/traces/abcdef0123456789")?;
    assert_eq!(v1.status, 404);
    Ok(())
}

#[test]
fn reads_of_the_bucket_are_reported_only_on_request() -> Result {
    let mut shop = Shop::open_with(
        "live_store: {flush_check_period: 100ms, max_trace_idle: 300ms, max_trace_live: 1s, max_block_duration: 300ms}\n",
    )?;
    shop.server.wait_for_blocks()?;
    let any = shop.json("/api/search", &[("q", "{}")])?;
    let id = any["traces"][0]["traceID"].as_str().ok_or("no trace")?;
    let count = "{} | count_over_time() by (span.http.status_code)";
    for (path, query) in [
        ("/api/search", "{ status = error }"),
        ("/api/metrics/query", count),
        ("/api/metrics/query_range", count),
        ("/api/v2/search/tag/name/values", "{ status = error }"),
        (&format!("/api/v2/traces/{id}"), ""),
    ] {
        // Reads that a cache serves are not counted.
        let mut cold = |params: &[(&str, &str)]| {
            shop.server.stop(PATIENCE)?;
            shop.server.restart()?;
            shop.json(path, params)
        };
        assert_known(METRICS, &cold(&[("q", query)])?[METRICS]);
        let all = cold(&[("q", query), ("stats", "all")])?;
        for member in ["backendReads", "backendBytes"] {
            assert!(number(&all["metrics"][member])? > 0, "{path}: {all}");
        }
    }
    Ok(())
}

#[test]
fn sampled_traces_in_cold_blocks_have_only_known_members() -> Result {
    let mut shop = Shop::open_with(
        "live_store: {flush_check_period: 100ms, max_trace_idle: 300ms, max_trace_live: 1s, max_block_duration: 300ms}\nadaptive_traces: {keep: 30%, decision: {wait: 1s}}\n",
    )?;
    let stored = [("q", "{} | count_over_time() with(extrapolate=false)")];
    eventually(PATIENCE, || {
        Ok(!list(&shop.json("/api/metrics/query", &stored)?["series"]).is_empty())
    })?;
    shop.server.wait_for_blocks()?;
    for (path, query, results) in [
        (
            "/api/search",
            "{} | by(name) | select(span.http.route)",
            "traces",
        ),
        ("/api/metrics/query", "{} | rate() by (status)", "series"),
    ] {
        shop.server.stop(PATIENCE)?;
        shop.server.restart()?;
        let json = shop.json(path, &[("q", query), ("exemplars", "50")])?;
        assert!(!list(&json[results]).is_empty(), "{json}");
        assert!(json[METRICS]["totalBlocks"].as_u64() > Some(0), "{json}");
    }
    Ok(())
}

#[test]
fn data_source_searches_and_metrics() -> Result {
    let shop = Shop::open()?;
    let query = "{ resource.service.name = \"frontend\" }";
    let params = [("q", query), ("limit", "20"), ("spss", "3")];
    let found = shop.json("/api/search", &params)?;
    let traces = list(&found["traces"]);
    assert_eq!(traces.len(), 20);
    let mut newest = u64::MAX;
    for trace in traces {
        let start = number(&trace["startTimeUnixNano"])?;
        assert!(start <= newest, "newest first: {found}");
        newest = start;
        assert_eq!(trace["spanSet"], trace["spanSets"][0]);
        let spans = list(&trace["spanSet"]["spans"]);
        assert!(!spans.is_empty() && spans.len() <= 3, "{trace}");
        assert!(trace["spanSet"]["matched"].as_u64() >= Some(spans.len() as u64));
        for span in spans {
            number(&span["startTimeUnixNano"])?;
            number(&span["durationNanos"])?;
            assert_eq!(span["spanID"].as_str().map(str::len), Some(16));
        }
        let id = trace["traceID"].as_str().unwrap_or_default();
        assert!(!id.starts_with('0'), "{id}");
        assert!(!shop.server.span_ids(id)?.is_empty());
    }
    number(&found["metrics"]["inspectedBytes"])?;

    let series = shop.series("{} | rate() by (resource.service.name)", "15s")?;
    assert!(series.len() >= 12, "{} series", series.len());
    let mut exemplars = 0;
    for one in &series {
        let service = labels(&one["labels"]);
        for sample in list(&one["samples"]) {
            assert_eq!(number(&sample["timestampMs"])? % 15_000, 0, "{sample}");
        }
        for exemplar in list(&one["exemplars"]) {
            exemplars += 1;
            let of = labels(&exemplar["labels"]);
            let id = of["trace:id"]["stringValue"].as_str().unwrap_or_default();
            assert!(!shop.server.span_ids(id)?.is_empty(), "{exemplar}");
            assert!(
                service
                    .iter()
                    .all(|(key, value)| of.get(key) == Some(value))
            );
            assert!(exemplar["value"].as_f64() > Some(0.0), "{exemplar}");
            let at = number(&exemplar["timestampMs"])? / 1000;
            assert!(at >= shop.start && at <= shop.end, "{exemplar}");
        }
    }
    assert!(exemplars > 0 && exemplars <= 50, "{exemplars} exemplars");
    assert_eq!(
        sum(&shop.series("{} | count_over_time()", "15s")?),
        SPANS as f64
    );

    let by = "{} | count_over_time() by (resource.service.name)";
    let instant = shop.json("/api/metrics/query", &[("q", by)])?;
    let series = list(&instant["series"]);
    for label in series.iter().flat_map(|one| list(&one["labels"])) {
        assert!(label["value"]["stringValue"].is_string(), "{label}");
    }
    let total: f64 = series.iter().filter_map(|one| one["value"].as_f64()).sum();
    assert_eq!(total, SPANS as f64);
    Ok(())
}

#[test]
fn data_source_tags() -> Result {
    let shop = Shop::open()?;
    let tags = shop.json("/api/v2/search/tags", &[("limit", "5000")])?;
    let scopes: BTreeMap<&str, &[Value]> = list(&tags["scopes"])
        .iter()
        .filter_map(|scope| Some((scope["name"].as_str()?, list(&scope["tags"]))))
        .collect();
    assert!(
        scopes["resource"].contains(&"service.name".into()),
        "{tags}"
    );
    assert!(scopes["span"].contains(&"http.route".into()), "{tags}");
    assert_eq!(scopes["intrinsic"].len(), 25, "{tags}");

    let values = |name: &str, params: &[(&str, &str)]| -> Result<BTreeSet<String>> {
        let path = format!("/api/v2/search/tag/{name}/values");
        let json = shop.json(&path, params)?;
        let values = list(&json["tagValues"]).iter();
        Ok(values
            .map(|value| format!("{}:{}", value["type"], value["value"]))
            .collect())
    };
    let all = values("resource.service.name", &[("limit", "5000"), ("q", "{}")])?;
    assert!(all.len() >= 12, "{all:?}");
    let extra = [("limit", "5000"), ("q", "{}"), ("tag", "service.name")];
    assert_eq!(values("resource.service.name", &extra)?, all);
    assert_eq!(values("resource%2Eservice%2Ename", &extra)?, all);
    let filter = "{ span.db.system = \"mysql\" }";
    let some = values("resource.service.name", &[("q", filter), ("tag", "x")])?;
    assert!(!some.is_empty() && some.len() < all.len(), "{some:?}");
    assert!(some.is_subset(&all));
    let states = values("span%3Astatus", &[])?;
    let keyword = |text: &str| format!("\"keyword\":\"{text}\"");
    assert_eq!(states, ["error", "ok", "unset"].map(keyword).into());
    Ok(())
}

#[test]
fn drilldown_metrics() -> Result {
    let shop = Shop::open()?;
    assert!(sum(&shop.series("{} | rate()", "15s")?) > 0.0);
    for signal in [
        "nestedSetParent<0",
        "kind=server",
        "kind=consumer",
        "span.db.system.name!=\"\"",
        "true",
    ] {
        let rate = format!(
            "{{{signal} && resource.service.name != nil}} | rate() by(resource.service.name) with(sample=true)"
        );
        let rate = shop.series(&rate, "15s")?;
        let count = format!("{{{signal}}} | count_over_time() by(resource.service.name)");
        let count = shop.series(&count, "15s")?;
        assert_eq!(rate.is_empty(), count.is_empty(), "{signal}");
        assert!(
            signal.contains("db.system.name") || !rate.is_empty(),
            "{signal}"
        );
    }
    let quantile = "{nestedSetParent<0} | quantile_over_time(duration, .9)";
    let quantile = shop.series(quantile, "30s")?;
    assert_eq!(quantile.len(), 1);
    assert_eq!(labels(&quantile[0]["labels"])["p"]["doubleValue"], 0.9);
    assert!(sum(&quantile) > 0.0);

    // Durations below 2 ns have no bucket.
    let roots = shop.series(
        "{nestedSetParent<0 && duration > 1ns} | count_over_time()",
        "30s",
    )?;
    let exact = shop.series(
        "{nestedSetParent<0 && duration > 1ns} | histogram_over_time(duration)",
        "30s",
    )?;
    assert_eq!(sum(&exact), sum(&roots));
    let sampled =
        "{nestedSetParent<0 && duration > 1ns} | histogram_over_time(duration) with(sample=true)";
    let sampled = shop.series(sampled, "30s")?;
    let buckets: Vec<f64> = sampled
        .iter()
        .filter_map(|one| labels(&one["labels"])["__bucket"]["doubleValue"].as_f64())
        .collect();
    assert_eq!(buckets.len(), sampled.len());
    let ratio = sum(&sampled) / sum(&roots);
    assert!((0.5..2.0).contains(&ratio), "extrapolated to {ratio}");

    let roots = shop.series("{nestedSetParent<0} | count_over_time()", "30s")?;
    let range = format!("{}s", shop.end - shop.start);
    let compare = shop.series("{nestedSetParent<0} | compare({status = error})", &range)?;
    let mut totals = BTreeMap::<String, BTreeSet<u64>>::new();
    for one in &compare {
        let of = labels(&one["labels"]);
        let kind = of["__meta_type"]["stringValue"]
            .as_str()
            .unwrap_or_default();
        if kind.ends_with("_total") {
            let name = of.keys().find(|key| *key != "__meta_type");
            assert!(name.is_some(), "{one}");
        }
        let total = sum(std::slice::from_ref(one)) as u64;
        totals.entry(kind.to_owned()).or_default().insert(total);
    }
    let kinds: Vec<&str> = totals.keys().map(String::as_str).collect();
    let expected = ["baseline", "baseline_total", "selection", "selection_total"];
    assert_eq!(kinds, expected);
    let largest = |kind: &str| totals[kind].last().copied().unwrap_or_default();
    let both = largest("baseline_total") + largest("selection_total");
    assert_eq!(both as f64, sum(&roots));
    Ok(())
}

#[test]
fn drilldown_structure_and_exceptions() -> Result {
    let shop = Shop::open()?;
    let query = "({nestedSetParent<0} &>> {kind = server}) || ({nestedSetParent<0}) | select(status, resource.service.name, name, nestedSetParent, nestedSetLeft, nestedSetRight)";
    let params = [("q", query), ("limit", "200"), ("spss", "20")];
    let found = shop.json("/api/search", &params)?;
    let traces = list(&found["traces"]);
    assert_eq!(traces.len(), 200);
    let mut with_children = 0;
    let (mut spans_seen, mut named) = (0, 0);
    for trace in traces {
        let spans = list(&trace["spanSet"]["spans"]);
        let mut numbers = Vec::new();
        for span in spans {
            let of = labels(&span["attributes"]);
            let int = |key: &str| -> Result<i64> {
                let text = of.get(key).and_then(|value| value["intValue"].as_str());
                Ok(text.ok_or_else(|| format!("no {key}: {span}"))?.parse()?)
            };
            named += usize::from(span["name"].is_string());
            spans_seen += 1;
            assert!(of["service.name"]["stringValue"].is_string(), "{span}");
            assert!(of["status"]["stringValue"].is_string(), "{span}");
            numbers.push((
                int("nestedSetLeft")?,
                int("nestedSetRight")?,
                int("nestedSetParent")?,
            ));
        }
        numbers.sort_unstable();
        assert!(
            numbers.iter().any(|(_, _, parent)| *parent == -1),
            "{trace}"
        );
        for (index, (left, right, parent)) in numbers.iter().enumerate() {
            assert!(0 < *left && left < right && parent < left, "{numbers:?}");
            let mut later = numbers[index + 1..].iter();
            let is_nested = |(l, r, _): &(i64, i64, i64)| l > right || (l > left && r < right);
            assert!(later.all(is_nested), "{numbers:?}");
        }
        with_children += usize::from(numbers.len() > 1);
    }
    // Some spans of the data have an empty name, which JSON leaves out.
    assert!(
        named * 10 > spans_seen * 9,
        "{named} of {spans_seen} with a name"
    );
    assert!(with_children > 20, "{with_children} traces with children");

    let query = "{status = error} | select(resource.service.name, event.exception.message, event.exception.stacktrace, event.exception.type) with(most_recent=true)";
    let ask = |limit| {
        let params = [("q", query), ("limit", limit), ("spss", "10")];
        shop.json("/api/search", &params)
    };
    let all = ask("400")?;
    let all = list(&all["traces"]);
    assert!(all.len() > 5 && all.len() < 400, "{} traces", all.len());
    let exceptions = all
        .iter()
        .flat_map(|trace| list(&trace["spanSet"]["spans"]))
        .filter(|span| labels(&span["attributes"]).contains_key("exception.message"));
    assert!(exceptions.count() > 0);
    let five = ask("5")?;
    let ids = |traces: &[Value]| -> Vec<String> {
        traces
            .iter()
            .map(|trace| trace["traceID"].to_string())
            .collect()
    };
    assert_eq!(
        ids(list(&five["traces"])),
        ids(&all[..5]),
        "the newest five"
    );
    Ok(())
}
