//! One process.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use vivace_bench::data::{Random, Shape};
use vivace_testkit::eventually;

use super::*;
use crate::load::{self, Ledger, Load};
use crate::support::prometheus::{Prometheus, increase};

#[test]
fn policies_from_the_api_sample_one_tenant_and_a_late_error_brings_a_trace_back() -> Result {
    let mut server = start("multitenancy_enabled: true")?;
    let port = server.otlp_http;
    send(port, "a", &[Span::child(1, 1)])?;
    assert!(!server.data().join("wal/adaptive-traces").exists());
    put_set(
        &server,
        "a",
        &format!("decision: {{wait: 10m}}\npolicies: [{ERRORS}]"),
    )?;

    send(
        port,
        "a",
        &[Span::child(2, 1), Span::child(2, 2), Span::error(3, 1)],
    )?;
    send(port, "b", &[Span::child(2, 1)])?;
    assert_eq!(states(&server, "a", 2)?, ["", ""]);
    assert_eq!(decision(&server, "a", 3)?["decision"], "undecided");
    assert_eq!((stored(&server, "a")?, stored(&server, "b")?), (1.0, 1.0));
    assert_eq!(decision(&server, "b", 2)?["code"], "not_found");

    // A new set applies to what waits.
    put_set(
        &server,
        "a",
        &format!("decision: {{wait: 100ms}}\npolicies: [{ERRORS}, {SLOW}]"),
    )?;
    let kept = wait_for_decision(&server, "a", 3, "keep")?;
    assert_eq!(
        (
            &kept["policy"],
            &kept["threshold"],
            &kept["policy_set_version"]
        ),
        (&json!("errors"), &json!("0"), &json!(2))
    );
    let dropped = wait_for_decision(&server, "a", 2, "drop")?;
    let votes = list(&dropped["votes"])
        .iter()
        .map(|vote| (vote["name"].as_str(), vote["vote"].as_f64()));
    assert!(
        votes.eq([(Some("errors"), Some(0.0)), (Some("slow"), Some(0.0))]),
        "{dropped}"
    );
    wait_for_stored(&server, "a", 2)?;

    server.restart()?;
    assert_eq!(states(&server, "a", 2)?, ["", ""]);
    send(port, "a", &[Span::error(2, 3), Span::child(3, 2)])?;
    wait_for_stored(&server, "a", 6)?;
    assert_eq!(
        states(&server, "a", 2)?,
        ["vivace=w:0", "vivace=w:0", "ot=th:0"]
    );
    assert_eq!(states(&server, "a", 3)?, ["ot=th:0", "ot=th:0"]);
    assert_eq!(metric(&server, "a", "{} | count_over_time()")?, 4.0);
    assert_eq!(
        server.metric("at_revisions_total{tenant=\"a\"}")?,
        Some(1.0)
    );

    // Without policies, what waits is stored whole.
    put_set(
        &server,
        "a",
        &format!("decision: {{wait: 10m}}\npolicies: [{ERRORS}]"),
    )?;
    send(port, "a", &[Span::child(4, 1)])?;
    let deleted = server.request(
        "DELETE",
        &format!("{API}/policy-set"),
        &[("x-scope-orgid", "a")],
    )?;
    assert_eq!(deleted.status, 204);
    send(port, "a", &[Span::child(5, 1)])?;
    wait_for_stored(&server, "a", 8)?;
    assert_eq!(
        (states(&server, "a", 4)?, states(&server, "b", 2)?),
        (vec![String::new()], vec![String::new()])
    );
    Ok(())
}

#[test]
fn a_late_error_brings_its_trace_back_after_the_policies_have_changed() -> Result {
    let server = start("")?;
    let probes = "{name: probes, type: drop, body: {drop_sub_policy: [{type: span_count, body: {min_spans: 3}}]}}";
    put_set(
        &server,
        "",
        &format!("decision: {{wait: 100ms}}\npolicies: [{ERRORS}, {probes}]"),
    )?;
    send(
        server.otlp_http,
        "",
        &[Span::child(1, 1), Span::child(2, 1), Span::child(2, 2)],
    )?;
    wait_for_decision(&server, "", 1, "drop")?;
    wait_for_decision(&server, "", 2, "drop")?;
    put_set(
        &server,
        "",
        &format!("decision: {{wait: 100ms}}\npolicies: [{SLOW}, {ERRORS}, {probes}]"),
    )?;
    send(
        server.otlp_http,
        "",
        &[Span::error(1, 2), Span::error(2, 3)],
    )?;
    eventually(PATIENCE, || {
        Ok(server.metric("at_input_spans_total{tenant=\"single-tenant\"}")? == Some(5.0))
    })?;
    wait_for_stored(&server, "", 2)?;
    assert_eq!(states(&server, "", 1)?, ["ot=th:0", "ot=th:0"]);
    assert_eq!(decision(&server, "", 2)?["decision"], "drop");
    Ok(())
}

#[test]
fn the_manuals_example_of_static_policies_works() -> Result {
    let page = include_str!("../../../../../docs/concepts/sampling.md");
    let example = page
        .split("```yaml\n")
        .nth(2)
        .and_then(|rest| rest.split("```").next());
    let server = start(&format!(
        "{}  decision: {{wait: 100ms}}",
        example.ok_or("no example")?
    ))?;
    let healthy = (1..=4000).map(|trace| Span::child(trace, 1));
    let spans: Vec<Span> = healthy
        .chain((4001..=4010).map(|trace| Span::error(trace, 1)))
        .collect();
    send(server.otlp_http, "", &spans)?;
    let errors = || metric(&server, "", "{ status = error } | count_over_time()");
    let decided = "at_input_spans_total{tenant=\"single-tenant\"}";
    eventually(PATIENCE, || {
        Ok(errors()? == 10.0 && server.metric(decided)? == Some(4010.0))
    })?;
    // Four standard deviations around 200.
    eventually(PATIENCE, || {
        Ok((145.0..255.0).contains(&(stored(&server, "")? - 10.0)))
    })?;
    eventually(PATIENCE, || {
        let weighted = metric(&server, "", "{ status != error } | count_over_time()")?;
        // `rv` rounds a weight of 19.999 to 20, and to 19 for one span in 800.
        let rounded_down = 20.0 * (stored(&server, "")? - 10.0) - weighted;
        Ok([0.0, 1.0, 2.0].contains(&rounded_down))
    })
}

#[test]
fn case_04_a_restart_within_the_wait_loses_nothing() -> Result {
    let mut server = start(&format!(
        "adaptive_traces: {{decision: {{wait: 3s}}, policies: [{ERRORS}]}}"
    ))?;
    for (round, is_graceful) in [(0, false), (1, true)] {
        let traces = round * 500 + 1..=round * 500 + 500;
        let spans = traces.flat_map(|trace| {
            [
                Span::child(trace, 1),
                Span::error(trace, 2),
                Span::child(trace + 5000, 1),
            ]
        });
        send(server.otlp_http, "", &spans.collect::<Vec<_>>())?;
        if is_graceful {
            assert!(server.stop(PATIENCE)?.success());
        }
        server.restart()?;
        wait_for_stored(&server, "", 1000 * (round as usize + 1))?;
    }
    Ok(())
}

#[test]
fn case_15_a_pasted_block_may_wait_less_than_a_second() -> Result {
    let policy = "{name: errors, type: status_code, status_code: {status_codes: [ERROR]}}";
    let server = start(&format!(
        "adaptive_traces: {{tail_sampling: {{decision_wait: 250ms, num_traces: 100, policies: [{policy}]}}}}"
    ))?;
    send(
        server.otlp_http,
        "",
        &[Span::error(1, 1), Span::child(2, 1)],
    )?;
    let found = || -> Result<usize> {
        Ok(list(&server.get("/api/search?q=%7B%7D")?.json()?["traces"]).len())
    };
    eventually(PATIENCE, || Ok(found()? == 1))
}

#[test]
fn case_16_span_metrics_count_each_span_once_without_waiting_for_decisions() -> Result {
    let Some(prometheus) = Prometheus::start()? else {
        return Ok(());
    };
    let mut server = start(
        &prometheus
            .generator("  metrics_ingestion_time_range_slack: 5m\noverrides: {defaults: {metrics_generator: {processors: [span-metrics]}}}"),
    )?;
    let calls = || -> Result<f64> {
        let series = prometheus.samples("traces_spanmetrics_calls_total")?;
        Ok(series.iter().map(|(_, samples)| increase(samples)).sum())
    };
    let floor = "policies: [{name: floor, type: probabilistic, body: {sampling_percentage: 10}}]";
    // The adaptive log is opened while the generator runs.
    put_set(&server, "", &format!("decision: {{wait: 10m}}\n{floor}"))?;
    let spans: Vec<Span> = (1..=10_000).map(|trace| Span::child(trace, 1)).collect();
    send(server.otlp_http, "", &spans)?;
    eventually(PATIENCE, || Ok(calls()? >= 10_000.0))?;
    assert_eq!((calls()?, stored(&server, "")?), (10_000.0, 0.0));

    // Neither a restart nor the kept spans add to it.
    server.restart()?;
    put_set(&server, "", &format!("decision: {{wait: 1s}}\n{floor}"))?;
    eventually(PATIENCE, || Ok(stored(&server, "")? > 800.0))?;
    send(server.otlp_http, "", &[Span::child(20_000, 1)])?;
    eventually(PATIENCE, || Ok(calls()? >= 10_001.0))?;
    assert_eq!(calls()?, 10_001.0);
    Ok(())
}

#[test]
fn head_sampling_drops_at_once_and_weighs_the_rest() -> Result {
    let server = start(
        "adaptive_traces: {head: {percentage: 25}, decision: {wait: 100ms}, randomness: trace_id}",
    )?;
    let spans: Vec<Span> = (1..=2000).map(|trace| Span::child(trace, 1)).collect();
    send(server.otlp_http, "", &spans)?;
    let kept = spans
        .iter()
        .filter(|span| hex(span.trace).as_bytes()[18] >= b'c')
        .count();
    let dropped = server.metric("at_head_dropped_spans_total{tenant=\"single-tenant\"}")?;
    assert_eq!(dropped, Some((2000 - kept) as f64));
    wait_for_stored(&server, "", kept)?;
    assert_eq!(
        metric(&server, "", "{} | count_over_time()")?,
        4.0 * kept as f64
    );
    Ok(())
}

/// With `randomness: trace_id` a half keeps the ids whose last seven bytes begin with a set bit.
#[test]
fn kept_traces_are_whole_in_blocks_after_kills_under_load() -> Result {
    let mut server = start(
        "adaptive_traces:
  decision: {wait: 200ms}
  randomness: trace_id
  policies: [{name: half, type: probabilistic, body: {sampling_percentage: 50}}]
overrides: {defaults: {compaction: {compaction_disabled: true}}}
live_store: {flush_check_period: 100ms, max_trace_idle: 300ms, max_trace_live: 1s, max_block_duration: 1s}",
    )?;
    let (mut random, mut all) = (Random::new(32), Ledger::default());
    let shape = Shape {
        spans_per_request: 40,
        spans_per_trace: 10,
        attributes_per_span: 5,
    };
    for _ in 0..8 {
        let running = Load::with_pause(
            &server,
            2,
            random.next_u64() >> 16,
            shape,
            Duration::from_millis(20),
        );
        running.wait_for_spans(200)?;
        std::thread::sleep(Duration::from_millis(300 + random.below(1200)));
        server.kill()?;
        let ledger = running.stop()?;
        server.restart()?;
        load::check(&server, &ledger)?;
        all.merge(ledger);
    }
    let kept = |spans: &load::Spans| -> BTreeSet<String> {
        let kept = spans
            .iter()
            .filter(|(trace, _)| trace.as_bytes()[18] >= b'8');
        kept.flat_map(|(_, spans)| spans.iter().cloned()).collect()
    };
    let (must, may) = (kept(&all.acknowledged), kept(&all.sent));
    let (mut read, mut found) = (BTreeSet::new(), BTreeSet::new());
    let waited = eventually(PATIENCE, || {
        server.wait_for_blocks()?;
        read_new_blocks(&server, &mut read, &mut found)?;
        Ok(must.is_subset(&found))
    });
    assert!(must.len() > 500, "only {} spans were kept", must.len());
    assert_eq!(Vec::from_iter(must.difference(&found)), [""; 0], "lost");
    assert_eq!(
        Vec::from_iter(found.difference(&may)),
        [""; 0],
        "not dropped"
    );
    waited
}

/// Adds the span IDs of the blocks that are not in `read` to `found`. Each span is in one block, and was kept with a chance of a half.
fn read_new_blocks(
    server: &Server,
    read: &mut BTreeSet<PathBuf>,
    found: &mut BTreeSet<String>,
) -> Result {
    let tenant = server.data().join("blocks/single-tenant");
    if !tenant.exists() {
        return Ok(());
    }
    for folder in std::fs::read_dir(tenant)? {
        let folder = folder?.path();
        if !folder.is_dir() || !read.insert(folder.clone()) {
            continue;
        }
        eventually(PATIENCE, || Ok(folder.join("meta.json").exists()))?;
        let mut cat = std::process::Command::new(env!("CARGO_BIN_EXE_vivace"));
        let text = String::from_utf8(cat.args(["block", "cat"]).arg(&folder).output()?.stdout)?;
        for line in text.lines() {
            let trace: Value = serde_json::from_str(line)?;
            let scopes = list(&trace["resourceSpans"])
                .iter()
                .flat_map(|resource| list(&resource["scopeSpans"]));
            let spans = scopes.flat_map(|scope| list(&scope["spans"]));
            let spans: Vec<String> = spans
                .filter_map(|span| Some(span["spanId"].as_str()?.to_owned()))
                .collect();
            assert_eq!(line.matches("\"ot=th:8\"").count(), spans.len(), "{line}");
            for span in spans {
                assert!(found.insert(span.clone()), "{span} is in two blocks");
            }
        }
    }
    Ok(())
}
