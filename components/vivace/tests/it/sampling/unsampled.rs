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
            assert_eq!(own, other, "{query} {more:?}");
        }
        Result::Ok([found, expected])
    };
    let structural = r#"{ name = "step-1" } >> { status = error }"#;
    let everything = [("limit", "1000"), ("spss", "10")];
    for (query, range) in [
        ("{ status = error }", &all),
        (r#"{ span.user = "u1" } | count() > 2"#, &all),
        (r#"{ span.user = "u1" } > { span.user = "u2" }"#, &all),
        ("{ trace:duration < 9s && span:childCount = 0 }", &all),
        (structural, &all),
        (structural, &narrow),
    ] {
        same("/api/search", query, range, &everything, "traces")?;
    }
    for order in ["newest", "slowest"] {
        let mut params = vec![("order", order), ("limit", "25"), ("spss", "10")];
        let [page, _] = same("/api/search", "{}", &all, &params, "traces")?;
        params.push(("cursor", page["nextCursor"].as_str().ok_or("no cursor")?));
        same("/api/search", "{}", &all, &params, "traces")?;
    }
    for query in [
        "{} | count_over_time() by (resource.service.name)",
        "{} | quantile_over_time(duration, 0.9) by (name)",
        "{ status = error } | max_over_time(duration) by (trace:rootService)",
        r#"{ span.user = "u1" } >> { span.user = "u2" } | count_over_time()"#,
    ] {
        for range in [&all, &narrow] {
            same("/api/metrics/query", query, range, &[], "series")?;
        }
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
    let server = start(&format!(
        "adaptive_traces: {{decision: {{wait: 10m}}, policies: [{ERRORS}]}}"
    ))?;
    let spans = [Span::child(1, 1), Span::child(2, 1)];
    send(server.otlp_http, "", &spans)?;
    send(server.otlp_http, "", &[Span::error(2, 2)])?;
    assert_eq!(metric(&server, "", COUNT)?, 3.0);
    let output = Command::new(env!("CARGO_BIN_EXE_vivace"))
        .args(["backend", "redact", "--query", "{ status = error }"])
        .args(["--server", &format!("127.0.0.1:{}", server.grpc)])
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
