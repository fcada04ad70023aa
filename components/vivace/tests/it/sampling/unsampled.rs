//! `with(unsampled=true)`: a sampled tenant gets the answers of a tenant that stores everything.

use std::process::Command;

use vivace_protocol::tempopb::{SearchRequest, SearchResponse};

use super::*;
use crate::support::cluster::{Cluster, Size};
use crate::support::streams::stream;

const HINT: &str = " with(unsampled=true)";
const COUNT: &str = "{} | count_over_time() with(unsampled=true)";
const SECOND: u64 = 1_000_000_000;

const TRACES: u64 = 900;
const SPANS: u64 = 8;
const REQUESTS: usize = 40;

/// Some 13 MB of spans over 80 s from `start` on. Each span of a trace is the child of the one before, and they are scattered over the
/// requests. Most roots come in the last one; the clock of one span is wrong.
fn traffic(start: u64) -> Vec<Vec<Value>> {
    let mut requests = vec![Vec::new(); REQUESTS];
    let text = |key: &str, value: String| json!({"key": key, "value": {"stringValue": value}});
    for (trace, id) in (1..=TRACES).flat_map(|trace| (1..=SPANS).map(move |id| (trace, id))) {
        let random = (trace * SPANS + id).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 20;
        let request = match (id, trace % 4, trace % 20) {
            (_, _, 0) => trace / 20 % 40,
            (1, 1.., _) => 39,
            _ => trace % 34 + random % 6,
        };
        let begins = match (trace, id) {
            (7, 3) => start + 3600 * SECOND,
            _ => start + request * 2 * SECOND + random % SECOND,
        };
        let mut attributes = vec![text("user", format!("u{}", random % 7))];
        attributes.extend((id > 1).then(|| text("padding", format!("{random:0>2000}"))));
        let span = json!({
            "traceId": hex(trace),
            "spanId": format!("{id:016x}"),
            "parentSpanId": if id == 1 { String::new() } else { format!("{:016x}", id - 1) },
            "name": format!("step-{id}"),
            "kind": 2,
            "status": {"code": if random.is_multiple_of(97) { 2 } else { 0 }},
            "startTimeUnixNano": begins.to_string(),
            "endTimeUnixNano": (begins + random % 900_000_000).to_string(),
            "attributes": attributes,
        });
        let service = ["web", "cart", "db"][(id % 3) as usize];
        requests[request as usize].push(json!({
            "resource": {"attributes": [text("service.name", service.into())]},
            "scopeSpans": [{"spans": [span]}],
        }));
    }
    // A retry, a retry that was batched with other spans, and one within a request.
    requests.push(requests[3].clone());
    requests.push([&requests[10][..20], &requests[30][..20]].concat());
    let again = requests[20].clone();
    requests[20].extend(again);
    requests
}

fn send_traffic(server: &Server, tenant: &str, requests: &[Vec<Value>]) -> Result {
    let headers = [
        ("content-type", "application/json"),
        ("x-scope-orgid", tenant),
    ];
    for request in requests {
        let body = json!({"resourceSpans": request}).to_string();
        let answer = server.post("/v1/traces", body.as_bytes(), &headers)?;
        assert_eq!((answer.status, answer.text()), (200, "{}".to_owned()));
    }
    Ok(())
}

fn ask(server: &Server, tenant: &str, path: &str, params: &[(&str, &str)]) -> Result<Value> {
    let answer = get(server, tenant, &with_params(path, params))?;
    assert_eq!(answer.status, 200, "{params:?}: {}", answer.text());
    answer.json()
}

fn search(server: &Server, tenant: &str, query: &str, since: &str) -> Result<Value> {
    let params = [("q", query), ("since", since), ("limit", "1000")];
    ask(server, tenant, "/api/search", &params)
}

/// Blocks list the spans of a span set in another order than live data does.
fn sorted(result: &Value) -> Value {
    let mut result = result.clone();
    for set in ["/spanSet/spans", "/spanSets/0/spans"] {
        if let Some(Value::Array(spans)) = result.pointer_mut(set) {
            spans.sort_by_key(|span| span["spanID"].to_string());
        }
    }
    result
}

/// Tenant `a` with the hint, and tenant `b` without, over the range of `traffic`.
fn compare(server: &Server, start: u64) -> Result {
    let at = |seconds: u64| (start / SECOND + seconds).to_string();
    let (all, narrow) = ([at(0), at(85)], [at(20), at(40)]);
    let same = |path: &str, query: &str, range: &[String; 2], more: &[(&str, &str)], field| {
        let of = |tenant, query: &str| {
            let params = [("q", query), ("start", &range[0]), ("end", &range[1])];
            ask(server, tenant, path, &[&params, more].concat())
        };
        let (found, expected) = (of("a", &format!("{query}{HINT}"))?, of("b", query)?);
        assert_ne!(found["status"], "PARTIAL", "{}", found["message"]);
        let (own, others): (&Value, &Value) = (&found[field], &expected[field]);
        assert!(!list(others).is_empty(), "{query} finds nothing");
        assert_eq!(list(own).len(), list(others).len(), "{query} {more:?}");
        for (own, other) in list(own).iter().zip(list(others)) {
            assert_eq!(sorted(own), sorted(other), "{query} {more:?}");
        }
        Result::Ok([found, expected])
    };
    let structural = r#"{ name = "step-1" } >> { status = error }"#;
    let everything = [("limit", "1000"), ("spss", "10")];
    for query in [
        "{ status = error }",
        r#"{ span.user = "u1" } | count() > 2"#,
        r#"{ span.user = "u1" } > { span.user = "u2" }"#,
        "{ trace:duration < 9s && span:childCount = 0 }",
        r#"{ parent.span.user = "u1" } | select(span:selfTime, span:criticalTime)"#,
    ] {
        same("/api/search", query, &all, &everything, "traces")?;
    }
    // A narrow range leaves out blocks, so stored traces would not be whole.
    let [_, expected] = same("/api/search", structural, &all, &everything, "traces")?;
    let overlaps = |trace: &&Value| {
        let begins = trace["startTimeUnixNano"].as_str().unwrap_or_default();
        let begins: u64 = begins.parse().unwrap_or(0);
        let ends = begins + trace["durationMs"].as_u64().unwrap_or(0) * 1_000_000;
        begins < start + 41 * SECOND && ends >= start + 20 * SECOND
    };
    let query = format!("{structural}{HINT}");
    let params = [("q", &*query), ("start", &narrow[0]), ("end", &narrow[1])];
    let found = ask(
        server,
        "a",
        "/api/search",
        &[&params[..], &everything].concat(),
    )?;
    let expected = list(&expected["traces"]).iter().filter(overlaps);
    assert_eq!(
        Vec::from_iter(list(&found["traces"]).iter().map(sorted)),
        Vec::from_iter(expected.map(sorted))
    );
    for order in ["newest", "slowest"] {
        let params = [("order", order), ("limit", "1000"), ("spss", "1")];
        let range = [("start", &*all[0]), ("end", &all[1])];
        let stored = [&[("q", "{}")], &params[..], &range].concat();
        let expected = ask(server, "b", "/api/search", &stored)?;
        let mut cursor = String::new();
        for expected in list(&expected["traces"]).chunks(25).take(2) {
            let own = [("q", "{} with(unsampled=true)"), ("limit", "25")];
            let params = [&own[..], &[("order", order), ("cursor", &cursor)], &range].concat();
            let page = ask(server, "a", "/api/search", &params)?;
            let ids =
                |traces: &[Value]| Vec::from_iter(traces.iter().map(|one| one["traceID"].clone()));
            assert_eq!(ids(list(&page["traces"])), ids(expected), "{order}");
            cursor = page["nextCursor"].as_str().ok_or("no cursor")?.to_owned();
        }
        assert!(!cursor.is_empty());
    }
    let by_service = "{} | count_over_time() by (resource.service.name)";
    for (query, range) in [
        (by_service, &all),
        (by_service, &narrow),
        ("{} | quantile_over_time(duration, 0.9) by (name)", &narrow),
        ("{} | max_over_time(duration) by (trace:rootService)", &all),
        (r#"{ .user = "u1" } >> { .user = "u2" } | rate()"#, &all),
    ] {
        same("/api/metrics/query", query, range, &[], "series")?;
    }
    let (rate, step) = ("{} | count_over_time()", [("step", "5s")]);
    same("/api/metrics/query_range", rate, &narrow, &step, "series")?;
    for (tag, filter) in [("span.user", "{}"), ("name", r#"{ .service.name = "db" }"#)] {
        let path = format!("/api/v2/search/tag/{tag}/values");
        same(&path, filter, &all, &[], "tagValues")?;
    }
    Ok(())
}

#[test]
fn scattered_and_repeated_spans_give_the_answers_of_a_tenant_without_sampling() -> Result {
    // Ranges have 3 MiB, and the traces of the newest do not fit in memory together.
    let mut server = start(
        "multitenancy_enabled: true\nmemory: {limit: 256MiB}\nshards: 2\nadaptive_traces: {recent: 30m}\ningest_log: {embedded: {partitions: 1}}",
    )?;
    let set = format!("decision: {{wait: 1s}}\npolicies: [{ERRORS}]");
    put_set(&server, "a", &set)?;
    let first = (unix_nanos() / SECOND - 100) * SECOND;
    let requests = traffic(first);
    for tenant in ["a", "b"] {
        send_traffic(&server, tenant, &requests)?;
    }
    compare(&server, first)?;
    // The span whose clock is wrong is outside the range. Without policies the hint changes nothing.
    let spans = (TRACES * SPANS - 1) as f64;
    assert_eq!(metric(&server, "b", COUNT)?, spans);
    assert!(stored(&server, "a")? < spans / 2.0);
    assert_eq!(metric(&server, "a|b", COUNT)?, 2.0 * spans);

    server.restart()?;
    assert_eq!(metric(&server, "a", COUNT)?, spans);
    let params = [("q", "{} with(unsampled=true)"), ("limit", "3")];
    let few = ask(&server, "a", "/api/search", &params)?;
    assert_eq!(list(&few["traces"]).len(), 3);
    let jobs = |name: &str| few["metrics"][name].as_u64().unwrap_or(0);
    assert!(jobs("completedJobs") < jobs("totalJobs"), "{few}");

    let request = SearchRequest {
        query: format!("{{}} | count() = {SPANS}{HINT}"),
        limit: 1000,
        ..SearchRequest::default()
    };
    let messages = stream::<_, SearchResponse>(server.grpc, "Search", Some("a"), request)??;
    let traces = messages.iter().flat_map(|one| &one.message.traces);
    let ids: std::collections::BTreeSet<_> = traces.map(|trace| &trace.trace_id).collect();
    assert_eq!(ids.len() as u64, TRACES);

    let failing = format!("{{ 1 / (span:childCount - 1) > 0 }}{HINT}");
    let status = |tenant| {
        let path = with_params("/api/search", &[("q", &failing), ("limit", "1000")]);
        Result::Ok(get(&server, tenant, &path)?.status)
    };
    assert_eq!(status("a")?, status("b")?);
    Ok(())
}

#[test]
fn a_range_that_is_older_than_the_recent_store_is_partial() -> Result {
    let server = start(&format!(
        "adaptive_traces: {{recent: 3s, decision: {{wait: 100ms}}, policies: [{ERRORS}]}}"
    ))?;
    let spans = [Span::child(1, 1), Span::error(2, 1)];
    send(server.otlp_http, "", &spans)?;
    wait_for_stored(&server, "", 1)?;
    eventually(PATIENCE, || Ok(metric(&server, "", COUNT)? == 0.0))?;
    let found = search(&server, "", "{} with(unsampled=true)", "10m")?;
    assert!(list(&found["traces"]).is_empty(), "{found}");
    assert_eq!(found["status"], "PARTIAL");
    let message = found["message"].as_str().unwrap_or_default();
    assert!(message.contains("adaptive_traces.recent"), "{found}");
    let found = search(&server, "", "{} with(unsampled=true)", "1s")?;
    assert_ne!(found["status"], "PARTIAL", "{found}");
    let found = search(&server, "", "{} with(unsampled=false)", "10m")?;
    assert_eq!(list(&found["traces"]).len(), 1);
    Ok(())
}

#[test]
fn a_redacted_trace_is_in_no_unsampled_answer() -> Result {
    // Only a tenant with blocks can be redacted.
    let server = start("live_store: {flush_check_period: 50ms, max_block_duration: 200ms}")?;
    send(server.otlp_http, "", &[Span::child(3, 1)])?;
    server.wait_for_blocks()?;
    let set = format!("decision: {{wait: 10m}}\npolicies: [{ERRORS}]");
    put_set(&server, "", &set)?;
    let spans = [Span::child(1, 1), Span::child(2, 1)];
    send(server.otlp_http, "", &spans)?;
    let now = unix_nanos().to_string();
    let secret = json!({
        "traceId": hex(2), "spanId": format!("{:016x}", 2), "startTimeUnixNano": now, "endTimeUnixNano": now,
        "attributes": [{"key": "user", "value": {"stringValue": "secret"}}],
    });
    server.post_json(&json!({"resourceSpans": [{"scopeSpans": [{"spans": [secret]}]}]}))?;
    assert_eq!(metric(&server, "", COUNT)?, 3.0);
    let output = Command::new(env!("CARGO_BIN_EXE_vivace"))
        .args(["backend", "redact", "--query", "{ span.user = `secret` }"])
        .args(["--apply", "--server", &format!("127.0.0.1:{}", server.grpc)])
        .output()?;
    assert!(output.status.success(), "{output:?}");
    assert_eq!(metric(&server, "", COUNT)?, 1.0);
    let found = search(&server, "", "{} with(unsampled=true)", "10m")?;
    assert_eq!(list(&found["traces"]).len(), 1, "{found}");
    Ok(())
}

#[test]
fn a_cluster_asks_all_samplers_and_is_partial_without_one() -> Result {
    let yaml = |id: &str| {
        let set = format!("decision: {{wait: 1s}}, policies: [{ERRORS}]");
        format!(
            "{NO_CUTOFF}adaptive_traces: {{partitions: 4, replicas: 2, instance_id: '{id}', {set}}}\n"
        )
    };
    let size = Size {
        zones: 1,
        ..Size::SMALL
    };
    let Some(mut cluster) = Cluster::start(size, &yaml(""))? else {
        return Ok(());
    };
    for name in ["sampler-0", "sampler-1"] {
        cluster.add(name, "sampler", &yaml(name))?;
    }
    let door = cluster.add_sampler_gateway("gateway-0")?;
    let root = |trace| Span {
        is_root: true,
        ..Span::child(trace, 0xff)
    };
    let (children, roots) = (
        Vec::from_iter((1..=40).map(|trace| Span::child(trace, 1))),
        Vec::from_iter((1..=40).map(root)),
    );
    for spans in [&children, &roots, &children] {
        send(door, "", spans)?;
    }
    let query = "{} > {} with(unsampled=true)";
    let is_complete = |cluster: &Cluster| {
        let found = search(&cluster.face, "", query, "4m")?;
        Result::Ok(found["status"] != "PARTIAL" && list(&found["traces"]).len() == 40)
    };
    eventually(PATIENCE, || is_complete(&cluster))?;
    assert_eq!(metric(&cluster.face, "", COUNT)?, 80.0);
    assert_eq!(stored(&cluster.face, "")?, 0.0);

    cluster.kill("sampler-1")?;
    let found = search(&cluster.face, "", query, "4m")?;
    assert_eq!(found["status"], "PARTIAL", "{found}");
    assert!((1..40).contains(&list(&found["traces"]).len()), "{found}");
    let message = found["message"].as_str().unwrap_or_default();
    assert!(message.contains("partition 3"), "{message}");
    cluster.start_again("sampler-1")?;
    eventually(PATIENCE, || is_complete(&cluster))?;
    assert_eq!(metric(&cluster.face, "", COUNT)?, 80.0);
    Ok(())
}
