//! Previews, recommendations and stats.

use super::*;
use crate::support::cluster::{Cluster, Size};

const TRACES: u64 = 600;

/// Every 10th trace fails, every 15th is slow. Its spans come in three requests.
fn send_traffic(port: u16, tenant: &str) -> Result {
    let parts: [fn(u64) -> Span; 3] = [
        |trace| Span::child(trace, 1),
        |trace| Span {
            is_error: trace.is_multiple_of(10),
            ..Span::child(trace, 2)
        },
        |trace| Span {
            is_root: true,
            millis: if trace.is_multiple_of(15) { 3000 } else { 10 },
            ..Span::child(trace, 0xff)
        },
    ];
    (parts.iter()).try_for_each(|part| send(port, tenant, &Vec::from_iter((1..=TRACES).map(part))))
}

fn call(server: &Server, tenant: &str, path: &str, body: &str) -> Result<Answer> {
    let request = common::agent().post(server.url(&format!("{API}{path}")));
    common::answer(request.header("x-scope-orgid", tenant).send(body)?)
}

fn preview(server: &Server, tenant: &str, body: &str) -> Result<Value> {
    let answer = call(server, tenant, "/preview", body)?;
    assert_eq!(answer.status, 200, "{}", answer.text());
    answer.json()
}

fn read(server: &Server, tenant: &str, path: &str) -> Result<Value> {
    let answer = get(server, tenant, &format!("{API}{path}"))?;
    assert_eq!(answer.status, 200, "{}", answer.text());
    answer.json()
}

fn exact(estimate: &Value) -> u64 {
    assert_eq!(estimate["low"], estimate["high"], "{estimate}");
    estimate["value"].as_f64().unwrap_or(-1.0) as u64
}

/// Of a sample. The sampler's tests check how often intervals hold.
fn check_input(found: &Value) {
    let number = |name: &str| found["input"]["traces"][name].as_f64().unwrap_or(0.0);
    let error = (number("value") - TRACES as f64).abs();
    assert!(error <= number("high") - number("low"), "{found}");
    assert!(error < TRACES as f64 / 2.0, "{found}");
}

/// Previews `slow` and a structural policy, which between them keep every 10th and every 15th trace.
fn check_preview(server: &Server, tenant: &str) -> Result<Value> {
    let query = "{ nestedSetParent < 0 } > { status = error }";
    let below = format!("{{name: below, type: traceql_condition, body: {{query: '{query}'}}}}");
    let set = format!("policies: [{SLOW}, {below}]");
    let found = preview(server, tenant, &set)?;
    assert_eq!(found["partial"], false, "{found}");
    let traces = |class: &Value| exact(&class["traces"]);
    let (input, policies) = (&found["input"], &found["policies"]);
    assert_eq!(
        [traces(input), exact(&input["spans"])],
        [TRACES, 3 * TRACES]
    );
    assert_eq!(traces(&found["kept"]), 80);
    let each = |key: &str| [traces(&policies[0][key]), traces(&policies[1][key])];
    assert_eq!([each("alone"), each("unique")], [[40, 60], [20, 40]]);
    assert!(found["window"]["seconds"].as_f64() >= Some(1.0), "{found}");

    let sample = preview(server, tenant, &format!("max_traces: 200\n{set}"))?;
    assert_eq!(sample["evaluated_traces"], 200);
    check_input(&sample);
    Ok(found)
}

/// With `errors` as the only policy.
fn check_sampled(server: &Server, tenant: &str) -> Result {
    let found = check_preview(server, tenant)?;
    assert_eq!(
        (&found["source"], exact(&found["current"]["kept"]["traces"])),
        (&json!("recent"), 60)
    );
    let (added, removed) = (&found["diff"]["added"], &found["diff"]["removed"]);
    assert_eq!(
        [exact(&added["traces"]), exact(&removed["traces"])],
        [20, 0]
    );
    let slow = (15..=TRACES).step_by(30).map(|trace| json!(hex(trace)));
    assert!(
        slow.into_iter()
            .all(|id| list(&added["examples"]).contains(&id)),
        "{added}"
    );

    let total = || Result::Ok(read(server, tenant, "/stats?minutes=5")?["total"].take());
    eventually(PATIENCE, || Ok(total()?["input"]["spans"] == 3 * TRACES))?;
    let stats = read(server, tenant, "/stats")?;
    let total = &stats["total"];
    assert_eq!(
        (list(&stats["minutes"]).len(), &stats["partial"]),
        (60, &json!(false))
    );
    assert_eq!(total["input"]["traces"], TRACES);
    assert_eq!(total["kept"], total["policies"]["errors"]);
    // Both count a trace's resource once for each of its requests.
    assert_eq!(
        total["kept"]["bytes"],
        exact(&found["current"]["kept"]["bytes"])
    );
    assert_eq!(
        [&total["kept"]["traces"], &total["kept"]["spans"]],
        [60, 180]
    );
    Ok(())
}

#[test]
fn a_preview_and_the_stats_agree_with_what_is_stored() -> Result {
    let server = start("multitenancy_enabled: true\nshards: 2")?;
    put_set(
        &server,
        "a",
        &format!("decision: {{wait: 3s}}\npolicies: [{ERRORS}]"),
    )?;
    let empty = preview(&server, "a", "{}")?;
    assert_eq!(
        (
            exact(&empty["input"]["traces"]),
            &empty["window"]["seconds"]
        ),
        (0, &json!(0.0))
    );
    send_traffic(server.otlp_http, "a")?;
    check_sampled(&server, "a")?;
    wait_for_stored(&server, "a", 180)?;
    // The client retries.
    send_traffic(server.otlp_http, "a")?;
    let again = preview(&server, "a", "{}")?;
    assert_eq!(exact(&again["input"]["spans"]), 3 * TRACES);
    assert_eq!(exact(&preview(&server, "b", "{}")?["input"]["traces"]), 0);
    assert_eq!(read(&server, "b", "/stats")?["total"]["input"]["spans"], 0);
    let is_past = || Ok(exact(&preview(&server, "a", "lookback: 1s")?["input"]["traces"]) == 0);
    eventually(PATIENCE, is_past)?;

    for (body, path) in [
        (r#"{"lookback": "2h"}"#, "lookback"),
        (r#"{"max_traces": -1}"#, "max_traces"),
        (r#"{"policy_set": {}, "lookbak": "1m"}"#, "lookbak"),
        (
            r#"{"policy_set": {"policies": [{"name": "x", "type": "y"}]}}"#,
            "policies[0].type",
        ),
    ] {
        let answer = call(&server, "a", "/preview", body)?;
        assert_eq!(
            (answer.status, &answer.json()?["details"][0]["path"]),
            (422, &json!(path))
        );
    }
    assert_eq!(
        get(&server, "a", &format!("{API}/stats?minutes=0"))?.status,
        400
    );
    assert_eq!(read(&server, "a", "/policy-set")?["version"], 1);
    Ok(())
}

#[test]
fn a_tenant_without_policies_is_previewed_on_stored_traces_and_gets_a_first_set() -> Result {
    let mut server = start(
        "live_store: {flush_check_period: 100ms, max_trace_idle: 300ms, max_trace_live: 1s, max_block_duration: 1s}",
    )?;
    send_traffic(server.otlp_http, "")?;
    check_preview(&server, "")?;
    server.wait_for_blocks()?;
    let found = check_preview(&server, "")?;
    assert_eq!(found["source"], "stored");
    assert_eq!(exact(&found["diff"]["removed"]["traces"]), TRACES - 80);

    let first = read(&server, "", "/recommendations")?[0].take();
    assert_eq!(first["tags"], json!(["first_set"]));
    let query = r#"{ trace:rootService = "shop" && trace:duration > 4500ms }"#;
    let seed = |action: &Value| action["seed"]["body"]["query"] == query;
    assert!(list(&first["actions"]).iter().any(seed), "{first}");
    server.restart()?;
    let apply = format!(
        "/recommendations/{}/apply",
        first["id"].as_str().ok_or("no ID")?
    );
    assert_eq!(call(&server, "", &apply, "")?.status, 200);
    server.restart()?;
    let all = read(&server, "", "/recommendations")?;
    assert_eq!(
        (list(&all).len(), &all[0]["applied"]),
        (1, &json!(true)),
        "{all}"
    );
    let policies = read(&server, "", "/policies")?;
    assert_eq!(list(&policies).len(), list(&first["actions"]).len());
    send(server.otlp_http, "", &[Span::error(TRACES + 1, 1)])?;
    assert_eq!(exact(&preview(&server, "", "{}")?["input"]["traces"]), 1);
    Ok(())
}

#[test]
fn a_cluster_sums_its_samplers_and_is_partial_without_one() -> Result {
    let yaml = |id: &str| {
        format!("{NO_CUTOFF}adaptive_traces: {{partitions: 4, replicas: 2, instance_id: '{id}'}}\n")
    };
    let size = Size {
        zones: 1,
        ..Size::SMALL
    };
    let Some(mut cluster) = Cluster::start(size, &yaml(""))? else {
        return Ok(());
    };
    send_traffic(cluster.face.otlp_http, "")?;
    wait_for_stored(&cluster.face, "", 3 * TRACES as usize)?;
    let found = preview(&cluster.face, "", "max_traces: 100")?;
    assert_eq!(found["source"], "stored");
    check_input(&found);

    put_set(
        &cluster.face,
        "",
        &format!("decision: {{wait: 3s}}\npolicies: [{ERRORS}]"),
    )?;
    for name in ["sampler-0", "sampler-1"] {
        cluster.add(name, "sampler", &yaml(name))?;
    }
    send_traffic(cluster.add_sampler_gateway("gateway-0")?, "")?;
    eventually(PATIENCE, || {
        let found = call(&cluster.face, "", "/preview", "{}")?.json()?;
        Ok(found["partial"] == false && found["evaluated_traces"] == TRACES)
    })?;
    check_sampled(&cluster.face, "")?;
    let all = read(&cluster.face, "", "/recommendations")?;
    assert_eq!(all[0]["tags"], json!(["floor"]), "{all}");

    cluster.kill("sampler-1")?;
    for found in [
        preview(&cluster.face, "", "{}")?,
        read(&cluster.face, "", "/stats")?,
    ] {
        assert_eq!(
            (&found["partial"], list(&found["missing"]).len()),
            (&json!(true), 2),
            "{found}"
        );
    }
    cluster.kill("sampler-0")?;
    assert_eq!(call(&cluster.face, "", "/preview", "{}")?.status, 503);
    assert_eq!(read(&cluster.face, "", "/recommendations")?, all);
    Ok(())
}
