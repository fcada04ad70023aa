//! Pins and structural conditions, in one process and in a cluster.

use super::*;
use crate::support::cluster::{Cluster, Size};

const BELOW_ROOT: &str = "{name: tree, type: traceql_condition, body: {query: '{ duration > 1s } > { status = error }'}}";
const WEIGHTLESS: &str = "vivace=w:0";

fn pin(server: &Server, tenant: &str, trace: u64) -> Result<Answer> {
    let path = format!("{API}/decisions/{}/pin", hex(trace));
    server.request("POST", &path, &[("x-scope-orgid", tenant)])
}

fn slow_root(trace: u64) -> Span {
    Span {
        is_root: true,
        millis: 3000,
        ..Span::child(trace, 0xff)
    }
}

#[test]
fn pins_of_dropped_and_undecided_traces_survive_a_kill() -> Result {
    let mut server = start("multitenancy_enabled: true")?;
    let (port, set) = (server.otlp_http, |wait| {
        format!("decision: {{wait: {wait}}}\npolicies: [{ERRORS}]")
    });
    assert_eq!(pin(&server, "a", 1)?.status, 404);
    put_set(&server, "a", &set("100ms"))?;
    send(port, "a", &[Span::child(1, 1), Span::child(9, 1)])?;
    wait_for_decision(&server, "a", 1, "drop")?;
    wait_for_decision(&server, "a", 9, "drop")?;
    put_set(&server, "a", &set("10m"))?;
    send(port, "a", &[Span::child(2, 1), Span::error(3, 1)])?;
    assert_eq!(pin(&server, "b", 1)?.status, 404);
    assert_eq!(pin(&server, "a", 4)?.status, 404);
    let bad = format!("{API}/decisions/xyz/pin");
    let bad = server.request("POST", &bad, &[("x-scope-orgid", "a")])?;
    assert_eq!(bad.status, 400);
    for trace in [1, 1, 2, 3] {
        let answer = pin(&server, "a", trace)?.json()?;
        assert_eq!(
            (&answer["decision"], &answer["pinned"]),
            (&json!("keep"), &json!(true))
        );
    }
    assert_eq!(stored(&server, "a")?, 1.0);

    server.kill()?;
    server.restart()?;
    put_set(&server, "a", &set("100ms"))?;
    send(port, "a", &[Span::child(1, 2), slow_root(2)])?;
    wait_for_stored(&server, "a", 5)?;
    assert_eq!(states(&server, "a", 1)?, [WEIGHTLESS; 2]);
    assert_eq!(states(&server, "a", 2)?, [WEIGHTLESS; 2]);
    assert_eq!(states(&server, "a", 3)?, ["ot=th:0"]);
    assert_eq!(decision(&server, "a", 3)?["policy"], "errors");
    assert_eq!(metric(&server, "a", "{} | count_over_time()")?, 1.0);
    let roots = "{ span.at.policy = `_pinned` } | count_over_time() with(extrapolate=false)";
    assert_eq!(metric(&server, "a", roots)?, 1.0);
    // Without `keep_on_read` a lookup pins nothing.
    assert_eq!(states(&server, "a", 9)?, [""]);
    std::thread::sleep(Duration::from_millis(600));
    assert_eq!(decision(&server, "a", 9)?["decision"], "drop");
    Ok(())
}

#[test]
fn keep_on_read_stores_a_trace_for_longer_than_recent() -> Result {
    let server = start(&format!(
        "adaptive_traces: {{keep_on_read: true, recent: 5s, decision: {{wait: 100ms}}, policies: [{ERRORS}]}}"
    ))?;
    let spans = [Span::child(1, 1), Span::child(1, 2), Span::child(2, 1)];
    send(server.otlp_http, "", &spans)?;
    wait_for_decision(&server, "", 1, "drop")?;
    assert_eq!(states(&server, "", 1)?.len(), 2);
    wait_for_stored(&server, "", 2)?;
    eventually(PATIENCE, || {
        Ok(decision(&server, "", 2)?["code"] == "not_found")
    })?;
    assert_eq!(pin(&server, "", 2)?.status, 404);
    assert_eq!(states(&server, "", 1)?, [WEIGHTLESS; 2]);
    assert_eq!(decision(&server, "", 1)?["pinned"], true);
    let pins = "at_pins_total{result=\"pinned\",trigger=\"read\"}";
    assert_eq!(server.metric(pins)?, Some(1.0));
    Ok(())
}

#[test]
fn a_structural_condition_joins_requests_and_late_spans() -> Result {
    let server = start("")?;
    let port = server.otlp_http;
    let set = |wait| format!("decision: {{wait: {wait}}}\npolicies: [{BELOW_ROOT}]");
    put_set(&server, "", &set("10m"))?;
    let failed_root = Span {
        is_error: true,
        ..slow_root(2)
    };
    let children = [Span::error(1, 1), Span::child(2, 1), Span::error(3, 1)];
    send(port, "", &children)?;
    send(port, "", &[slow_root(1), failed_root])?;
    for (trace, vote) in [(1, 1.0), (2, 0.0), (3, 0.0)] {
        let waiting = decision(&server, "", trace)?;
        assert_eq!(waiting["votes"][0]["vote"], vote, "{waiting}");
        assert!(waiting["votes"][0]["error"].is_null(), "{waiting}");
    }
    send(port, "", &[Span::error(4, 1)])?;
    send(port, "", &[slow_root(4)])?;
    put_set(&server, "", &set("100ms"))?;
    wait_for_stored(&server, "", 4)?;
    wait_for_decision(&server, "", 2, "drop")?;
    wait_for_decision(&server, "", 3, "drop")?;
    send(port, "", &[slow_root(3)])?;
    wait_for_stored(&server, "", 6)?;
    assert_eq!(states(&server, "", 4)?, ["ot=th:0"; 2]);
    assert_eq!(states(&server, "", 3)?, ["ot=th:0"; 2]);
    Ok(())
}

#[test]
fn a_cluster_pins_and_joins() -> Result {
    let yaml = |id: &str| {
        let set = format!("keep_on_read: true, decision: {{wait: 2s}}, policies: [{BELOW_ROOT}]");
        format!(
            "{NO_CUTOFF}adaptive_traces: {{partitions: 4, replicas: 2, instance_id: '{id}', {set}}}\n"
        )
    };
    let size = Size {
        zones: 1,
        ..Size::SMALL
    };
    let Some(mut cluster) = Cluster::start_with(size, &yaml(""), None)? else {
        return Ok(());
    };
    let samplers = ["sampler-0", "sampler-1"];
    for name in samplers {
        cluster.add(name, "sampler", &yaml(name))?;
    }
    let door = cluster.add_sampler_gateway("gateway-0")?;
    let each = |span: fn(u64) -> Span| (1..=12).map(span).collect::<Vec<_>>();
    let mut spans = each(|trace| Span::error(trace, 1));
    spans.push(slow_root(12));
    send(door, "", &spans)?;
    wait_for_stored(&cluster.face, "", 2)?;
    for trace in 1..=8 {
        wait_for_decision(&cluster.face, "", trace, "drop")?;
        assert_eq!(pin(&cluster.face, "", trace)?.json()?["pinned"], true);
    }
    for name in samplers {
        cluster.kill(name)?;
    }
    assert_eq!(pin(&cluster.face, "", 9)?.status, 503);
    send(door, "", &each(|trace| Span::child(trace, 2)))?;
    cluster.start_all(&samplers.map(str::to_owned))?;
    wait_for_stored(&cluster.face, "", 19)?;
    wait_for_decision(&cluster.face, "", 9, "drop")?;
    assert_eq!(states(&cluster.face, "", 9)?.len(), 2);
    wait_for_stored(&cluster.face, "", 21)?;
    assert_eq!(states(&cluster.face, "", 1)?, [WEIGHTLESS; 2]);
    assert_eq!(states(&cluster.face, "", 12)?, ["ot=th:0"; 3]);
    assert_eq!(metric(&cluster.face, "", "{} | count_over_time()")?, 3.0);
    Ok(())
}
